/** Loads the TLS certificates of a server's listeners from its settings, and logs their problems. */
import { type HostOf, type ListenerTokens, TlsFiles } from '@sojourn/net'
import { hostOfRegion } from '@sojourn/wire'
import { isLoopback } from './admin/hosts.js'
import type { ServerSettings } from './config/schema.js'
import { readSecret } from './config/secrets.js'
import type { LogThrottle } from './log-throttle.js'

export const LISTENERS = ['links', 'clients', 'admin', 'identity', 'redis', 'memcached'] as const
export type ListenerName = (typeof LISTENERS)[number]

/**
 * Returns the function that maps a region to the host name its certificate must have. Undefined without
 * `links.tls.bindRegion`, in which case any valid certificate is accepted for any region.
 */
export const regionHostResolver = ({ links }: ServerSettings): HostOf | undefined => {
  const { bindRegion } = links.tls
  return bindRegion === undefined ? undefined : (region) => hostOfRegion(bindRegion, region)
}

/** Loads the certificate files of one listener, or derives its keys. @throws INVALID_OPTION */
export const loadCertificates = (
  settings: ServerSettings,
  listener: ListenerName,
  tokens?: ListenerTokens,
): TlsFiles => {
  if (listener === 'clients') return new TlsFiles('clients.tls', { ...settings.clients.tls, tokens }, undefined, false)
  if (listener !== 'links') return new TlsFiles(`${listener}.tls`, settings[listener].tls, undefined, false)
  const { tls } = settings.links
  const secretOf = (name: 'secret' | 'acceptedSecret') =>
    tls.fromSecret === false ? undefined : readSecret(settings, name)
  const secrets = { secret: secretOf('secret'), acceptedSecret: secretOf('acceptedSecret') }
  const files = new TlsFiles('links.tls', { ...tls, ...secrets }, regionHostResolver(settings)?.(settings.region))
  for (const url of Object.values(settings.peers)) files.checkAddress(url)
  return files
}

/** Loads the certificate files of all listeners. @throws INVALID_OPTION */
export const loadAllCertificates = (settings: ServerSettings, tokens: ListenerTokens) =>
  Object.fromEntries(LISTENERS.map((name) => [name, loadCertificates(settings, name, tokens)])) as Record<
    ListenerName,
    TlsFiles
  >

const PLAIN_CLIENT =
  'has a caller on another machine without TLS, so anyone on the network can read its traffic. Upgrade that client, or set clients.tls, unless it is a proxy in a private network that ends TLS'

/** Logs certificate warnings, and the reasons for failed handshakes, since the other side often sees only a reset. */
export const logCertificates = (tls: { readonly [name in ListenerName]: TlsFiles }, log: LogThrottle): void => {
  for (const [listener, files] of Object.entries(tls)) {
    const { warning } = files
    if (warning !== undefined) log.warn(`certificate ${listener}`, { listener }, warning)
    files.onHandshakeFailed((why, code) => {
      // A peer that cannot finish its handshake is cut off or hung, which the status of its link shows. A client with
      // a key ends a handshake when it has found another server.
      if (code === undefined && (listener === 'links' || files.expiresAt === undefined)) return
      log.warn(`tls ${listener} ${why}`, { listener, why }, 'TLS handshake failed')
    })
  }
  tls.clients.onPlainConnection((address) => {
    if (isLoopback(address.replace(/^::ffff:/, ''))) return
    // Once is enough, because every connection of a proxy that ends TLS is plain.
    tls.clients.onPlainConnection(() => {})
    log.warn('plain client', { listener: 'clients', address }, PLAIN_CLIENT)
  })
}
