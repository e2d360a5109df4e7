/** Encryption with AES-256-GCM (NIST SP 800-38D). */
import { createCipheriv, createDecipheriv, type KeyObject } from 'node:crypto'

/** Bytes of a key. */
export const KEY_BYTES = 32
/** 96 bits, the standard size for GCM. */
export const NONCE_BYTES = 12
/** The full tag; shorter ones are refused. */
const TAG_BYTES = 16

const ALGORITHM = 'aes-256-gcm'
/** Required for decryption. Encryption always writes the full tag, and the option would take a tenth of its time. */
const WHOLE_TAG = { authTagLength: TAG_BYTES }

/** The overhead of encryption. */
export const ENCRYPTION_OVERHEAD_BYTES = NONCE_BYTES + TAG_BYTES

/**
 * Encrypts bytes. The result is the unencrypted prefix `before`, the nonce, the ciphertext and the tag.
 * @param nonce must never repeat under one key
 * @param place the position or key of the bytes; decryption succeeds only with the same one
 */
export const encryptBytes = (
  key: KeyObject,
  nonce: Uint8Array,
  place: Uint8Array,
  body: Uint8Array,
  before?: Uint8Array,
): Buffer => {
  const cipher = createCipheriv(ALGORITHM, key, nonce)
  cipher.setAAD(place)
  const start = before?.length ?? 0
  const out = Buffer.allocUnsafe(start + ENCRYPTION_OVERHEAD_BYTES + body.length)
  if (before) out.set(before)
  out.set(nonce, start)
  out.set(cipher.update(body), start + NONCE_BYTES)
  cipher.final()
  out.set(cipher.getAuthTag(), out.length - TAG_BYTES)
  return out
}

/** Returns undefined if the bytes, the key or the place differ. */
export const openBytes = (key: KeyObject, place: Uint8Array, sealed: Uint8Array): Buffer | undefined => {
  if (sealed.length < ENCRYPTION_OVERHEAD_BYTES) return undefined
  const end = sealed.length - TAG_BYTES
  const decipher = createDecipheriv(ALGORITHM, key, sealed.subarray(0, NONCE_BYTES), WHOLE_TAG)
  decipher.setAAD(place)
  decipher.setAuthTag(sealed.subarray(end))
  const body = decipher.update(sealed.subarray(NONCE_BYTES, end))
  try {
    decipher.final()
  } catch {
    return undefined
  }
  return body
}
