/** Parses the text form of an encryption key ring, as `sojourn keygen` writes it and a file or variable holds it. */
import { maskedValue, mayBeSecret, optionError, tryOrUndefined } from '@sojourn/core/internal'
import { isKeyId, KEY_IDS, type KeyRing, ringKeyBytes } from '@sojourn/store/keys'

export const KEY_LIST_FORMAT = 'id=key, where key is 32 bytes in base64url or hex, as `sojourn keygen` writes it'

/**
 * Parses `id=key` entries, separated by white space or commas. A `#` begins a comment up to the end of the line. Errors
 * name only the position of an entry, because the text is secret.
 * @param active the id of the active key. Default: the last entry
 * @example
 * parseKeys('2026-11=9Xn…\n2026-12=pQ4…') // 2026-12 is active
 * @throws INVALID_OPTION
 */
export const parseKeys = (text: string, active?: string, option = 'encryptionKeys'): KeyRing => {
  const fail = (why: string): never => {
    throw optionError(option, `${option}: ${why}`)
  }
  const keys = new Map<string, Uint8Array>()
  const entries = text
    .replace(/#.*$/gm, '')
    .split(/[\s,]+/)
    .filter((entry) => entry !== '')
  for (const [index, entry] of entries.entries()) {
    const separator = entry.indexOf('=')
    const id = entry.slice(0, Math.max(0, separator))
    const bytes = ringKeyBytes(entry.slice(separator + 1))
    if (separator < 0 || !isKeyId(id)) fail(`entry ${index + 1} is not ${KEY_LIST_FORMAT}. Ids are ${KEY_IDS}`)
    if (bytes === undefined && /=.{43,}=.{43}/.test(entry))
      fail(`entry ${index + 1} is two entries without a line break between them. Add the line break`)
    if (bytes === undefined) fail(`entry ${index + 1}, of key ${id}, is not 32 bytes in base64url or hex`)
    if (keys.has(id)) fail(`entry ${index + 1} has the id of another entry, ${id}`)
    keys.set(id, bytes!)
  }
  const lastId = [...keys.keys()].at(-1) ?? fail('there is no key in it. Run `sojourn keygen` to make one')
  if (active !== undefined && !keys.has(active))
    throw optionError(
      'encryptionActive',
      `encryptionActive is ${mayBeSecret(active) ? maskedValue(active) : active}, and ${option} has no such key`,
    )
  return { keys: Object.fromEntries(keys), active: active ?? lastId }
}

export const isKeyList = (text: string): boolean => tryOrUndefined(() => parseKeys(text)) !== undefined
