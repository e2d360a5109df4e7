/**
 * TLS without certificates, which is the default between machines. Both sides derive a pre-shared key from a secret
 * that they already have, and TLS 1.3 authenticates them with it. Each connection still has its own key exchange, so a
 * secret that leaks later opens no recorded traffic.
 *
 * Certificates would need a private authority, files on each machine and renewals. But the key does not tell its
 * holders apart, and anybody who records a handshake can test guesses of the secret, which must therefore be long.
 *
 * Regions use their secret (`secret-keys.ts`), and clients their token (`token-keys.ts`).
 */
import { hkdfSync } from 'node:crypto'
import { type ErrorCode, refuseOption, SojournError } from '@sojourn/core/internal'
import { faultOf } from './websocket-faults.js'

export interface PreSharedKey {
  readonly psk: Buffer
  /** Sent unencrypted. It tells a listener which of its keys the dialer uses. */
  readonly identity: string
}

/** The causes of a failed handshake, by OpenSSL's words for them. The first that matches and has an error applies. */
const MISMATCHES = [
  // A listener finds that the key's binder is wrong. With an older OpenSSL, its alert is "illegal parameter".
  [/binder does not verify|alert (decrypt error|illegal parameter)/, 'otherKey'],
  [/http request/, 'plainDialer'],
  [/wrong version number|packet length too long/, 'plainListener'],
  [/alert handshake failure/, 'noCommonSuite'],
  [/certificate|alert (?!bad record mac)|no suitable signature|no shared cipher|unsupported protocol/, 'noKey'],
] as const

/** The error for each cause of a failed handshake. A cause that is left out keeps the error of Node.js. */
export type MismatchErrors = {
  readonly [cause in (typeof MISMATCHES)[number][1]]?: readonly [code: ErrorCode, message: string]
}

/** Node.js gives a pre-shared key the digest SHA-256, so it works only with a cipher suite that has this digest. */
const SUITE = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const

/**
 * The ciphers that are offered to a listener which may be a proxy. OpenSSL gives up if that asks for another key
 * exchange and chooses a suite of TLS 1.3 with another digest than our key's, so those suites are left out.
 */
const PROXY_CIPHERS = `${SUITE.ciphers}:TLS_CHACHA20_POLY1305_SHA256:HIGH:!aNULL:!PSK:!SRP`

export const hasPreSharedKeys = (): boolean => (process.versions.bun ?? process.versions.deno) === undefined

/** @throws INVALID_OPTION in Bun and Deno, which ignore the key, so that every handshake would fail */
export const checkRuntime = (option: string): void => {
  if (!hasPreSharedKeys())
    refuseOption(
      option,
      'Bun and Deno have no TLS with a pre-shared key. Use Node.js, or certificates. In a network that you trust, set `tls: false`',
    )
}

/** @param salt keeps the keys of different protocols apart */
export const deriveKey = (secret: string | Uint8Array, salt: string): PreSharedKey => {
  const derive = (purpose: string, bytes: number) => Buffer.from(hkdfSync('sha256', secret, salt, purpose, bytes))
  return { psk: derive('key', 32), identity: derive('identity', 8).toString('hex') }
}

/**
 * Returns the TLS options of a listener.
 * @param findKey must return a key for an unknown identity, too. TLS then fails with the alert for a wrong key, which a
 * proxy does not send
 */
export const listeningOptions = (findKey: (identity: string) => Buffer, mismatchErrors: MismatchErrors) => ({
  ...SUITE,
  mismatchErrors,
  pskCallback: (_socket: unknown, identity: string) => findKey(identity),
})

/** Returns the TLS options for a listener that must know the key. */
export const dialingOptions = (key: PreSharedKey, mismatchErrors: MismatchErrors) => ({
  ...SUITE,
  mismatchErrors,
  pskCallback: () => key,
  // TLS would also accept a listener that shows a trusted certificate instead of knowing the key. So no authority is
  // trusted, and NODE_TLS_REJECT_UNAUTHORIZED cannot turn the check off.
  ca: [],
  rejectUnauthorized: true,
  checkServerIdentity: () => undefined,
})

/** Returns the TLS options for an address that may lead to a proxy. That answers with its certificate, which is checked. */
export const offeringOptions = (key: PreSharedKey, mismatchErrors: MismatchErrors) => ({
  ciphers: PROXY_CIPHERS,
  mismatchErrors,
  pskCallback: () => key,
})

/**
 * Names the cause of a failed handshake. Undefined if the error shows no mismatch, or the connection has no key.
 * @param tls the TLS options of this side
 */
export const mismatchOf = (error: Error, tls: object = {}): SojournError | undefined => {
  const { mismatchErrors }: { readonly mismatchErrors?: MismatchErrors } = tls
  if (faultOf(error) !== 'tls') return undefined
  const [, cause] = MISMATCHES.find(([words, name]) => mismatchErrors?.[name] && words.test(error.message)) ?? []
  const mismatch = cause && mismatchErrors?.[cause]
  return mismatch && new SojournError(mismatch[0], mismatch[1], { cause: error })
}
