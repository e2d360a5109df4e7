/**
 * TLS without certificates, which is the default between machines. Both sides derive a pre-shared key from the
 * regions' secret, and TLS 1.3 authenticates them with it. Each connection still has its own key exchange, so a secret
 * that leaks later opens no recorded traffic.
 *
 * Certificates would need a private authority, files on each machine and renewals. But the key does not tell regions
 * apart, and anybody who records a handshake can test guesses of the secret, which must therefore be long.
 */
import { hkdfSync } from 'node:crypto'
import { refuseOption, SojournError } from '@sojourn/core/internal'
import { faultOf } from './websocket-faults.js'

export interface LinkSecrets {
  readonly secret?: string | undefined
  readonly acceptedSecret?: string | undefined
}

/** A recorded handshake lets anybody test guesses of the secret. */
const MIN_SECRET_CHARS = 32
/** Node.js gives a pre-shared key the digest SHA-256, so it works only with a cipher suite that has this digest. */
const SUITE = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const

const derive = (secret: string, purpose: string, bytes: number): Buffer =>
  Buffer.from(hkdfSync('sha256', secret, 'sojourn tls', purpose, bytes))

/** The identity is sent unencrypted. It tells a listener which of its two keys the dialer uses. */
const keyOf = (secret: string) => ({
  psk: derive(secret, 'key', 32),
  identity: derive(secret, 'identity', 8).toString('hex'),
})

/**
 * The ciphers that are offered to a listener which may be a proxy. OpenSSL gives up if that asks for another key
 * exchange and chooses a suite of TLS 1.3 with another digest than our key's, so those suites are left out.
 */
const PROXY_CIPHERS = `${SUITE.ciphers}:TLS_CHACHA20_POLY1305_SHA256:HIGH:!aNULL:!PSK:!SRP`

/** @throws INVALID_OPTION in Bun and Deno, which ignore the key, so that every handshake would fail */
export const checkRuntime = (option: string): void => {
  if (!hasPreSharedKeys())
    refuseOption(
      option,
      'Bun and Deno have no TLS with a pre-shared key. Use Node.js, or certificates. In a network that you trust, set `tls: false`',
    )
}

export const hasPreSharedKeys = (): boolean => (process.versions.bun ?? process.versions.deno) === undefined

/**
 * Checks the secrets of a region that has set `fromSecret`. The default takes shorter ones, too, because a link without
 * TLS lets anybody test guesses just as well.
 * @throws INVALID_OPTION
 */
export const checkSecrets = ({ secret = '', acceptedSecret = secret }: LinkSecrets, option: string): void => {
  checkRuntime(option)
  for (const [name, { length }] of Object.entries({ secret, acceptedSecret }))
    if (length < MIN_SECRET_CHARS)
      refuseOption(
        option,
        `needs a secret of at least ${MIN_SECRET_CHARS} characters, but ${name} has ${length}. Make one with \`openssl rand -base64 32\`. To replace one, first follow "Rotate the secret" in docs/operations/security.md`,
      )
}

/** Returns the TLS options of both sides. The dialer uses `secret`, and the listener also takes `acceptedSecret`. */
export const secretKeysOf = (secret: string, acceptedSecret = secret) => {
  const own = keyOf(secret)
  const accepted = keyOf(acceptedSecret)
  // An unknown identity gets our key, too. TLS then fails with the alert for a wrong key, which a proxy does not send.
  const findKey = (_socket: unknown, identity: string) => (identity === accepted.identity ? accepted : own).psk
  return {
    listening: { ...SUITE, pskCallback: findKey },
    dialing: {
      ...SUITE,
      isFromSecret: true,
      pskCallback: () => own,
      // TLS would also accept a listener that shows a trusted certificate instead of knowing the key. So no authority
      // is trusted, and NODE_TLS_REJECT_UNAUTHORIZED cannot turn the check off.
      ca: [],
      rejectUnauthorized: true,
      checkServerIdentity: () => undefined,
    },
    /** For an address that leads to a region or to a proxy. A proxy answers with its certificate, which is checked. */
    offering: { ciphers: PROXY_CIPHERS, isKeyOffered: true, pskCallback: () => own },
  }
}

const OTHER_SECRET = 'the other side derives its TLS key from another secret. Give all regions the same'
const NO_TLS =
  'the other side does not use TLS. Upgrade it, and remove `tls: false` there. Through a proxy that needs plain HTTP, set `tls: false` here'
const PLAIN_DIALER = 'the other side has dialed without TLS, which tls.fromSecret refuses. Use wss:// in its peers'
const NO_KEY =
  'the other side uses TLS with certificates. Dial it with wss:// and without tls.fromSecret, or remove them. For TLS from the secret, a proxy in between must pass TCP through'

/** The causes of a failed handshake, by OpenSSL's words for them. The first that matches applies. */
const MISMATCHES = [
  // A listener finds that the key's binder is wrong. With an older OpenSSL, its alert is "illegal parameter".
  [/binder does not verify|alert (decrypt error|illegal parameter)/, 'LINK_SECRET', OTHER_SECRET],
  [/http request/, 'LINK_TLS', PLAIN_DIALER],
  [/wrong version number|packet length too long/, 'LINK_TLS', NO_TLS],
  [
    /certificate|alert (?!bad record mac)|no suitable signature|no shared cipher|unsupported protocol/,
    'LINK_TLS',
    NO_KEY,
  ],
] as const

/** Names the cause of a failed handshake with a key from the secret. Undefined if the error shows no mismatch. */
export const mismatchOf = (error: Error): SojournError | undefined => {
  if (faultOf(error) !== 'tls') return undefined
  const [, code, message] = MISMATCHES.find(([words]) => words.test(error.message)) ?? []
  return code && new SojournError(code, message!, { cause: error })
}

/** Like {@link mismatchOf}, for a connection that was dialed with any options. */
export const dialedMismatchOf = (error: Error, tls: object = {}): SojournError | undefined => {
  if ('isFromSecret' in tls) return mismatchOf(error)
  // Here, a certificate is no mismatch, and its own error says more.
  const mismatch = 'isKeyOffered' in tls ? mismatchOf(error) : undefined
  return mismatch?.code === 'LINK_SECRET' ? mismatch : undefined
}
