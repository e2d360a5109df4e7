/** The pre-shared TLS keys of links and of the calls between a region's processes, which follow from the secret. */
import { refuseOption } from '@sojourn/core/internal'
import { checkRuntime, deriveKey, dialingOptions, listeningOptions, offeringOptions } from './pre-shared-keys.js'

export interface LinkSecrets {
  readonly secret?: string | undefined
  readonly acceptedSecret?: string | undefined
}

/** A recorded handshake lets anybody test guesses of the secret. */
const MIN_SECRET_CHARS = 32
const SALT = 'sojourn tls'

const ERRORS = {
  otherKey: ['LINK_SECRET', 'the other side derives its TLS key from another secret. Give all regions the same'],
  plainDialer: [
    'LINK_TLS',
    'the other side has dialed without TLS, which tls.fromSecret refuses. Use wss:// in its peers',
  ],
  plainListener: [
    'LINK_TLS',
    'the other side does not use TLS. Upgrade it, and remove `tls: false` there. Through a proxy that needs plain HTTP, set `tls: false` here',
  ],
  noKey: [
    'LINK_TLS',
    'the other side uses TLS with certificates. Dial it with wss:// and without tls.fromSecret, or remove them. For TLS from the secret, a proxy in between must pass TCP through',
  ],
} as const

/**
 * Checks the secrets of a region that has set `fromSecret`. The default takes shorter ones, too, because a link without
 * TLS lets anybody test guesses just as well.
 * @throws INVALID_OPTION
 */
export const checkSecrets = ({ secret = '', acceptedSecret = secret }: LinkSecrets, option: string): void => {
  checkRuntime(option)
  for (const [name, { length }] of Object.entries({ secret, acceptedSecret }))
    if (length < MIN_SECRET_CHARS)
      refuseOption(
        option,
        `needs a secret of at least ${MIN_SECRET_CHARS} characters, but ${name} has ${length}. Make one with \`openssl rand -base64 32\`. To replace one, first follow "Rotate the secret" in docs/operations/security.md`,
      )
}

/** Returns the TLS options of both sides. The dialer uses `secret`, and the listener also takes `acceptedSecret`. */
export const secretKeysOf = (secret: string, acceptedSecret = secret) => {
  const own = deriveKey(secret, SALT)
  const accepted = deriveKey(acceptedSecret, SALT)
  return {
    listening: listeningOptions((identity) => (identity === accepted.identity ? accepted : own).psk, ERRORS),
    dialing: dialingOptions(own, ERRORS),
    // Here, a certificate is no mismatch, and its own error says more.
    offering: offeringOptions(own, { otherKey: ERRORS.otherKey }),
  }
}
