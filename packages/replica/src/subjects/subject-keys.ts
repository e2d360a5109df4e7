/**
 * Keeps *subjects* (user names) out of stored records. A subject is hashed so that its sessions can be found, and
 * encrypted so that it can be shown again. The keys are derived from the `subjectKey` that all regions share.
 */
import { createHmac, createSecretKey, hkdfSync, type KeyObject } from 'node:crypto'
import { KEY_BYTES, type ProviderSession, type Random, type SubjectHash } from '@sojourn/core/internal'
import { decryptBytes, encryptBytes, NONCE_BYTES } from '@sojourn/store/keys'

const DERIVED_BYTES = 32
const FINGERPRINT_BYTES = 8
/** An encrypted subject is not bound to a particular record. */
const NO_ASSOCIATED_DATA = new Uint8Array(0)

/** Derives independent keys with HKDF (RFC 5869). */
const deriveKey = (key: string, purpose: string): Uint8Array =>
  new Uint8Array(hkdfSync('sha256', key, 'sojourn subjects', purpose, DERIVED_BYTES))

const hmac = (key: Uint8Array, text: string): string =>
  createHmac('sha256', key)
    .update(text)
    .digest('hex')
    .slice(0, 2 * KEY_BYTES)

export class SubjectKeys {
  /** Lets regions compare their keys. */
  readonly fingerprint: string
  readonly #random: Random
  readonly #hashKey: Uint8Array
  readonly #encryptionKey: KeyObject
  readonly #sidKey: Uint8Array

  constructor(key: string, random: Random) {
    this.fingerprint = Buffer.from(deriveKey(key, 'fingerprint')).toString('hex', 0, FINGERPRINT_BYTES)
    this.#random = random
    this.#hashKey = deriveKey(key, 'hash')
    this.#encryptionKey = createSecretKey(deriveKey(key, 'seal'))
    this.#sidKey = deriveKey(key, 'provider session')
  }

  hashOf(subject: string): SubjectHash {
    return hmac(this.#hashKey, subject)
  }

  /** Hashes the `sid` of an identity provider. The result never equals that of a subject. */
  hashProviderSession(sid: string): ProviderSession {
    return hmac(this.#sidKey, sid)
  }

  /**
   * Encrypts a subject or a `sid`, and returns nonce, ciphertext and tag. Random nonces are safe for 2^32 encryptions (NIST SP
   * 800-38D, 8.3), far more than one key will see.
   */
  encrypt(subject: string): Uint8Array {
    return encryptBytes(this.#encryptionKey, this.#random.bytes(NONCE_BYTES), NO_ASSOCIATED_DATA, Buffer.from(subject))
  }

  /** Decrypts a subject or a `sid`. Returns undefined if the bytes are invalid or were encrypted with a different key. */
  decrypt(encrypted: Uint8Array): string | undefined {
    return decryptBytes(this.#encryptionKey, NO_ASSOCIATED_DATA, encrypted)?.toString()
  }
}
