/** Derives the keys for cookies from a region's secret, and warns about a weak secret. */
import { hkdfSync } from 'node:crypto'
import { reportUnsafe, warnOnce } from '@sojourn/core/internal'
import type { ReplicaOptions } from './options.js'

type LinkOptions = Pick<ReplicaOptions, 'secret' | 'acceptedSecret' | 'subjectKey'>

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
 * @internal Adds a weak secret to the security warning that is printed in production.
 * @example reportWeakSecret({ secret })
 */
export const reportWeakSecret = (options: LinkOptions): void => {
  const { secret } = options
  warnOfWhiteSpace(options)
  if (secret !== undefined && secret.length < STRONG_SECRET_CHARS)
    reportUnsafe(
      `The secret has fewer than ${STRONG_SECRET_CHARS} characters, so it may be guessed. Make one with \`openssl rand -base64 32\`, and follow "Rotating a secret" in docs/reference/security.md`,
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
