/**
 * The *end of an id* is a logout with a secret that its region did not know, while it could not ask every other region.
 * It ends the session wherever that secret is valid.
 *
 * It is stored as a {@link Cutoff}, so that it is replicated and purged like one. Its scope is the hash of
 * the secret. Its one exception names the session, and the latest login that the region knew.
 * Earlier logins are spared, so that an id which that login has retired ends nothing.
 */
import { hash } from 'node:crypto'
import { compareTimestamps } from './clocks.js'
import type { Cutoff, CutoffEntry } from './cutoff.js'
import { type Identity, matchSecret } from './identity.js'
import { KEY_BYTES, type SecretHash, type SessionKey } from './session-id.js'

/** The key of the record with the end of an id. No session or other cutoff can have it. */
export const idEndKey = (session: SessionKey, secret: SecretHash): SessionKey =>
  hash('sha256', `sojourn end of ${secret} in ${session}`, 'hex').slice(0, 2 * KEY_BYTES)

/** Returns the session whose id the record under `recordKey` ends. Undefined for the cutoff of a subject. */
export const sessionOfIdEnd = (recordKey: SessionKey, { subject: secret, entries }: Cutoff): SessionKey | undefined => {
  const session = entries[0]?.except[0]?.key
  return session !== undefined && recordKey === idEndKey(session, secret) ? session : undefined
}

/** Returns the entry that ends a session, because the secret opened it at the time of the logout. */
export const idEndThatEnds = (
  { subject: secret, entries }: Cutoff,
  { authentication, credentials }: Identity,
): CutoffEntry | undefined =>
  entries.find(({ timestamp, except }) => {
    const knownLogin = except[0]?.since
    const isSpared =
      knownLogin && (authentication === undefined || compareTimestamps(authentication.timestamp, knownLogin) < 0)
    return !isSpared && matchSecret(credentials, secret, timestamp.time) === 'open'
  })
