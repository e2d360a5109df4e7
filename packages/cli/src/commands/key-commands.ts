/** `sojourn keygen` and `sojourn rekey` create and rotate the keys for encryption at rest. */
import { parseError, SojournError, systemClock, systemPause, systemRandom } from '@sojourn/core/internal'
import { isKeyId, KEY_BYTES, KEY_IDS } from '@sojourn/store/keys'
import { ADMIN_FLAGS, type AdminClient, createAdminClients } from '../admin/admin-client.js'
import { command } from '../command.js'
import { EXIT } from '../exit-codes.js'
import { invalidFlagError, QUIET_FLAG, textFlag } from '../flags/flags.js'
import type { ProgressReporter } from '../terminal/progress.js'

export const keygen = command({
  name: 'keygen',
  about: 'Generate a key for encryption at rest',
  flags: {
    id: textFlag({ about: 'The key id, which is not secret (default: the date and four hex digits)' }, '<id>'),
  },
  example: {
    line: '(umask 077; sojourn keygen >> sojourn.keys)',
    does: 'Append a new key to the file. The server uses it after the next restart or rekey',
  },
  helpFooter: `
The output is secret, except for the id. Keep each key as long as any backup needs it: a backup or store cannot be read without its key.`,
  async run({ flags, out }) {
    out.text(newKeyLine(flags.id))
  },
})

export const rekeyCommand = command({
  name: 'rekey',
  about: 'Re-encrypt a running region with the active key',
  flags: { ...ADMIN_FLAGS, ...QUIET_FLAG },
  example: {
    line: 'sojourn rekey',
    does: 'Reload the key file and re-encrypt everything with the active key, so that the server needs no other key',
  },
  helpFooter: `
The work runs on the server and continues after Ctrl-C. If the server stops midway, nothing is lost, and the next rekey finishes the job.
Earlier backups still need the key that they were encrypted with.`,
  async run({ flags, env, out }) {
    const [client] = createAdminClients(flags, env)
    // This starts a rekey, or joins a running one. The region finishes even if the command is stopped.
    await client.ask('rekey', {})
    const { region, active, ringKeys, failure } = await awaitRekey(client, out.progress())
    if (failure !== undefined) throw parseError(failure) ?? new SojournError('STORE_FAILED', failure)
    const otherKeys = ringKeys.filter((key) => key !== active).join(', ')
    const note = otherKeys
      ? `but still needs ${otherKeys}. An app that runs shards must call rekey, too`
      : 'and needs no other key'
    out.result({ region, active, ringKeys }, () => `${JSON.stringify(region)} is encrypted with key ${active}, ${note}`)
    return otherKeys ? EXIT.negative : EXIT.ok
  },
})

const POLL_MS = 200

/** Polls the status until the rekey has ended, and returns the state of the region's encryption. */
const awaitRekey = async (client: AdminClient, progress: ProgressReporter) => {
  for (;;) {
    const { region, replica } = await client.ask('status', {})
    const { encryption } = replica
    if (encryption === undefined) throw new SojournError('UNAVAILABLE', `${client.name} shows no encryption`)
    if (!encryption.isRekeying) return { ...encryption, region }
    progress.report(() => `${region}: ${encryption.waiting} records wait to be encrypted with key ${encryption.active}`)
    await systemPause(POLL_MS)
  }
}

/** Generates a line `id=key` for a key file. The default id is the date with a random suffix. */
const newKeyLine = (id: string | undefined): string => {
  const today = new Date(systemClock.now()).toISOString().slice(0, 10)
  const name = id ?? `${today}-${systemRandom.bytes(2).toHex()}`
  if (!isKeyId(name)) throw invalidFlagError('--id', name, KEY_IDS)
  return `${name}=${Buffer.from(systemRandom.bytes(KEY_BYTES)).toString('base64url')}`
}
