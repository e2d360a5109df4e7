/** Checks TLS certificates. With mutual TLS, a region proves its name with a certificate for its host name. */
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { checkServerIdentity, type TLSSocket } from 'node:tls'
import { quoted } from '@sojourn/core/internal'

/**
 * Returns the certificate that the other side presented, if the TLS handshake verified it.
 * @example const certificate = verifiedCertificate(request.socket)
 */
export const verifiedCertificate = (socket: Socket | undefined): X509Certificate | undefined => {
  const { authorized = false, getPeerX509Certificate } = (socket ?? {}) as Partial<TLSSocket>
  return authorized ? getPeerX509Certificate?.call(socket as TLSSocket) : undefined
}

/**
 * True if a subject alternative name is exactly this host (RFC 6125). The common name does not count. Neither do
 * wildcards, because `*.example.net` would match every region.
 * @example isCertificateFor(certificate, 'eu.sessions.example.net')
 */
export const isCertificateFor = (certificate: X509Certificate, host: string): boolean =>
  certificate.checkHost(host, { subject: 'never', wildcards: false, partialWildcards: false }) !== undefined

/**
 * The first host name of a certificate, without wildcards.
 * @example firstHostOf(new X509Certificate(pem)) // 'eu.sessions.example.net'
 */
export const firstHostOf = ({ subjectAltName = '' }: X509Certificate): string | undefined =>
  /\bDNS:([^*,\s"]+)/.exec(subjectAltName)?.[1]

/** Returns the host name that a region's certificate must have, or undefined if no certificate is valid for it. */
export type HostOf = (region: string) => string | undefined

/**
 * Returns the reason why a certificate does not allow its holder to act as a region, or undefined if it does.
 * @example const refusal = certificateRefusal(verifiedCertificate(socket), 'eu', (region) => `${region}.sessions.example.net`)
 */
export const certificateRefusal = (
  certificate: X509Certificate | undefined,
  region: string,
  hostOf: HostOf,
): string | undefined => {
  if (certificate === undefined) return `no certificate shows that this is ${quoted(region)}`
  const host = hostOf(region)
  return host !== undefined && isCertificateFor(certificate, host)
    ? undefined
    : `the certificate is not for ${quoted(host ?? region)}`
}

/** Extended key usages for TLS clients and for any purpose (RFC 5280, 4.2.1.12). */
const CLIENT_USAGES = ['1.3.6.1.5.5.7.3.2', '2.5.29.37.0']

/**
 * True if a client may present the certificate. One without key usages is valid for everything.
 * @example if (!isForClients(new X509Certificate(pem))) console.warn('for servers only')
 */
export const isForClients = ({ keyUsage }: X509Certificate): boolean =>
  // Undefined without key usages, although the types say otherwise.
  (keyUsage as string[] | undefined)?.some((usage) => CLIENT_USAGES.includes(usage)) !== false

/**
 * Returns a `checkServerIdentity` function that also accepts a certificate for any of these names.
 * @example tls.connect({ host: '10.0.2.7', checkServerIdentity: checkIdentityOr(['cache.example.net']) })
 */
export const checkIdentityOr =
  (names: readonly string[]): typeof checkServerIdentity =>
  (host, certificate) =>
    names.some((name) => checkServerIdentity(name, certificate) === undefined)
      ? undefined
      : checkServerIdentity(host, certificate)
