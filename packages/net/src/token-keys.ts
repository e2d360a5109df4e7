/**
 * The pre-shared TLS keys between clients and servers. A key follows from the SHA-256 hash of the client's token,
 * because a server may know nothing but that hash. The client still sends the token itself inside the connection, so
 * the hash alone makes no call.
 */
import { hash } from 'node:crypto'
import { isUnencryptedRemote, refuseOption, systemRandom } from '@sojourn/core/internal'
import {
  checkRuntime,
  deriveKey,
  dialingOptions,
  hasPreSharedKeys,
  listeningOptions,
  offeringOptions,
} from './pre-shared-keys.js'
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

const noCommonSuite = [
  'LINK_TLS',
  'the server refuses the TLS handshake. If it has no certificate, set `token`. If it has one, or is behind a proxy that allows only TLS_AES_256_GCM_SHA384, name the authority in `tls.ca`',
] as const

const LISTENER_ERRORS = {
  otherKey: ['TOKEN_REFUSED', 'the client derives its TLS key from a token that this server does not know'],
  noKey: ['LINK_TLS', 'the client expects a certificate. Upgrade it, and remove its `tls.ca`, or set clients.tls here'],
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
 * Returns true if a client's `wss://` connections accept the key from its token in place of a certificate. A client
 * that names an authority, or has a certificate of its own, has asked for certificates.
 * @example acceptsTokenKey(token, { ca }) // false
 */
export const acceptsTokenKey = (token: string, { ca, cert }: TlsOptions): boolean =>
  token !== '' && ca === undefined && cert === undefined && hasPreSharedKeys()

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
  const key = deriveKey(hash('sha256', token, 'buffer'), SALT)
  if (isUnencryptedRemote(url))
    return { url: withTls(url), tls: dialingOptions(key, { otherKey, plainListener, noKey }) }
  const offer = acceptsTokenKey(token, tls)
    ? offeringOptions(key, { otherKey, plainListener, noCommonSuite })
    : token === '' && tls.ca === undefined && { mismatchErrors: { noCommonSuite } }
  return { url, tls: { ...tls, ...offer } }
}
