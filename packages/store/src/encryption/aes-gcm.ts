/**
 * Authenticated encryption with AES-256-GCM (NIST SP 800-38D), for rows, journal entries, data keys and subjects.
 *
 * Nonces are random. A counter would be cheaper, but a restored or copied directory keeps its key, and would repeat
 * nonces, which in GCM reveals both plaintexts.
 */
import { createCipheriv, createDecipheriv, type KeyObject } from 'node:crypto'

export const KEY_BYTES = 32
/** 96 bits, the standard size for GCM. */
export const NONCE_BYTES = 12
/** The full tag length. Shorter tags are refused. */
const TAG_BYTES = 16

const ALGORITHM = 'aes-256-gcm'
/** Only decryption needs this option. Encryption always writes the full tag, and would be 10% slower with it. */
const REQUIRE_FULL_TAG = { authTagLength: TAG_BYTES }

export const ENCRYPTION_OVERHEAD_BYTES = NONCE_BYTES + TAG_BYTES

/**
 * Encrypts bytes, and returns the unencrypted `prefix`, the nonce, the ciphertext and the tag.
 * @param nonce must never repeat under one key
 * @param associatedData the position or key of the bytes. Decryption succeeds only with the same value
 */
export const encryptBytes = (
  key: KeyObject,
  nonce: Uint8Array,
  associatedData: Uint8Array,
  body: Uint8Array,
  prefix?: Uint8Array,
): Buffer => {
  const cipher = createCipheriv(ALGORITHM, key, nonce)
  cipher.setAAD(associatedData)
  const nonceStart = prefix?.length ?? 0
  const encrypted = Buffer.allocUnsafe(nonceStart + ENCRYPTION_OVERHEAD_BYTES + body.length)
  if (prefix) encrypted.set(prefix)
  encrypted.set(nonce, nonceStart)
  encrypted.set(cipher.update(body), nonceStart + NONCE_BYTES)
  cipher.final()
  encrypted.set(cipher.getAuthTag(), encrypted.length - TAG_BYTES)
  return encrypted
}

/** Decrypts bytes. Returns undefined if they were altered, or if the key or the associated data differ. */
export const decryptBytes = (key: KeyObject, associatedData: Uint8Array, encrypted: Uint8Array): Buffer | undefined => {
  if (encrypted.length < ENCRYPTION_OVERHEAD_BYTES) return undefined
  const tagStart = encrypted.length - TAG_BYTES
  const decipher = createDecipheriv(ALGORITHM, key, encrypted.subarray(0, NONCE_BYTES), REQUIRE_FULL_TAG)
  decipher.setAAD(associatedData)
  decipher.setAuthTag(encrypted.subarray(tagStart))
  const body = decipher.update(encrypted.subarray(NONCE_BYTES, tagStart))
  try {
    decipher.final()
  } catch {
    return undefined
  }
  return body
}
