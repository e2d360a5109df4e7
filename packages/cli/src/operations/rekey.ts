/** Implements `sojourn rekey`, which re-encrypts a region with the active key of its key ring, and `sojourn keygen`. */
import { formatSetting, parseError, type Random, SojournError } from '@sojourn/core/internal'
import { isKeyId, KEY_BYTES, KEY_IDS } from '@sojourn/store/keys'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'

export interface RekeyOptions {
  readonly isJson: boolean
  readonly isQuiet: boolean
  readonly pause: (ms: number) => Promise<void>
}

const POLL_MS = 200

/** Starts a rekey, or joins a running one, and waits for it. The region finishes even if the command is stopped. */
export const rekey = async (
  client: AdminClient,
  { isJson, isQuiet, pause }: RekeyOptions,
  out: Output,
): Promise<number> => {
  await client.ask('rekey', {})
  const progress = out.progress(isQuiet)
  try {
    for (;;) {
      const { region, replica } = await client.ask('status', {})
      const { encryption } = replica
      if (encryption === undefined) throw new SojournError('UNAVAILABLE', `${client.name} shows no encryption`)
      if (encryption.isRekeying) {
        progress.report(
          () => `${region}: ${encryption.waiting} records wait to be encrypted with key ${encryption.active}`,
        )
        await pause(POLL_MS)
        continue
      }
      if (encryption.failure !== undefined)
        throw parseError(encryption.failure) ?? new SojournError('STORE_FAILED', encryption.failure)
      progress.end()
      const { active, ringKeys } = encryption
      const otherKeys = ringKeys.filter((key) => key !== active).join(', ')
      const otherKeysNote = otherKeys
        ? `but still needs ${otherKeys}. An app that runs shards must call rekey, too`
        : 'and needs no other key'
      if (isJson) out.json({ region, active, ringKeys })
      else out.text(`${JSON.stringify(region)} is encrypted with key ${active}, ${otherKeysNote}`)
      return otherKeys ? EXIT.negative : EXIT.ok
    }
  } finally {
    progress.end()
  }
}

/** Generates a line `id=key` for a key file. The default id is the date with a random suffix. */
export const newKeyLine = (id: string | undefined, now: number, random: Random): string => {
  const name = id ?? `${new Date(now).toISOString().slice(0, 10)}-${Buffer.from(random.bytes(2)).toString('hex')}`
  if (!isKeyId(name))
    throw new SojournError('INVALID_OPTION', `--id is ${formatSetting(name)}; give ${KEY_IDS}`, { option: 'id' })
  return `${name}=${Buffer.from(random.bytes(KEY_BYTES)).toString('base64url')}`
}
