/** The TLS options of links, and their consistency checks. Servers use the same options for each of their listeners. */
import { FLAG_RULE, type InputOf, type OptionFault, option, optional, quoted, textRule } from '@sojourn/core/internal'
import { hostOfRegion, isRegionHost, REGION_HOSTS } from '@sojourn/wire'

export const FILE_RULE = textRule('the path of a file that this process can read')

/** The TLS options of any listener. */
export const TLS_OPTIONS = {
  certFile: optional(FILE_RULE, 'PEM certificate chain. With it, the listener accepts TLS only'),
  keyFile: optional(FILE_RULE, 'PEM private key of the certificate'),
  caFile: optional(
    FILE_RULE,
    'PEM certificates of the authorities that sign the certificates of the other side',
    'those of Node.js',
  ),
  requireClientCertificate: option(
    FLAG_RULE,
    false,
    'Mutual TLS: the other side must present a certificate signed by an authority in `caFile`',
  ),
}

export const LINK_TLS_OPTIONS = {
  fromSecret: optional(
    FLAG_RULE,
    'TLS without certificates, with a key from `secret`. `true` also refuses plain connections and proxies that end TLS, and needs a secret of 32 characters. `false` turns it off',
    'to every other machine',
  ),
  ...TLS_OPTIONS,
  bindRegion: optional(
    textRule(REGION_HOSTS, isRegionHost),
    'Each region must present a certificate with this subject alternative name, such as `{region}.sessions.example.net`. Needs `requireClientCertificate`',
    'not checked',
  ),
}

const CERTIFICATE_OPTIONS = ['certFile', 'keyFile', 'caFile', 'requireClientCertificate', 'bindRegion'] as const

type TlsInput = InputOf<typeof TLS_OPTIONS>

/**
 * Returns the inconsistencies between TLS options.
 * @param path the name of the option group, such as `links.tls`
 */
export const tlsFaults = (tls: TlsInput, path: string): OptionFault[] => {
  const faults: OptionFault[] = []
  if ((tls.certFile === undefined) !== (tls.keyFile === undefined))
    faults.push({
      option: path,
      what: `has ${tls.certFile ? 'certFile' : 'keyFile'} only; give certFile and keyFile, or neither`,
    })
  if (tls.requireClientCertificate && (tls.certFile === undefined || tls.caFile === undefined))
    faults.push({
      option: `${path}.requireClientCertificate`,
      what: 'is true; give certFile, keyFile and caFile, too',
    })
  return faults
}

/** Like {@link tlsFaults}, for links, which may use the secret, or certificates with the region's name. */
export const linkTlsFaults = (
  tls: InputOf<typeof LINK_TLS_OPTIONS>,
  path: string,
  regions: readonly string[],
): OptionFault[] => {
  const { fromSecret, bindRegion, requireClientCertificate } = tls
  if (fromSecret)
    return CERTIFICATE_OPTIONS.filter((name) => tls[name]).map((name) => ({
      option: `${path}.${name}`,
      what: 'is set, but fromSecret uses no certificates; remove one of the two',
    }))
  const faults = tlsFaults(tls, path)
  if (bindRegion === undefined) return faults
  const refuse = (what: string) => faults.push({ option: `${path}.bindRegion`, what })
  for (const region of regions)
    if (hostOfRegion(bindRegion, region) === undefined)
      refuse(
        `gives no valid host name for the region ${quoted(region)}; give regions names of lower-case letters, digits and hyphens`,
      )
  if (!requireClientCertificate)
    refuse('is set; set requireClientCertificate, too, because a peer is known by its certificate')
  return faults
}
