/** Keys for tokens, and forged tokens. */
import { createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import type { TokenKey } from '@sojourn/identity'
import { SignJWT } from 'jose'

export const ISSUER = 'https://shop.example'
export const AUDIENCE = 'https://api.shop.example'

export type KeyPair = Required<Pick<TokenKey, 'kid' | 'alg'>> & { readonly privateKey: KeyObject }

/** A new key pair for an algorithm. */
export const newKey = (kid: string, alg: KeyPair['alg'] = 'EdDSA'): KeyPair => {
  if (alg === 'EdDSA' || alg === 'Ed25519') return { kid, alg, privateKey: generateKeyPairSync('ed25519').privateKey }
  if (alg.startsWith('ES')) {
    const namedCurve = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' }[alg as 'ES256']
    return { kid, alg, privateKey: generateKeyPairSync('ec', { namedCurve }).privateKey }
  }
  return { kid, alg, privateKey: generateKeyPairSync('rsa', { modulusLength: 2_048 }).privateKey }
}

/** A key that only verifies. */
export const retired = ({ kid, alg, privateKey }: KeyPair): TokenKey => ({
  kid,
  alg,
  publicKey: createPublicKey(privateKey),
})

type Part = { readonly [name: string]: unknown }

/** The header and payload of a token, without verifying it. */
export const partsOf = (token: string): [header: Part, payload: Part] =>
  token
    .split('.')
    .slice(0, 2)
    .map((part) => JSON.parse(Buffer.from(part, 'base64url').toString()) as Part) as [Part, Part]

/** A token with any header and payload, signed by this key with `alg`, or by `key`. */
export const forge = (
  { alg, privateKey }: Pick<KeyPair, 'alg' | 'privateKey'>,
  header: Part,
  payload: Part,
  key: KeyObject | Uint8Array = privateKey,
): Promise<string> => new SignJWT(payload).setProtectedHeader({ alg, ...header } as { alg: string }).sign(key)

/** A token without a signature, or with the given one. */
export const unsigned = (header: Part, payload: Part, signature = ''): string =>
  [...[header, payload].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')), signature].join('.')
