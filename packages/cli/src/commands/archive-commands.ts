/**
 * `sojourn archive find` and `forget`, which search and erase the archive of ended sessions. They connect to the
 * archive directly, or with `--location` through a running process of the region.
 */
import { refuseOption, systemClock } from '@sojourn/core/internal'
import { type Archive, type ArchiveEntry, openArchive } from '@sojourn/events'
import { loadArchiveUrl } from '@sojourn/server/parts'
import { parseTime } from '@sojourn/wire'
import { CERTIFICATE_FLAGS } from '../admin/admin-client.js'
import { type CommandGroup, command, type Invocation } from '../command.js'
import { countFlag, handleFlag, invalidFlagError, JSON_FLAG, secretFlag, textFlag, valueFlag } from '../flags/flags.js'
import { LOCATION_FLAGS } from '../flags/location-flags.js'
import { CONFIG_FLAG, configInput } from '../flags/settings-flags.js'
import { printable } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'
import { withLocationClients } from './admin-command.js'
import { readSubject } from './session-commands.js'

const FLAGS = {
  ...CONFIG_FLAG,
  archive: textFlag({ about: 'The archive URL, overriding the `archive.to` setting [SOJOURN_ARCHIVE_TO]' }, '<url>'),
  subject: secretFlag({ about: 'The user. Omit the value to read it from standard input' }, 'subject'),
  ...JSON_FLAG,
  ...LOCATION_FLAGS,
  ...CERTIFICATE_FLAGS,
}

const timeFlag = (about: string) =>
  valueFlag({ about: `${about}: a date, an RFC 3339 time, or an age such as 7d` }, '<time>', (text, name) => {
    const time = parseTime(text.trim(), systemClock.now())
    if (time === undefined) throw invalidFlagError(name, text, '2026-03-01, 2026-03-01T12:00:00Z, or an age such as 7d')
    return new Date(time)
  })

const withArchive = async <T>(
  invocation: Invocation<typeof FLAGS>,
  use: (archive: Omit<Archive, 'close'>) => Promise<T>,
): Promise<T> => {
  const { flags, env } = invocation
  if (flags.archive === undefined && (flags.location ?? flags.locationFile) !== undefined)
    return withLocationClients(invocation, async ([client, ...others]) => {
      if (others.length > 0) refuseOption('location', 'give only one, because all regions write to the same archive')
      return use((await client!.attach()).archive)
    })
  const to = flags.archive ?? loadArchiveUrl(configInput({ config: flags.config }, env))
  const archive = await openArchive(
    to ?? refuseOption('archive', 'give --archive, --config or SOJOURN_ARCHIVE_TO, or the --location of a running app'),
  )
  return use(archive).finally(archive.close)
}

const HEADINGS = ['TIME', 'TYPE', 'REASON', 'SUBJECT', 'HANDLE', 'REGION', 'DEVICE']
const toTableRow = ({ time, type, reason, subject, handle, region, device }: ArchiveEntry) =>
  [time, type, reason, subject, handle, region, device].map((cell) => cell && printable(cell))

const find = command({
  name: 'find',
  about: 'List archived sessions, newest first',
  flags: {
    ...FLAGS,
    handle: handleFlag({ about: 'Only this session' }),
    since: timeFlag('Only sessions that ended at or after this time'),
    until: timeFlag('Only sessions that ended before this time'),
    limit: countFlag({ about: 'The maximum number of entries to list', default: '100' }, 50_000),
  },
  example: {
    line: 'sojourn archive find --subject ada --since 30d -c sojourn.yaml',
    does: 'Show when and why the sessions of user ada ended in the last 30 days',
  },
  async run(invocation) {
    const { flags, input, out } = invocation
    const { handle, since, until, limit } = flags
    const bySubject = flags.subject !== undefined && { subject: await readSubject(flags.subject, input) }
    // Ask for one entry more than the limit, to learn whether there are older ones.
    const found = await withArchive(invocation, (archive) =>
      archive.find({ ...bySubject, handle, since, until, limit: limit + 1 }),
    )
    const entries = found.slice(0, limit)
    const hasMore = found.length > limit
    out.result({ entries, more: hasMore }, () => formatTable(HEADINGS, entries.map(toTableRow), out.paint))
    if (hasMore && !out.isJson) out.notice('sojourn: there are older entries. Raise --limit, or give --until')
  },
})

const forget = command({
  name: 'forget',
  about: 'Erase a user from the archive',
  flags: FLAGS,
  example: {
    line: 'sojourn archive forget --subject ada -c sojourn.yaml',
    does: 'Delete the entries of user ada, and keep her earlier logins from being archived later',
  },
  async run(invocation) {
    const { flags, input, out } = invocation
    if (flags.subject === undefined) return refuseOption('subject', 'give --subject')
    const subject = await readSubject(flags.subject, input)
    const erased = await withArchive(invocation, (archive) => archive.forget(subject))
    out.result({ erased }, () => `entries erased: ${erased}`)
  },
})

export const archive: CommandGroup = {
  name: 'archive',
  about: 'Search the archive of ended sessions, or erase a user',
  commands: [find, forget],
}
