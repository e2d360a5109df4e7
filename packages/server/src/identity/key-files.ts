/** Reads JSON Web Key Sets (JWKS) from the files that the identity settings name, and checks their permissions. */
import { optionError, quoted } from '@sojourn/core/internal'
import { type Jwks, readIssuerKeys, type TokenKey, type TokenKeys } from '@sojourn/identity'
import { readText, tryParseJson } from '@sojourn/net'
import { ACCESS_MASK, exposureOf } from '../files.js'

/** The private members of a JWK (RFC 7518). */
const PRIVATE_MEMBERS = ['d', 'p', 'q', 'dp', 'dq', 'qi', 'oth', 'k'] as const

/**
 * Reads a key set. A file with private keys must be accessible to its owner only.
 * @throws INVALID_OPTION, with a message that shows none of the file's content
 */
export const readKeyFile = (path: string, option: string, maxBytes: number): Jwks => {
  const refuse = (problem: string) => optionError(option, `${option} is ${quoted(path)}, which ${problem}`)
  const jwks = tryParseJson(readText(path, option, maxBytes, 'identity.limits.maxKeysBytes'))
  const keys = typeof jwks === 'object' && jwks !== null ? (jwks as { keys?: unknown }).keys : undefined
  if (!Array.isArray(keys) || keys.length === 0 || keys.some((key) => typeof key !== 'object' || key === null))
    throw refuse('is not a JSON Web Key Set; give { "keys": [{ "kty", "kid", "alg", … }] }')
  const hasPrivateKey = keys.some((key) => PRIVATE_MEMBERS.some((member) => Object.hasOwn(key, member)))
  if (hasPrivateKey && exposureOf(path, ACCESS_MASK.groupToo) === 'open')
    throw refuse('contains a private key, and other users can read it; run chmod 600, or give the public halves')
  return { keys }
}

/** Strips the private members from a key set, because a server only verifies tokens. @throws INVALID_OPTION */
export const verifyingKeys = ({ keys }: Jwks, option: string): TokenKeys => ({
  active: null,
  keys: keys.map((jwk, index): TokenKey => {
    const { kid, alg } = jwk
    if (typeof kid !== 'string' || typeof alg !== 'string')
      throw optionError(option, `${option}: key ${index + 1} has no kid, or no alg; give it both`)
    const publicKey = Object.fromEntries(Object.entries(jwk).filter(([name]) => !PRIVATE_MEMBERS.includes(name as 'd')))
    return { kid, alg: alg as NonNullable<TokenKey['alg']>, publicKey }
  }),
})

/** Validates the key set of an OpenID provider, and returns it. @throws INVALID_OPTION */
export const checkedIssuerKeys = (jwks: unknown, option: string): Jwks => {
  readIssuerKeys(jwks, option)
  return jwks as Jwks
}
