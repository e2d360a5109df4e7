/** Declares `sojourn import` for Redis, PostgreSQL, MongoDB and JSON lines. The folder import/ implements it. */
import { keysOf, pointerFault, systemClock } from '@sojourn/core/internal'
import { command, type Invocation } from '../command.js'
import {
  durationFlag,
  invalidFlagError,
  JSON_FLAG,
  QUIET_FLAG,
  switchFlag,
  textFlag,
  usageError,
  valueFlag,
} from '../flags/flags.js'
import { SyncFinish } from '../import/finish-sync.js'
import { importSessions } from '../import/import-sessions.js'
import { openJsonLines } from '../import/json-lines.js'
import { readAvailableBytes } from '../import/memory-budget.js'
import { openMongo } from '../import/mongodb.js'
import { openPostgres } from '../import/postgres.js'
import { openRedis } from '../import/redis.js'
import type { ImportSource } from '../import/source.js'
import { openTarget, readAppLimits, TARGET_FLAGS } from '../import/target.js'
import { isStream } from '../terminal/counted.js'
import { argumentOrStdin } from '../terminal/standard-input.js'

const FLAGS = {
  ...TARGET_FLAGS,
  subject: valueFlag(
    {
      about:
        'A JSON pointer to the user id in the session data, such as /passport/user. Enables logging out everywhere',
    },
    '<pointer>',
    (pointer, name) => {
      if (!pointerFault(pointer) && !keysOf(pointer).includes('*')) return pointer
      throw invalidFlagError(name, pointer, 'a JSON pointer to one field, such as /user')
    },
  ),
  idleTimeout: durationFlag({
    about: 'The idle timeout for sessions that have no expiry. Default: session.idleTimeout',
  }),
  finish: switchFlag(
    'Finish a move with syncWith: also take over the changes of old instances, and end the sessions that are gone from the source',
  ),
  maxRemoved: valueFlag(
    { about: 'With --finish: the most sessions that it may end. Default: half of those that came from the source' },
    '<count>',
    (text, name) => {
      if (/^\d{1,15}$/.test(text)) return Number(text)
      throw invalidFlagError(name, text, 'a number of sessions, such as 500')
    },
  ),
  dryRun: switchFlag('Read, check and count the sessions without writing anything'),
  ...JSON_FLAG,
  ...QUIET_FLAG,
}

const HELP_FOOTER = `
With --subject and --location, set SOJOURN_SUBJECT_KEY to the app's subjectKey.
Sessions keep their ids, data and remaining lifetimes, so existing cookies stay valid.
The import is safe to rerun: it never revives sessions that ended in Sojourn, and changes existing ones only with --finish.
Exits with 1 if any session cannot be imported.`

const MAX_ADDRESS_CHARS = 4_096
const ADDRESS_ARGUMENT = {
  name: 'address',
  about: 'The database URL, or - to read it from standard input, which hides it from other users',
}

/**
 * Reads the address and checks its scheme, because drivers would take any other text as a host name.
 * @throws INVALID_OPTION, without the address, which may contain a password
 */
const readAddress = async ({ args, input }: Pick<Invocation, 'args' | 'input'>, protocol: RegExp): Promise<string> => {
  const address = await argumentOrStdin(args[0]!, input, 'address', MAX_ADDRESS_CHARS)
  if (protocol.test(address)) return address
  throw usageError('address', 'the address is not a URL for this type of database. `--help` shows an example')
}

/** The facts that only some kinds of sources have. */
interface SourceDetails {
  readonly exportedAt?: number | undefined
  readonly redisAddress?: string
}

/** Runs `--finish`. Even its dry run opens the target, to compare the two. */
const runFinish = async (
  { flags, env, out }: Invocation<typeof FLAGS>,
  openSource: () => Promise<ImportSource>,
  { exportedAt, redisAddress }: SourceDetails,
): Promise<number> => {
  const { subject, idleTimeout, maxRemoved, dryRun, location } = flags
  if (location !== undefined && !(await (await import('@sojourn/region')).regionAt(location)))
    throw usageError('location', '--finish needs the location of the app that has syncWith, and this one has no region')
  const target = await openTarget({ flags, env })
  try {
    const limits = await readAppLimits(location)
    const options = {
      subject,
      idleTimeout,
      limits,
      maxRemoved,
      exportedAt,
      availableBytes: await readAvailableBytes(flags, redisAddress, out),
      isDryRun: Boolean(dryRun),
      clock: systemClock,
    }
    return await new SyncFinish(openSource, target.sessions, options, out).run()
  } finally {
    await target.close()
  }
}

/** Imports from a source into the target that the flags name, and closes both. */
const runImport = async (
  invocation: Invocation<typeof FLAGS>,
  openSource: () => Promise<ImportSource>,
  details: SourceDetails = {},
): Promise<number> => {
  const { flags, env, out } = invocation
  if (flags.finish) return runFinish(invocation, openSource, details)
  if ((flags.maxRemoved ?? details.exportedAt) !== undefined)
    throw usageError('finish', '--max-removed and --exported-at have an effect only with --finish')
  const source = await openSource()
  try {
    const target = flags.dryRun ? undefined : await openTarget({ flags, env })
    try {
      const { subject, idleTimeout } = flags
      const targetInfo = target
        ? { isLifetimeGuessed: target.isLifetimeGuessed }
        : { limits: await readAppLimits(flags.location) }
      const availableBytes = await readAvailableBytes(flags, details.redisAddress, out)
      const options = { subject, idleTimeout, availableBytes, ...targetInfo, clock: systemClock }
      return await importSessions(source, target?.sessions, options, out)
    } finally {
      await target?.close()
    }
  } finally {
    await source.close()
  }
}

const redis = command({
  name: 'redis',
  about: 'Import sessions from connect-redis, or another store with one key per session',
  arguments: [ADDRESS_ARGUMENT],
  flags: { prefix: textFlag({ about: 'The key prefix before the session id', default: 'sess:' }), ...FLAGS },
  example: {
    line: 'sojourn import redis redis://127.0.0.1:6379 --url ws://127.0.0.1:7401',
    does: 'Copy all sessions from Redis to the server, leaving Redis unchanged',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) => {
    const address = await readAddress(invocation, /^rediss?:\/\//)
    return runImport(invocation, () => openRedis(address, invocation.flags.prefix), { redisAddress: address })
  },
})

const postgres = command({
  name: 'postgres',
  about: 'Import sessions from connect-pg-simple',
  arguments: [ADDRESS_ARGUMENT],
  flags: { table: textFlag({ about: 'The table name, optionally with its schema', default: 'session' }), ...FLAGS },
  example: {
    line: 'sojourn import postgres postgres://127.0.0.1/shop --dry-run',
    does: 'Report how many sessions can be imported, and why the rest cannot',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) => {
    const address = await readAddress(invocation, /^postgres(ql)?:\/\//)
    return runImport(invocation, () => openPostgres(address, invocation.flags.table))
  },
})

const mongodb = command({
  name: 'mongodb',
  about: 'Import sessions from connect-mongo',
  arguments: [ADDRESS_ARGUMENT],
  flags: { collection: textFlag({ about: 'The collection', default: 'sessions' }), ...FLAGS },
  example: {
    line: 'sojourn import mongodb mongodb://127.0.0.1/shop --location ./data/eu --region eu',
    does: 'Copy all sessions from MongoDB to the data directory of an app',
  },
  helpFooter: HELP_FOOTER,
  run: async (invocation) => {
    const address = await readAddress(invocation, /^mongodb(\+srv)?:\/\//)
    return runImport(invocation, () => openMongo(address, invocation.flags.collection))
  },
})

const jsonl = command({
  name: 'jsonl',
  about: 'Import sessions from a file with one JSON object per line',
  arguments: [{ name: 'file', about: 'The file to read (plain or gzipped), or - for standard input', files: 'file' }],
  flags: {
    prefix: textFlag({ about: "A key prefix to remove from the ids that have it; '' for none", default: 'sess:' }),
    exportedAt: valueFlag(
      { about: 'With --finish: the time at which the export began. Sessions that were saved later are left alone' },
      '<time>',
      (text, name) => {
        const time = /^\d{4}-.*(Z|[+-]\d\d:?\d\d)$/.test(text) ? Date.parse(text) : Number.NaN
        if (time <= systemClock.now()) return time
        throw invalidFlagError(name, text, 'a past time with its offset, such as 2026-01-31T18:00:00Z')
      },
    ),
    ...FLAGS,
  },
  example: {
    line: 'sojourn import jsonl sessions.jsonl --url ws://127.0.0.1:7401 --subject /user',
    does: 'Copy the sessions to the server, indexed by user so that each can be logged out everywhere',
  },
  helpFooter: `
Example line: {"id":"…","data":{"user":"ada"},"expiresAt":1798070400000}. expiresAt is Unix time in seconds or milliseconds, or a string such as 2026-12-24T00:00:00Z.
${HELP_FOOTER.trimStart()}`,
  run: (invocation) => {
    const { args, input, flags, out } = invocation
    const ids = { prefix: flags.prefix, notice: (text: string) => out.notice(text) }
    if (flags.finish && flags.exportedAt === undefined)
      throw usageError(
        'exportedAt',
        '--finish needs --exported-at, or it would end the sessions that began after the export',
      )
    if (flags.finish && isStream(args[0]!))
      throw usageError('file', '--finish reads the sessions twice, so it needs a file')
    return runImport(invocation, () => openJsonLines(args[0]!, input, ids), { exportedAt: flags.exportedAt })
  },
})

export const importCommand = {
  name: 'import',
  about: 'Import sessions from another store',
  commands: [redis, postgres, mongodb, jsonl],
}
