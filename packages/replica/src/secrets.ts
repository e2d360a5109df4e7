/** Derives the keys for cookies from a region's secret, and warns about a weak secret. */
import { hkdfSync } from 'node:crypto'
import { reportUnsafe } from '@sojourn/core/internal'
import type { ReplicaOptions } from './options.js'

type LinkOptions = Pick<ReplicaOptions, 'secret' | 'acceptedSecret'>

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
export const reportWeakSecret = ({ secret }: LinkOptions): void => {
  if (secret !== undefined && secret.length < STRONG_SECRET_CHARS)
    reportUnsafe(
      `The secret has fewer than ${STRONG_SECRET_CHARS} characters, so it may be guessed. Make one with \`openssl rand -base64 32\`, and follow "Rotate the secret" in docs/operations/security.md`,
    )
}
