/**
 * Imports one half of a key pair, private or public, from a JWK, a KeyObject, a CryptoKey or PEM. For an unusable key,
 * the error says what was passed and how to fix it.
 */
import { createPrivateKey, createPublicKey, KeyObject, type webcrypto } from 'node:crypto'
import { types } from 'node:util'
import { tryOrUndefined } from '@sojourn/core/internal'
import { isSameAlgorithm, refuseKey } from './token-algorithms.js'

type KeyField = 'crv' | 'd' | 'dp' | 'dq' | 'e' | 'k' | 'kty' | 'n' | 'p' | 'q' | 'qi' | 'x' | 'y'

/** Declared here because newer versions of `@types/node` only have Web Crypto's type, which lacks `kid`. */
export type JsonWebKey = { [field in KeyField]?: string } & { [field: string]: unknown }

/** A private or public key. PEM may be text or the bytes of a file: PKCS#8 for a private key, SPKI for a public one. */
export type KeyHalf = JsonWebKey | webcrypto.JsonWebKey | KeyObject | webcrypto.CryptoKey | string | Uint8Array

interface ExpectedKey {
  readonly half: 'private' | 'public'
  readonly kid: string
  readonly alg: string
  /** The name of the option that holds the key, for error messages. */
  readonly path: string
}

/** Matches the first key or certificate, because OpenSSL writes curve parameters before some keys. */
const PEM_BLOCK = /-----BEGIN ((?:[A-Z0-9]+ )*(?:KEY|CERTIFICATE))-----(.*?)(?:-----END|$)/s

const adviceFor = ({ half }: ExpectedKey): string => `give a ${half} key, as a JWK, a KeyObject, a CryptoKey or PEM`

/** @throws INVALID_OPTION, whose message reveals nothing of the key */
export const readKeyHalf = (input: KeyHalf, expected: ExpectedKey): KeyObject => {
  const { half, path } = expected
  if (types.isCryptoKey(input)) return fromCryptoKey(input as webcrypto.CryptoKey, expected)
  if (typeof input === 'string') return fromPem(input, expected)
  if (input instanceof Uint8Array) return fromPem(Buffer.from(input).toString(), expected)
  if (input instanceof KeyObject)
    return input.type === half ? input : refuseKey(path, `is a ${input.type} KeyObject; ${adviceFor(expected)}`)
  if (typeof input !== 'object' || input === null) return refuseKey(path, `is not a key; ${adviceFor(expected)}`)
  return fromJwk(input as JsonWebKey, expected)
}

const fromCryptoKey = (input: webcrypto.CryptoKey, expected: ExpectedKey): KeyObject => {
  const { half, path } = expected
  if (input.type !== half) refuseKey(path, `is a ${input.type} CryptoKey; ${adviceFor(expected)}`)
  if (!input.usages.includes(half === 'private' ? 'sign' : 'verify'))
    refuseKey(path, 'is a CryptoKey that may not be used for signatures; give one with the usages sign and verify')
  try {
    const key = KeyObject.from(input)
    // Throws if the public key cannot be derived from it.
    if (half === 'private') createPublicKey(key)
    return key
  } catch {
    return refuseKey(
      path,
      'is a CryptoKey that is not extractable, and its public half must be published; generate it with { extractable: true }',
    )
  }
}

const fromPem = (input: string, expected: ExpectedKey): KeyObject => {
  const { half, path } = expected
  // Environment variables often contain `\n` instead of line breaks.
  const pem = input.replaceAll('\\n', '\n')
  const [, label, body = ''] = PEM_BLOCK.exec(pem) ?? []
  if (label === undefined) return refuseKey(path, `is text without a PEM block; ${adviceFor(expected)}`)
  if (label.endsWith('CERTIFICATE'))
    return refuseKey(path, 'is a certificate; give its key, which `openssl x509 -noout -pubkey -in FILE` prints')
  if (label.startsWith('ENCRYPTED') || pem.includes('Proc-Type: 4,ENCRYPTED'))
    return refuseKey(path, 'is encrypted; decrypt it with `openssl pkey -in FILE`, or give a KeyObject')
  if (label.endsWith('PRIVATE KEY') !== (half === 'private'))
    return refuseKey(path, `is the other half of a key; ${adviceFor(expected)}`)
  // Settings files and variables may indent or join the lines.
  const lines = body.replaceAll(/\s/g, '').match(/.{1,64}/g) ?? []
  const block = [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`].join('\n')
  return importKey(() => (half === 'private' ? createPrivateKey(block) : createPublicKey(block)), expected)
}

const fromJwk = (input: JsonWebKey, expected: ExpectedKey): KeyObject => {
  const { half, path } = expected
  const isPrivate = input.d !== undefined
  if (isPrivate !== (half === 'private')) refuseKey(path, `is the other half of a key; ${adviceFor(expected)}`)
  if (input.kid !== undefined && input.kid !== expected.kid)
    refuseKey(path, 'has another kid in its JWK; give the same one, or leave it out there')
  if (input.alg !== undefined && !isSameAlgorithm(input.alg, expected.alg))
    refuseKey(path, 'has another alg in its JWK; give the same one, or leave it out there')
  if (input.use !== undefined && input.use !== 'sig') refuseKey(path, 'is for encryption; give one for signatures')
  const key = { key: input, format: 'jwk' } as const
  return importKey(() => (isPrivate ? createPrivateKey(key) : createPublicKey(key)), expected)
}

/** Drops the error of `create`, because it could reveal the key. */
const importKey = (create: () => KeyObject, expected: ExpectedKey): KeyObject =>
  tryOrUndefined(create) ?? refuseKey(expected.path, `cannot be read; ${adviceFor(expected)}`)
