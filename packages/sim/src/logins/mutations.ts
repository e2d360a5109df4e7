/**
 * Seeded bugs in logins, secrets and cutoffs (`endSubject`). Each is a deliberate edit of the compiled code, which the
 * simulated runs of this folder must detect (see bugs/mutations.ts).
 */
import { mutation, type SeededBug } from '../bugs/mutations.js'

const loginBug = (...args: Parameters<typeof mutation>): SeededBug => ({ ...mutation(...args), worlds: 'logins' })

const logoutBug = (...args: Parameters<typeof mutation>): SeededBug => ({ ...mutation(...args), worlds: 'logouts' })

export const LOGIN_MUTATIONS: readonly SeededBug[] = [
  loginBug(
    'open-after-the-grace',
    'a replaced secret opens the session after its grace period',
    'core/dist/logins/credentials.js',
    "until === 0 || now < until ? 'open' : 'reused'",
    "'open'",
    20,
  ),
  loginBug(
    'join-secrets-by-who-has-not-heard',
    'a secret counts as replaced only if both copies say so',
    'core/dist/logins/credentials.js',
    '(a === 0 ? b : b === 0 ? a : Math.min(a, b))',
    '(a === 0 || b === 0 ? 0 : Math.max(a, b))',
    40,
  ),
  loginBug(
    'keep-secrets-of-before-the-login',
    'the secrets from before a login stay valid after it',
    'core/dist/logins/identity.js',
    'return order > 0 ? a : b;',
    'return { authentication: (order > 0 ? a : b).authentication, credentials: joinCredentials(a?.credentials, b?.credentials) };',
    60,
  ),
  loginBug(
    'cut-off-who-logs-in-later',
    'a cutoff also ends later logins of its subject',
    'core/dist/logins/cutoff.js',
    'compareStamps(authentication.stamp, stamp) <= 0',
    'true',
    20,
  ),
  loginBug(
    'forget-the-exceptions',
    'a cutoff also ends the sessions that it should leave alone',
    'core/dist/logins/cutoff.js',
    '!except.some((each) => each.key === key)',
    'true',
    40,
  ),
  loginBug(
    'cut-off-what-is-here-only',
    'a cutoff ends only the sessions that its region has, and is forgotten',
    'replica/dist/subjects/subjects.js',
    'const cutoff = cutoffThatEnds(this.#cutoffs.get(authentication.subject), key, record);',
    'const cutoff = undefined;',
    60,
  ),
  loginBug(
    'list-nobody',
    'the index does not know the subjects of its sessions',
    'store/dist/index/session-index.js',
    'this.#subjects.set(slot, change.subject);',
    ';',
    20,
  ),
  loginBug(
    'count-in-any-order',
    'the order of arrival decides which of too many sessions of a subject end',
    'replica/dist/subjects/subjects.js',
    'return liveSessions.sort(byLogin);',
    'return liveSessions;',
    40,
  ),
  logoutBug(
    'link-with-any-subject-key',
    'regions with different keys for subjects link',
    'replica/dist/peering/handshake.js',
    'subjectKeyFingerprint === peerFingerprint',
    'true',
    60,
  ),
  logoutBug(
    'keep-the-stored-subject',
    'a session stays under the user that it was stored with, or under none',
    'middleware/dist/saving/subject.js',
    'stored === undefined || options.subject === undefined',
    'true',
    60,
  ),
  logoutBug(
    'step-up-without-the-sid',
    'a new session after a step-up lacks the `sid` of the previous one',
    'middleware/dist/saving/subject.js',
    'earlier.sid ?? storedSidOf(previous)',
    'undefined',
    60,
  ),
  logoutBug(
    'log-in-after-the-logout',
    'a login ignores the time of its ID token',
    'middleware/dist/saving/subject.js',
    'acr, amr, time }',
    'acr, amr }',
    60,
  ),
  logoutBug(
    'unknown-sid-ends-all',
    "a logout with an unknown `sid` ends the user's other provider sessions",
    'replica/dist/subjects/subject-calls.js',
    '[hash, spared]',
    '[hash, except]',
    60,
  ),
]
