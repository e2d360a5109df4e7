/** HMAC-SHA-256 signatures for cookies and CSRF tokens. Keys come as a list, so that they can be rotated. */
import { createHmac, createSecretKey, type KeyObject, timingSafeEqual } from 'node:crypto'

/** A secret of high entropy: text, such as the output of `openssl rand -base64 32`, or bytes. */
export type SecretKey = string | Uint8Array

/** The first key signs, and all of them verify. */
export type SecretKeys = readonly SecretKey[]

export const MIN_KEY_LENGTH = 32
export const MAX_KEYS = 16
export const MAC_BYTES = 32

/** Keys that are used for many requests. Otherwise, OpenSSL imports a key for each signature. */
export type ImportedKeys = readonly KeyObject[]

export const importKeys = (keys: SecretKeys): ImportedKeys => keys.map((key) => createSecretKey(Buffer.from(key)))

type Keys = SecretKeys | ImportedKeys

/**
 * The parts contain no zero byte, so joining them with one is unambiguous. The digest passes through a text, because a
 * buffer with memory of its own would cost as much as the signature.
 */
const computeMac = (key: Keys[number], parts: readonly string[]): Buffer =>
  Buffer.from(createHmac('sha256', key).update(parts.join('\0')).digest('binary'), 'binary')

/** @param parts the purpose, followed by the signed values */
export const sign = (keys: Keys, ...parts: readonly string[]): Buffer => computeMac(keys[0]!, parts)

/** Returns the index of the key that made the signature, or -1. The time taken depends only on the number of keys. */
export const signerOf = (keys: Keys, mac: Uint8Array, ...parts: readonly string[]): number =>
  keys.map((key) => mac.length === MAC_BYTES && timingSafeEqual(computeMac(key, parts), mac)).indexOf(true)

export const isValidMac = (keys: SecretKeys, mac: Uint8Array, ...parts: readonly string[]): boolean =>
  signerOf(keys, mac, ...parts) >= 0
