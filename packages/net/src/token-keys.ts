/**
 * The pre-shared TLS keys between clients and servers. A key follows from the SHA-256 hash of the client's token,
 * because a server may know nothing but that hash. The client still sends the token itself inside the connection, so
 * the hash alone makes no call.
 *
 * But whoever has the hash can pose as a server, and get the token. So the address says which proof a client demands:
 * `ws://` this key, and `wss://` a certificate.
 */
import { hash } from 'node:crypto'
import { isUnencryptedRemote, refuseOption, systemRandom } from '@sojourn/core/internal'
import { checkRuntime, deriveKey, dialingOptions, listeningOptions } from './pre-shared-keys.js'
import { type DialTarget, type TlsOptions, withTls } from './tls-targets.js'

const SALT = 'sojourn client tls'

const otherKey = ['TOKEN_REFUSED', 'the server does not know the token. Compare it with its tokens file'] as const
const plainListener = [
  'LINK_TLS',
  'the server does not use TLS. Upgrade it. Through a proxy that needs plain HTTP, use ws:// and set `tls: false`',
] as const
const noKey = [
  'LINK_TLS',
  'the server, or a proxy before it, uses TLS with a certificate. Connect to it with wss://',
] as const

/** The errors at a `wss://` address. */
const CERTIFICATE_ERRORS = {
  noCommonSuite: [
    'LINK_TLS',
    'the server refuses the TLS handshake, and wss:// needs a certificate. If the server has none, use ws://, which encrypts with a key from the token',
  ],
  plainListener: ['LINK_TLS', 'the server does not use TLS, and wss:// needs a certificate. Use ws://'],
} as const

const LISTENER_ERRORS = {
  otherKey: ['TOKEN_REFUSED', 'the client derives its TLS key from a token that this server does not know'],
  noKey: ['LINK_TLS', 'the client expects a certificate. Give it a ws:// address, or set clients.tls here'],
} as const

/** The tokens of a server, as its TLS listener needs them. */
export interface ListenerTokens {
  /** Returns the SHA-256 hashes of the current tokens. It is the same array until they change. */
  digests(): readonly Uint8Array[]
  /** Called for each handshake with the key of another token. */
  onUnknown(): void
}

/** Returns the TLS options of a listener that accepts the key of each token. */
export const tokenListeningOptions = (tokens: ListenerTokens) => {
  const wrongKey = Buffer.from(systemRandom.bytes(32))
  const keysByDigests = new WeakMap<object, ReadonlyMap<string, Buffer>>()
  const deriveAll = (digests: readonly Uint8Array[]) =>
    new Map(digests.map((digest) => deriveKey(digest, SALT)).map(({ identity, psk }) => [identity, psk]))
  const findKey = (identity: string): Buffer => {
    const digests = tokens.digests()
    const key = keysByDigests.getOrInsertComputed(digests, () => deriveAll(digests)).get(identity)
    if (key === undefined) tokens.onUnknown()
    return key ?? wrongKey
  }
  return listeningOptions(findKey, LISTENER_ERRORS)
}

/**
 * Checks that a client can encrypt its connections to an address.
 * @example checkTokenKey('ws://sessions.internal:7401', token)
 * @throws INVALID_OPTION if they need a key from the token, and there is no token, or the runtime cannot use the key
 */
export const checkTokenKey = (url: string, token: string): void => {
  if (!isUnencryptedRemote(url)) return
  checkRuntime('tls')
  if (token === '')
    refuseOption(
      'token',
      'is not set, but it encrypts the connection to a server on another machine. Give a token that the server knows. In a network that you trust, set `tls: false`',
    )
}

/**
 * Says how a client dials a server. Only a `ws://` address on this machine gives a plain connection.
 * @example const { url, tls } = tokenDialTarget('ws://sessions.internal:7401', token, {})
 */
export const tokenDialTarget = (url: string, token: string, tls: TlsOptions): DialTarget => {
  if (!isUnencryptedRemote(url)) return { url, tls: { ...tls, ...{ mismatchErrors: CERTIFICATE_ERRORS } } }
  const key = deriveKey(hash('sha256', token, 'buffer'), SALT)
  return { url: withTls(url), tls: dialingOptions(key, { otherKey, plainListener, noKey }) }
}
