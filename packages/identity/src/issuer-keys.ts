/** Parses an OpenID provider's JSON Web Key Set (RFC 7517), and selects the key that verifies a logout token. */
import { createPublicKey, type KeyObject } from 'node:crypto'
import { tryOrUndefined } from '@sojourn/core/internal'
import type { JsonWebKey } from './key-half.js'
import { isSameAlgorithm, KEY_REQUIREMENTS, refuseKey as refuse, type TokenAlgorithm } from './token-algorithms.js'

/** Providers publish a few dozen at most. */
const MAX_KEYS = 256

/** A JSON Web Key Set. */
export interface Jwks {
  readonly keys: readonly JsonWebKey[]
}

/**
 * The issuer's key set, or a function that fetches it. `fresh` is true if a token names an unknown key, which may be
 * new. Anyone can send such tokens, so the function must limit how often it contacts the issuer.
 */
export type LogoutKeys = Jwks | ((options: { readonly fresh: boolean }) => Promise<Jwks> | Jwks)

interface IssuerKey {
  readonly kid: unknown
  readonly alg: unknown
  readonly key: KeyObject
}

/** A parsed key set. */
export class IssuerKeys {
  readonly #keys: readonly IssuerKey[]

  constructor(keys: readonly IssuerKey[]) {
    this.#keys = keys
  }

  /** Returns the key for a token's header, or undefined if none or several match. Duplicates of a key count as one. */
  find(kid: unknown, alg: TokenAlgorithm): KeyObject | undefined {
    const [isSuitable] = KEY_REQUIREMENTS[alg]
    const [found, ...others] = this.#keys.filter(
      (candidate) =>
        (kid === undefined || candidate.kid === kid) &&
        (candidate.alg === undefined || isSameAlgorithm(candidate.alg, alg)) &&
        isSuitable(candidate.key),
    )
    return others.every(({ key }) => key.equals(found!.key)) ? found?.key : undefined
  }
}

/**
 * Reads the keys that verify signatures. Others, such as keys for encryption, are ignored.
 * @example readIssuerKeys(JSON.parse(text), 'keysFile') // fails early instead of in logoutTokens
 * @param option the source of the set, for the error
 * @throws INVALID_OPTION if it is not a key set, has more than 256 keys, or contains a private key; the message shows
 * no key
 */
export const readIssuerKeys = (input: unknown, option: string): IssuerKeys => {
  const keys = typeof input === 'object' && input !== null ? (input as { keys?: unknown }).keys : undefined
  if (!Array.isArray(keys) || keys.length > MAX_KEYS)
    return refuse(option, `is not a JSON Web Key Set with at most ${MAX_KEYS} keys; give { keys: [{ kty, kid, … }] }`)
  return new IssuerKeys(keys.flatMap((key, index) => readKey(key, `${option}.keys.${index}`)))
}

const readKey = (input: unknown, option: string): IssuerKey[] => {
  if (typeof input !== 'object' || input === null) return refuse(option, 'is not a key; give a JWK')
  const jwk = input as JsonWebKey
  if (jwk.d !== undefined || jwk.k !== undefined) refuse(option, 'is a private or secret key; give its public half')
  if (jwk.use !== undefined && jwk.use !== 'sig') return []
  const key = tryOrUndefined(() => createPublicKey({ key: jwk, format: 'jwk' }))
  // Skip a key type that this version of Node.js does not support, because it cannot verify anything.
  return key ? [{ kid: jwk.kid, alg: jwk.alg, key }] : []
}
