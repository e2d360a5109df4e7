/** The TLS settings of a PostgreSQL location, with the meaning that they have for psql. */
import type { ConnectionOptions, SecureVersion } from 'node:tls'
import { readText } from '@sojourn/net'
import { refuse } from '../shared/address.js'
import type { Parameters } from './parameters.js'

/** `no-verify` is the driver's name for `require` without authorities. */
const MODES = ['disable', 'allow', 'prefer', 'require', 'no-verify', 'verify-ca', 'verify-full'] as const
const VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'] as const

/** A file has a list for each authority of the chain, and Node.js reads only the first one of a text. */
const NEXT_CRL = /(?<=-----END X509 CRL-----\s*)(?=-----BEGIN)/

export interface PostgresTls {
  readonly sslmode: (typeof MODES)[number]
  /** A file with trusted authorities. Undefined for those of Node.js. */
  readonly sslrootcert: string | undefined
  readonly sslcert: string | undefined
  readonly sslkey: string | undefined
  readonly sslpassword: string | undefined
  /** A file with revoked certificates. */
  readonly sslcrl: string | undefined
  readonly minVersion: SecureVersion | undefined
  readonly maxVersion: SecureVersion | undefined
  readonly channelBinding: 'disable' | 'prefer' | 'require'
}

/** @throws INVALID_OPTION */
export const tlsSettingsOf = (parameters: Parameters): PostgresTls => {
  const root = parameters.text('sslrootcert')
  const isSystem = root === 'system'
  const channelBinding = parameters.choice('channel_binding', ['disable', 'prefer', 'require']) ?? 'disable'
  const sslcert = parameters.text('sslcert')
  const given = parameters.choice('sslmode', MODES)
  const flag = parameters.choice('ssl', ['true', '1', 'false', '0'])
  const isFlagged = flag === 'true' || flag === '1'
  // Unlike psql, never fall back to plain text where another setting asks for TLS.
  const isRequired = isFlagged || channelBinding === 'require' || parameters.choice('requiressl', ['0', '1']) === '1'
  const isWanted = isRequired || root !== undefined || sslcert !== undefined
  const standard = isSystem ? 'verify-full' : isWanted ? 'require' : flag === undefined ? 'prefer' : 'disable'
  const sslmode = given ?? standard
  if (isFlagged && ['disable', 'allow', 'prefer'].includes(sslmode))
    throw refuse(`ssl=${flag} asks for TLS, but sslmode or PGSSLMODE is ${sslmode}. Set sslmode=require`)
  // Anybody can get a certificate of a public authority, so only its name proves anything.
  if (isSystem && sslmode !== 'verify-full') throw refuse('sslrootcert=system needs sslmode=verify-full')
  if (sslmode === 'verify-ca' && root === undefined)
    throw refuse('sslmode=verify-ca needs sslrootcert, a file with your authority. For a public one, use verify-full')
  // The driver can do nothing that the other values demand.
  parameters.choice('gssencmode', ['disable', 'prefer'])
  parameters.choice('sslcertmode', sslcert === undefined ? ['allow', 'disable'] : ['allow'])
  return {
    ...{ sslmode, sslrootcert: isSystem ? undefined : root, channelBinding },
    ...{ sslcert, sslkey: parameters.text('sslkey'), sslpassword: parameters.text('sslpassword') },
    sslcrl: parameters.text('sslcrl'),
    minVersion: parameters.choice('ssl_min_protocol_version', VERSIONS),
    maxVersion: parameters.choice('ssl_max_protocol_version', VERSIONS),
  }
}

/** The ways to connect, in the order in which they are tried; false is plain text. Reads the files anew. */
export const transportsOf = (settings: PostgresTls, host: string): (ConnectionOptions | false)[] => {
  const { sslmode, sslrootcert, sslcert, sslkey, sslpassword, sslcrl, minVersion, maxVersion } = settings
  if (sslmode === 'disable' || host.startsWith('/')) return [false]
  const secure: ConnectionOptions = {
    // Drivers before 8.23.1 omit an IP address, and Node.js 20 then checks the certificate against "localhost".
    host,
    ...(sslrootcert !== undefined && { ca: readText(sslrootcert, 'sslrootcert') }),
    ...(sslcert !== undefined && { cert: readText(sslcert, 'sslcert') }),
    ...(sslkey !== undefined && { key: readText(sslkey, 'sslkey') }),
    ...(sslpassword !== undefined && { passphrase: sslpassword }),
    ...(sslcrl !== undefined && { crl: readText(sslcrl, 'sslcrl').split(NEXT_CRL) }),
    ...(minVersion !== undefined && { minVersion }),
    ...(maxVersion !== undefined && { maxVersion }),
    ...(sslmode !== 'verify-full' && {
      rejectUnauthorized: sslrootcert !== undefined && sslmode !== 'no-verify',
      checkServerIdentity: () => undefined,
    }),
  }
  return sslmode === 'allow' ? [false, secure] : sslmode === 'prefer' ? [secure, false] : [secure]
}
