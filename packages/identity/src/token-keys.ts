/**
 * The key ring for session tokens. The active key signs, all keys verify, and their public halves are published as a
 * JSON Web Key Set (RFC 7517), so keys can be rotated without invalidating tokens.
 */
import { createPublicKey, type KeyObject } from 'node:crypto'
import { type KeyHalf, readKeyHalf } from './key-half.js'
import { ALGORITHMS, KEY_REQUIREMENTS, refuseKey as refuse, type TokenAlgorithm } from './token-algorithms.js'

/** A key for tokens. Give `privateKey`, or only `publicKey` for a key that never signs. */
export interface TokenKey {
  /** The key's id in token headers: 1 to 64 letters, digits, dots, underscores or hyphens. */
  readonly kid: string
  /** Default: EdDSA. */
  readonly alg?: TokenAlgorithm
  /** A JWK, a KeyObject, a CryptoKey, or PEM. */
  readonly privateKey?: KeyHalf
  readonly publicKey?: KeyHalf
}

export interface TokenKeys {
  /** The `kid` of the signing key, or `null` for a process that only verifies. */
  readonly active: string | null
  /** All keys that verify: the active one, earlier ones whose tokens have not expired, and the next one. */
  readonly keys: readonly TokenKey[]
}

/** A key as published in a JWKS. */
export interface PublicJwk {
  readonly kid: string
  readonly alg: TokenAlgorithm
  readonly use: 'sig'
  readonly kty: string
  readonly [parameter: string]: unknown
}

interface VerifyingKey {
  readonly kid: string
  readonly alg: TokenAlgorithm
  readonly publicKey: KeyObject
}
type SigningKey = VerifyingKey & { readonly privateKey: KeyObject }

/** Enough for the active key and a few earlier or later ones. */
const MAX_KEYS = 16
const KID = /^[\w.-]{1,64}$/

/** A validated list of keys. @throws INVALID_OPTION, whose message reveals nothing of a key */
export class TokenRing {
  readonly #keys = new Map<string, VerifyingKey>()
  readonly #active: SigningKey | undefined

  constructor(input: TokenKeys) {
    const keys = readKeys(input)
    for (const [index, key] of keys.entries()) {
      if (this.#keys.has(key.kid)) refuse(`keys.keys.${index}.kid`, 'is used by another key; give each key its own')
      this.#keys.set(key.kid, key)
    }
    if (input.active === null) return
    const active = keys.find((key): key is SigningKey => key.kid === input.active && 'privateKey' in key)
    this.#active = active ?? refuse('keys.active', 'names no key with a privateKey; give the kid of one')
  }

  /** @throws INVALID_OPTION if there is no signing key */
  get active(): SigningKey {
    return this.#active ?? refuse('keys.active', 'is null, so this process cannot sign; give the kid of a private key')
  }

  /** Looks up a configured key. Keys that a token embeds or links to are never used. */
  find(kid: string): VerifyingKey | undefined {
    return this.#keys.get(kid)
  }

  jwks(): { readonly keys: readonly PublicJwk[] } {
    const keys = [...this.#keys.values()].map(({ kid, alg, publicKey }) => {
      const { kty, ...parameters } = publicKey.export({ format: 'jwk' })
      return { ...parameters, kty: kty!, kid, alg, use: 'sig' as const }
    })
    return { keys }
  }
}

const readKeys = (input: TokenKeys): (VerifyingKey | SigningKey)[] => {
  if (typeof input !== 'object' || input === null) return refuse('keys', 'are not set; give { active, keys }')
  const { active: _, keys, ...unknownOptions } = input
  const [unknownName] = Object.keys(unknownOptions)
  if (unknownName !== undefined) return refuse(`keys.${unknownName}`, 'is not an option; give active and keys')
  return Array.isArray(keys) && keys.length > 0 && keys.length <= MAX_KEYS
    ? keys.map((key, index) => readKey(key, `keys.keys.${index}`))
    : refuse('keys.keys', `is not a list of 1 to ${MAX_KEYS} keys; give [{ kid, alg, privateKey }]`)
}

const readKey = (input: TokenKey, path: string): VerifyingKey | SigningKey => {
  if (typeof input !== 'object' || input === null) return refuse(path, 'is not a key; give { kid, alg, privateKey }')
  const { kid, alg = 'EdDSA', privateKey, publicKey, ...unknownOptions } = input
  const [unknownName] = Object.keys(unknownOptions)
  if (unknownName !== undefined) refuse(path, 'has an unknown option; give kid, alg, and privateKey or publicKey')
  if (typeof kid !== 'string' || !KID.test(kid))
    refuse(`${path}.kid`, 'is not a valid name; give 1 to 64 letters, digits, . _ -')
  if (!Object.hasOwn(KEY_REQUIREMENTS, alg))
    refuse(`${path}.alg`, `is not a supported algorithm; give ${ALGORITHMS.join(', ')}`)
  if ((privateKey === undefined) === (publicKey === undefined))
    refuse(path, 'has both halves or neither; give privateKey, or publicKey for a key that only verifies')
  const name = privateKey === undefined ? 'publicKey' : 'privateKey'
  const half = name === 'privateKey' ? 'private' : 'public'
  const key = readKeyHalf((privateKey ?? publicKey)!, { half, kid, alg, path: `${path}.${name}` })
  const [isSuitable, description] = KEY_REQUIREMENTS[alg]
  if (!isSuitable(key)) refuse(`${path}.${name}`, `does not fit ${alg}; give ${description}, or the alg of this key`)
  return name === 'privateKey'
    ? { kid, alg, privateKey: key, publicKey: createPublicKey(key) }
    : { kid, alg, publicKey: key }
}
