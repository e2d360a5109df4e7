/** Hashes subjects, so that regions can find them, and encrypts them, with keys derived from that of the cluster. */
import { createHmac, createSecretKey, hkdfSync, type KeyObject } from 'node:crypto'
import { KEY_BYTES, type ProviderSession, type Random, type SubjectHash } from '@sojourn/core/internal'
import { encryptBytes, NONCE_BYTES, openBytes } from '@sojourn/store/keys'

const DERIVED_BYTES = 32
/** An encrypted subject is not bound to a record. */
const ANYWHERE = new Uint8Array(0)

/** Derives independent keys with HKDF (RFC 5869). */
const derived = (key: string, use: string): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', key, 'sojourn subjects', use, DERIVED_BYTES))

const hmac = (key: Uint8Array, text: string): string =>
  createHmac('sha256', key)
    .update(text)
    .digest('hex')
    .slice(0, 2 * KEY_BYTES)

/** Hashes and encrypts subjects with a key that all regions share. */
export class SubjectKeys {
  readonly #random: Random
  readonly #hashing: Uint8Array
  readonly #sealing: KeyObject
  readonly #naming: Uint8Array

  constructor(key: string, random: Random) {
    this.#random = random
    this.#hashing = derived(key, 'hash')
    this.#sealing = createSecretKey(derived(key, 'seal'))
    this.#naming = derived(key, 'provider session')
  }

  hashOf(subject: string): SubjectHash {
    return hmac(this.#hashing, subject)
  }

  /** Hashes the `sid` of an identity provider. The result never equals that of a subject. */
  providerSession(sid: string): ProviderSession {
    return hmac(this.#naming, sid)
  }

  /**
   * Returns nonce, ciphertext and tag. Random nonces are safe for 2^32 encryptions (NIST SP 800-38D, 8.3), far more
   * than one key will see.
   */
  encrypt(subject: string): Uint8Array {
    return encryptBytes(this.#sealing, this.#random.bytes(NONCE_BYTES), ANYWHERE, Buffer.from(subject))
  }

  /** Undefined if the bytes are invalid or were encrypted with another key. */
  open(sealed: Uint8Array): string | undefined {
    return openBytes(this.#sealing, ANYWHERE, sealed)?.toString()
  }
}
