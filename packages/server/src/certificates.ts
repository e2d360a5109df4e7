/** The certificate files of a server's listeners, and the host names that peers' certificates must have. */
import { type HostOf, TlsFiles } from '@sojourn/net'
import { hostOfRegion } from '@sojourn/wire'
import type { ServerSettings } from './config/schema.js'
import type { LogThrottle } from './log-throttle.js'

/** Listeners that can have certificates. */
const LISTENERS = ['links', 'clients', 'admin', 'identity', 'redis', 'memcached'] as const
export type ListenerName = (typeof LISTENERS)[number]

/**
 * The host name that each region's certificate must have; undefined if any valid certificate may speak for every
 * region.
 */
export const hostsOf = ({ links }: ServerSettings): HostOf | undefined => {
  const { bindRegion } = links.tls
  return bindRegion === undefined ? undefined : (region) => hostOfRegion(bindRegion, region)
}

/**
 * The certificate files of one listener, from the settings.
 * @throws INVALID_OPTION
 */
export const certificatesOf = (settings: ServerSettings, listener: ListenerName): TlsFiles => {
  const ownHost = listener === 'links' ? hostsOf(settings)?.(settings.region) : undefined
  return new TlsFiles(`${listener}.tls`, settings[listener].tls, ownHost, listener === 'links')
}

/** @throws INVALID_OPTION */
export const allCertificatesOf = (settings: ServerSettings) =>
  Object.fromEntries(LISTENERS.map((name) => [name, certificatesOf(settings, name)])) as Record<ListenerName, TlsFiles>

/**
 * Logs problems with certificates, and the reasons of failed handshakes: the refused side often sees only a reset.
 * @param log limits repeated lines
 */
export const logCertificates = (tls: { readonly [name in ListenerName]: TlsFiles }, log: LogThrottle): void => {
  for (const [listener, files] of Object.entries(tls)) {
    const { warning } = files
    if (warning !== undefined)
      log.write({ name: `certificate ${listener}`, level: 'warn', body: { listener }, message: warning })
    files.onHandshakeFailed((why) =>
      log.write({
        name: `tls ${listener} ${why}`,
        level: 'warn',
        body: { listener, why },
        message: 'TLS handshake failed',
      }),
    )
  }
}
