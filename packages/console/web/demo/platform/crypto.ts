/** The part of `node:crypto` that the replica uses, for the browser. Web Crypto is no option, as it is asynchronous. */
import { gcm } from '@noble/ciphers/aes.js'
import { hkdf } from '@noble/hashes/hkdf.js'
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'

export { equalBytes as timingSafeEqual } from '@noble/ciphers/utils.js'

type Input = string | Uint8Array

const TAG_BYTES = 16

const bytesOf = (input: Input): Uint8Array => (typeof input === 'string' ? Buffer.from(input) : input)

const hashing = (state: { update(bytes: Uint8Array): unknown; digest(): Uint8Array }) => ({
  update(input: Input) {
    state.update(bytesOf(input))
    return this
  },
  digest(encoding?: 'hex') {
    const digest = Buffer.from(state.digest())
    return encoding ? digest.toString(encoding) : digest
  },
})

export const createHash = (_algorithm: 'sha256') => hashing(sha256.create())
export const createHmac = (_algorithm: 'sha256', key: Input) => hashing(hmac.create(sha256, bytesOf(key)))
export const hash = (algorithm: 'sha256', input: Input) => createHash(algorithm).update(input).digest('hex')
export const hkdfSync = (_algorithm: 'sha256', key: Input, salt: Input, info: Input, length: number) =>
  hkdf(sha256, bytesOf(key), bytesOf(salt), bytesOf(info), length)
export const createSecretKey = bytesOf

/** Supports only one `update`, with the whole message. */
export const createCipheriv = (_algorithm: 'aes-256-gcm', key: Uint8Array, nonce: Uint8Array) => {
  let associated: Uint8Array
  let ciphertext: Uint8Array
  return {
    setAAD(bytes: Uint8Array) {
      associated = bytes
    },
    update(body: Uint8Array) {
      ciphertext = gcm(key, nonce, associated).encrypt(body)
      return ciphertext.subarray(0, -TAG_BYTES)
    },
    final() {},
    getAuthTag: () => ciphertext.subarray(-TAG_BYTES),
  }
}

/**
 * Supports only one `update`. The buffer that it returns is filled with plain text once `final` has checked the tag.
 */
export const createDecipheriv = (_algorithm: 'aes-256-gcm', key: Uint8Array, nonce: Uint8Array) => {
  let associated: Uint8Array
  let tag: Uint8Array
  let body: Buffer
  return {
    setAAD(bytes: Uint8Array) {
      associated = bytes
    },
    setAuthTag(bytes: Uint8Array) {
      tag = bytes
    },
    update(encrypted: Uint8Array) {
      body = Buffer.from(encrypted)
      return body
    },
    final: () => body.set(gcm(key, nonce, associated).decrypt(Uint8Array.from([...body, ...tag]))),
  }
}
