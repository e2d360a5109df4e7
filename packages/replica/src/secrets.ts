/** Derives the keys for cookies from a region's secret, and warns about a weak secret or unencrypted links. */
import { hkdfSync } from 'node:crypto'
import { isThisMachine, isUnencryptedRemote, reportUnsafe, warnOnce } from '@sojourn/core/internal'
import type { ReplicaOptions } from './options.js'

type LinkOptions = Pick<
  ReplicaOptions,
  'secret' | 'acceptedSecret' | 'subjectKey' | 'listen' | 'peers' | 'tls' | 'ports'
>

const STRONG_SECRET_CHARS = 32

/**
 * @internal Derives a key from `secret`, and a second one from `acceptedSecret`. Undefined without a secret.
 * @example sessionCookie({ keys: cookieKeysOf({ secret }) })
 */
export const cookieKeysOf = ({ secret, acceptedSecret }: LinkOptions): Uint8Array[] | undefined => {
  if (secret === undefined) return undefined
  const secrets = acceptedSecret === undefined ? [secret] : [secret, acceptedSecret]
  return secrets.map((keyMaterial) => new Uint8Array(hkdfSync('sha256', keyMaterial, 'sojourn cookies', 'sign', 32)))
}

/**
 * @internal True if the option `tls` encrypts the connections that a region accepts.
 * @example listensWithTls({ caFile: 'ca.crt' }) // false
 */
export const listensWithTls = (tls: ReplicaOptions['tls']): boolean => Boolean(tls?.fromSecret || tls?.certFile)

/**
 * @internal Adds a weak secret or unencrypted links to the security warning that is printed in production.
 * @example reportUnsafeLinks({ secret, peers: { us: 'ws://us.example.net:7101' } })
 */
export const reportUnsafeLinks = (options: LinkOptions): void => {
  const { secret, listen, peers = {}, tls, ports } = options
  warnOfWhiteSpace(options)
  if (secret !== undefined && secret.length < STRONG_SECRET_CHARS)
    reportUnsafe(
      `The secret has fewer than ${STRONG_SECRET_CHARS} characters, so it may be guessed. Make one with \`openssl rand -base64 32\`, and follow "Rotating a secret" in docs/reference/security.md`,
    )
  // Another transport may encrypt by itself.
  if (ports?.transport) return
  const urls = Object.values(peers).flatMap((url) => url || [])
  // Peers with wss:// addresses mean that a proxy ends TLS in front of a plain listener. If a peer dials it without TLS
  // nonetheless, that peer warns.
  const usesTls = listensWithTls(tls) || urls.some((url) => new URL(url).protocol === 'wss:')
  const listensUnencrypted = !usesTls && listen?.host !== undefined && !isThisMachine(listen.host)
  if (listensUnencrypted || urls.some(isUnencryptedRemote))
    reportUnsafe(
      'Links to other machines are not encrypted, so the network can read all sessions. Set tls, and give peers wss:// addresses',
    )
}

/** Trimming a secret would change the keys of a region that has always had the white space, so it only warns. */
const warnOfWhiteSpace = (options: LinkOptions): void => {
  for (const name of ['secret', 'acceptedSecret', 'subjectKey'] as const)
    if (typeof options[name] === 'string' && options[name].trim() !== options[name])
      warnOnce(
        'SOJOURN_SECRET_WHITE_SPACE',
        `${name} has white space around it, such as the line break of a file. That counts as part of it, while servers and commands trim their files. ` +
          'In a new region, trim it. Otherwise, follow "Rotating a secret" in docs/reference/security.md',
      )
}
