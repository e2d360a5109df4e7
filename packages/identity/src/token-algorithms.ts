/** The signature algorithms of tokens, and the keys that they need (RFC 7518, RFC 8037, RFC 9864). */
import type { KeyObject } from 'node:crypto'
import { SojournError } from '@sojourn/core/internal'

/**
 * Asymmetric algorithms only, so that a service that verifies tokens cannot issue them. `Ed25519` is the newer name of
 * `EdDSA`.
 */
export type TokenAlgorithm =
  'EdDSA' | 'Ed25519' | 'ES256' | 'ES384' | 'ES512' | 'RS256' | 'RS384' | 'RS512' | 'PS256' | 'PS384' | 'PS512'

/** A test for the kind of key that an algorithm needs, and its description for error messages. */
type KeyRequirement = readonly [fits: (key: KeyObject) => boolean, description: string]

const MIN_RSA_BITS = 2_048

const ED25519: KeyRequirement = [({ asymmetricKeyType }) => asymmetricKeyType === 'ed25519', 'an Ed25519 key']
const RSA: KeyRequirement = [
  ({ asymmetricKeyType, asymmetricKeyDetails }) =>
    asymmetricKeyType === 'rsa' && (asymmetricKeyDetails?.modulusLength ?? 0) >= MIN_RSA_BITS,
  `an RSA key of ${MIN_RSA_BITS} bits or more`,
]
const curveRequirement = (namedCurve: string, name: string): KeyRequirement => [
  ({ asymmetricKeyType, asymmetricKeyDetails }) =>
    asymmetricKeyType === 'ec' && asymmetricKeyDetails?.namedCurve === namedCurve,
  `a ${name} key`,
]

/** The kind of key that each algorithm needs. */
export const KEY_REQUIREMENTS: { readonly [alg in TokenAlgorithm]: KeyRequirement } = {
  EdDSA: ED25519,
  Ed25519: ED25519,
  ES256: curveRequirement('prime256v1', 'P-256'),
  ES384: curveRequirement('secp384r1', 'P-384'),
  ES512: curveRequirement('secp521r1', 'P-521'),
  RS256: RSA,
  RS384: RSA,
  RS512: RSA,
  PS256: RSA,
  PS384: RSA,
  PS512: RSA,
}

export const ALGORITHMS = Object.keys(KEY_REQUIREMENTS) as TokenAlgorithm[]

const canonicalName = (alg: unknown): unknown => (alg === 'Ed25519' ? 'EdDSA' : alg)

/** Returns true if both names denote the same algorithm. */
export const isSameAlgorithm = (one: unknown, other: unknown): boolean => canonicalName(one) === canonicalName(other)

/** @throws INVALID_OPTION */
export const refuseKey = (option: string, description: string): never => {
  throw new SojournError('INVALID_OPTION', `${option} ${description}`, { option })
}
