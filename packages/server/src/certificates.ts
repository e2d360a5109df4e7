/** Loads the TLS certificates of a server's listeners from its settings, and logs their problems. */
import { type HostOf, TlsFiles } from '@sojourn/net'
import { hostOfRegion } from '@sojourn/wire'
import type { ServerSettings } from './config/schema.js'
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

/** Loads the certificate files of one listener. @throws INVALID_OPTION */
export const loadCertificates = (settings: ServerSettings, listener: ListenerName): TlsFiles => {
  const ownHost = listener === 'links' ? regionHostResolver(settings)?.(settings.region) : undefined
  return new TlsFiles(`${listener}.tls`, settings[listener].tls, ownHost, listener === 'links')
}

/** Loads the certificate files of all listeners. @throws INVALID_OPTION */
export const loadAllCertificates = (settings: ServerSettings) =>
  Object.fromEntries(LISTENERS.map((name) => [name, loadCertificates(settings, name)])) as Record<
    ListenerName,
    TlsFiles
  >

/** Logs certificate warnings, and the reasons for failed handshakes, since the other side often sees only a reset. */
export const logCertificates = (tls: { readonly [name in ListenerName]: TlsFiles }, log: LogThrottle): void => {
  for (const [listener, files] of Object.entries(tls)) {
    const { warning } = files
    if (warning !== undefined) log.warn(`certificate ${listener}`, { listener }, warning)
    files.onHandshakeFailed((why) => log.warn(`tls ${listener} ${why}`, { listener, why }, 'TLS handshake failed'))
  }
}
