/**
 * The *key ring*: the operator's keys, which wrap the data keys that encrypt a store. They are given directly, or
 * fetched from a provider such as a KMS.
 */
import { createSecretKey, type KeyObject } from 'node:crypto'
import {
  formatSetting,
  isSojournError,
  nearestName,
  type OptionFault,
  quotedList,
  SojournError,
} from '@sojourn/core/internal'
import { KEY_BYTES } from './aes-gcm.js'

/** 32 bytes, or their text in hex or base64url. */
export type RingKey = Uint8Array | string

/**
 * Keys that are given directly. Ids have 1 to 64 characters from `A-Z a-z 0-9 . _ -`. They are not secret: the store,
 * its backups and its status show them.
 * @example
 * const encryption: KeyRing = { keys: { '2026-11': process.env.SESSIONS_KEY! }, active: '2026-11' }
 */
export interface KeyRing {
  /** Keys by id. Keep a key as long as the status lists it under `ringKeys`. */
  readonly keys: { readonly [id: string]: RingKey }
  /** The key that wraps new data keys. */
  readonly active: string
}

/**
 * Fetches keys, for example from a KMS. A region asks once for each id in each process, and waits ten seconds for the
 * active key and three for an older one. A replica asks whenever it opens.
 * @example
 * const encryption: KeyProvider = { active: '2026-11', key: async (id) => decrypt(await readFile(`./keys/${id}`)) }
 */
export interface KeyProvider {
  /** The key that wraps new data keys. */
  readonly active: string
  /** Returns the key with an id. If it rejects, opening fails with ENCRYPTION_KEY, which names the id. */
  key(id: string): Promise<RingKey>
}

export type Encryption = KeyRing | KeyProvider

const MAX_ID_CHARS = 64

/** Describes a valid key id, for error messages. */
export const KEY_IDS = `1 to ${MAX_ID_CHARS} of the characters A-Z, a-z, 0-9, ., _ and -`

export const isKeyId = (id: unknown): id is string =>
  typeof id === 'string' && id.length <= MAX_ID_CHARS && /^[A-Za-z0-9._-]+$/.test(id)

const HEX = /^[0-9a-f]{64}$/i
const BASE64URL = /^[A-Za-z0-9_-]{43}=?$/

/** Returns the bytes of a key, or undefined if it is invalid. */
export const ringKeyBytes = (key: unknown): Uint8Array | undefined => {
  if (key instanceof Uint8Array) return key.length === KEY_BYTES ? key : undefined
  if (typeof key !== 'string') return undefined
  if (HEX.test(key)) return Buffer.from(key, 'hex')
  return BASE64URL.test(key) ? Buffer.from(key, 'base64url') : undefined
}

const isProvider = (encryption: Encryption): encryption is KeyProvider => 'key' in encryption

const RING_OPTIONS = ['keys', 'key', 'active']

/** Validates a key ring or provider. A fault names the invalid part, such as `keys.2026-11`, but never shows a key. */
export const encryptionFault = (value: object): OptionFault | undefined => {
  const { active, keys, key, ...unknownOptions } = value as { active?: unknown; keys?: unknown; key?: unknown }
  const [unknownOption] = Object.keys(unknownOptions)
  // A provider may have additional fields.
  if (unknownOption !== undefined && typeof key !== 'function') {
    const suggestion = nearestName(unknownOption, RING_OPTIONS)
    return fault(
      unknownOption,
      `is not an option of a key ring. ${suggestion ? `Did you mean ${suggestion}? ` : ''}Give keys, or key, and active`,
    )
  }
  if (!isKeyId(active))
    return fault('active', `is ${active === undefined ? 'not set' : 'not an id'}. Give the id of a key, of ${KEY_IDS}`)
  if (key !== undefined && keys !== undefined) return fault('key', 'cannot be combined with keys. Give one of them')
  if (key !== undefined)
    return typeof key === 'function'
      ? undefined
      : fault('key', 'is not a function. Give one that resolves with the key of an id')
  if (typeof keys !== 'object' || keys === null)
    return fault('keys', 'is not an object. Give keys by their ids, of 32 bytes each')
  const ids = Object.keys(keys)
  const invalidId = ids.find((id) => !isKeyId(id))
  if (invalidId !== undefined) return fault('keys', `has an invalid id. Give ids of ${KEY_IDS}`)
  const invalidEntry = Object.entries(keys).find(([, ringKey]) => ringKeyBytes(ringKey) === undefined)
  if (invalidEntry)
    return fault(
      `keys.${invalidEntry[0]}`,
      `is ${describeSize(invalidEntry[1])}. Give ${KEY_BYTES} bytes, or their hex or base64url`,
    )
  if (!ids.includes(active))
    return fault(
      'active',
      `is ${formatSetting(active)}, and keys has ${quotedList(ids) || 'none'}. Give the id of one of them`,
    )
  return undefined
}

const fault = (option: string, what: string): OptionFault => ({ option, what })

const describeSize = (key: unknown): string =>
  key instanceof Uint8Array
    ? `${key.length} bytes`
    : typeof key === 'string'
      ? `a string of ${key.length} characters`
      : 'no bytes'

/** Creates an ENCRYPTION_KEY error. Its text may name the id of a key, but must not contain the key. */
export const keyRefused = (message: string, cause?: unknown): SojournError =>
  new SojournError('ENCRYPTION_KEY', message, { cause })

/** A key ring in use, which fetches each key once. */
export class Ring {
  readonly active: string
  readonly #encryption: Encryption
  readonly #keys = new Map<string, Promise<KeyObject>>()

  constructor(encryption: Encryption, active = encryption.active) {
    this.active = active
    this.#encryption = encryption
  }

  /** @throws ENCRYPTION_KEY if the ring does not have the key */
  key(id: string): Promise<KeyObject> {
    return this.#keys.getOrInsertComputed(id, () => this.#load(id))
  }

  async #load(id: string): Promise<KeyObject> {
    const bytes = ringKeyBytes(await this.#fetch(id))
    if (bytes === undefined)
      throw keyRefused(
        `the key provider returned something other than ${KEY_BYTES} bytes for key ${JSON.stringify(id)}`,
      )
    return createSecretKey(bytes)
  }

  async #fetch(id: string): Promise<unknown> {
    const encryption = this.#encryption
    if (isProvider(encryption))
      try {
        return await encryption.key(id)
      } catch (cause) {
        const late = isSojournError(cause, 'TIMEOUT') ? ' in time' : ''
        throw keyRefused(`the key provider returned no key ${JSON.stringify(id)}${late}`, cause)
      }
    if (!Object.hasOwn(encryption.keys, id))
      throw keyRefused(`the key ring has no key ${JSON.stringify(id)}. Add it: data is encrypted with it`)
    return encryption.keys[id]
  }
}
