/**
 * Wraps the Node.js functions that clients need, with fallbacks for edge runtimes, whose bundles cannot import `node:`
 * modules.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { bytesToHex } from '@noble/hashes/utils.js'

/** The `process` object, if this is Node.js. Next.js gives edge functions one too, but its functions throw. */
export const node: NodeJS.Process | undefined =
  globalThis.process?.versions?.node === undefined ? undefined : globalThis.process

const hash = node?.getBuiltinModule?.('node:crypto')?.hash
const types = node?.getBuiltinModule?.('node:util')?.types
const { Buffer } = globalThis

const typedArrayName = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(Uint8Array.prototype), Symbol.toStringTag)!
  .get!

const isDateFallback = (value: unknown): boolean => {
  try {
    Date.prototype.getTime.call(value)
    return true
  } catch {
    return false
  }
}

/** True for a `Date` of any realm. */
export const isDate = (types?.isDate ?? isDateFallback) as (value: unknown) => value is Date

/** True for a `Uint8Array` of any realm, and so for a `Buffer`. */
export const isBytes = (types?.isUint8Array ?? ((value) => typedArrayName.call(value) === 'Uint8Array')) as (
  value: unknown,
) => value is Uint8Array

/** Checks bytes without decoding them. Undefined outside Node.js. */
export const isUtf8 = /* @__PURE__ */ (() => node?.getBuiltinModule?.('node:buffer')?.isUtf8)()

export const utf8 = (text: string): Uint8Array => {
  if (Buffer === undefined) return new TextEncoder().encode(text)
  const { buffer, byteOffset, length } = Buffer.from(text)
  return new Uint8Array(buffer, byteOffset, length)
}

export const utf8Length = (text: string): number => Buffer?.byteLength(text) ?? utf8(text).length

/** SHA-256 of a text, as hex digits. Edge runtimes need a library, because Web Crypto hashes only asynchronously. */
export const sha256Of = (text: string): string => hash?.('sha256', text, 'hex') ?? bytesToHex(sha256(utf8(text)))

/** Decodes Base64 in either alphabet, with or without padding and line breaks. @throws SyntaxError for other text */
export const fromBase64 = (text: string): Uint8Array =>
  Uint8Array.fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'))
