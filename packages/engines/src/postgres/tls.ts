/** Translates the TLS parameters of a PostgreSQL URL into Node.js TLS options, with the same meaning as in psql. */
import type { ConnectionOptions, SecureVersion } from 'node:tls'
import { readText } from '@sojourn/net'
import { locationError } from '../shared/address.js'
import type { UrlParameters } from './parameters.js'

/** `no-verify` is the driver's name for `require` without checking the certificate. */
const MODES = ['disable', 'allow', 'prefer', 'require', 'no-verify', 'verify-ca', 'verify-full'] as const
const VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'] as const

/** Splits a CRL file, which has one list per authority in the chain. Node.js reads only the first list of a string. */
const CRL_BOUNDARY = /(?<=-----END X509 CRL-----\s*)(?=-----BEGIN)/

export interface PostgresTls {
  readonly sslmode: (typeof MODES)[number]
  /** The file with trusted certificate authorities. Undefined selects those built into Node.js. */
  readonly sslrootcert: string | undefined
  readonly sslcert: string | undefined
  readonly sslkey: string | undefined
  readonly sslpassword: string | undefined
  /** The file with certificate revocation lists. */
  readonly sslcrl: string | undefined
  readonly minVersion: SecureVersion | undefined
  readonly maxVersion: SecureVersion | undefined
  readonly channelBinding: 'disable' | 'prefer' | 'require'
}

/** @throws INVALID_OPTION */
export const tlsSettingsOf = (parameters: UrlParameters): PostgresTls => {
  const rootCertFile = parameters.text('sslrootcert')
  const usesSystemRoots = rootCertFile === 'system'
  const channelBinding = parameters.choice('channel_binding', ['disable', 'prefer', 'require']) ?? 'disable'
  const sslcert = parameters.text('sslcert')
  const explicitMode = parameters.choice('sslmode', MODES)
  const sslFlag = parameters.choice('ssl', ['true', '1', 'false', '0'])
  const isSslFlagOn = sslFlag === 'true' || sslFlag === '1'
  // Unlike psql, never fall back to plain text if another setting asks for TLS.
  const isTlsRequired =
    isSslFlagOn || channelBinding === 'require' || parameters.choice('requiressl', ['0', '1']) === '1'
  const isTlsWanted = isTlsRequired || rootCertFile !== undefined || sslcert !== undefined
  const defaultMode = usesSystemRoots
    ? 'verify-full'
    : isTlsWanted
      ? 'require'
      : sslFlag === undefined
        ? 'prefer'
        : 'disable'
  const sslmode = explicitMode ?? defaultMode
  if (isSslFlagOn && ['disable', 'allow', 'prefer'].includes(sslmode))
    throw locationError(`ssl=${sslFlag} asks for TLS, but sslmode or PGSSLMODE is ${sslmode}. Set sslmode=require`)
  // Anyone can get a certificate from a public authority, so only the host name in it proves anything.
  if (usesSystemRoots && sslmode !== 'verify-full') throw locationError('sslrootcert=system needs sslmode=verify-full')
  if (sslmode === 'verify-ca' && rootCertFile === undefined)
    throw locationError(
      'sslmode=verify-ca needs sslrootcert, a file with your authority. For a public one, use verify-full',
    )
  // These calls only validate: the driver cannot provide what the other values demand.
  parameters.choice('gssencmode', ['disable', 'prefer'])
  parameters.choice('sslcertmode', sslcert === undefined ? ['allow', 'disable'] : ['allow'])
  return {
    ...{ sslmode, sslrootcert: usesSystemRoots ? undefined : rootCertFile, channelBinding },
    ...{ sslcert, sslkey: parameters.text('sslkey'), sslpassword: parameters.text('sslpassword') },
    sslcrl: parameters.text('sslcrl'),
    minVersion: parameters.choice('ssl_min_protocol_version', VERSIONS),
    maxVersion: parameters.choice('ssl_max_protocol_version', VERSIONS),
  }
}

/** Returns the transports to try in order, where false means plain text. Rereads the certificate files each time. */
export const transportsOf = (settings: PostgresTls, host: string): (ConnectionOptions | false)[] => {
  const { sslmode, sslrootcert, sslcert, sslkey, sslpassword, sslcrl, minVersion, maxVersion } = settings
  if (sslmode === 'disable' || host.startsWith('/')) return [false]
  const tlsOptions: ConnectionOptions = {
    // Drivers before 8.23.1 omit an IP address, and Deno then checks the certificate against "localhost".
    host,
    ...(sslrootcert !== undefined && { ca: readText(sslrootcert, 'sslrootcert') }),
    ...(sslcert !== undefined && { cert: readText(sslcert, 'sslcert') }),
    ...(sslkey !== undefined && { key: readText(sslkey, 'sslkey') }),
    ...(sslpassword !== undefined && { passphrase: sslpassword }),
    ...(sslcrl !== undefined && { crl: readText(sslcrl, 'sslcrl').split(CRL_BOUNDARY) }),
    ...(minVersion !== undefined && { minVersion }),
    ...(maxVersion !== undefined && { maxVersion }),
    ...(sslmode !== 'verify-full' && {
      rejectUnauthorized: sslrootcert !== undefined && sslmode !== 'no-verify',
      checkServerIdentity: () => undefined,
    }),
  }
  return sslmode === 'allow' ? [false, tlsOptions] : sslmode === 'prefer' ? [tlsOptions, false] : [tlsOptions]
}
