/**
 * Notices *foreign logins*: live sessions whose subject (user) was stored under another `subjectKey`, so that no logout
 * finds them. They follow a restore or a restart with the wrong key. The
 * encrypted subject of each login proves its key, so this also works for data that has no fingerprint.
 *
 * With another key, a logout finds nothing, and would report success. A fingerprint in a backup's header would not be
 * enough, because a restore does not know the key with which the app will start.
 */
import { encryptedSubjectIn, isVisible, type SessionKey, type SessionRecord, warnOnce } from '@sojourn/core/internal'
import type { Commit } from '@sojourn/store'
import type { ReplicaContext } from '../context.js'
import type { SubjectKeys } from './subject-keys.js'

/** Just after a change of the key, every login is foreign. After a change back, only the latest are. */
const SESSIONS_SAMPLED_AT_START = 8
const SESSIONS_SAMPLED_AT_LOGOUT = 256
const SCANNED_LOGINS_PER_SAMPLE = 32

export const FOREIGN_LOGINS_TEXT =
  'live sessions were stored under another subjectKey, so sessionsOf and endSubject miss them. Set subjectKey to the previous key, ' +
  'which is the previous secret if it was not set. If that key is lost, log everybody out with `sojourn end --all`'

export class ForeignLogins {
  readonly #context: ReplicaContext
  readonly #keys: SubjectKeys | undefined
  /** The session of the last foreign login that was found. */
  #found: SessionKey | undefined
  #hasSampledAtLogout = false
  #scannedLogins = 0

  constructor(context: ReplicaContext, keys: SubjectKeys | undefined) {
    this.#context = context
    this.#keys = keys
  }

  /** Warns if the key has just changed. */
  start(): Promise<void> {
    return this.#search(SESSIONS_SAMPLED_AT_START, 0)
  }

  /** Returns true if a logout may miss a login. After the first logout, it reads only while it knows such a login. */
  async areLive(): Promise<boolean> {
    if (this.#found !== undefined || !this.#hasSampledAtLogout)
      await this.#search(SESSIONS_SAMPLED_AT_LOGOUT, SESSIONS_SAMPLED_AT_LOGOUT)
    this.#hasSampledAtLogout = true
    return this.#found !== undefined
  }

  /** Checks the last foreign login again, and otherwise a sample of the stored logins and of the latest sessions. */
  async #search(sampleSize: number, latestCount: number): Promise<void> {
    if (this.#keys === undefined) return
    const previous = this.#found
    const { store } = this.#context
    const { index: sessions } = store
    const latest = sessions.latestLive(Number.POSITIVE_INFINITY, latestCount).map(({ key }) => key)
    const keys = [...new Set([...(previous ? [previous] : []), ...sessions.keysWithSubject(sampleSize), ...latest])]
    for (const [index, key] of keys.entries()) {
      store.readAhead(keys, index)
      const reading = await store.read(key, 'scan')
      if (reading.state === 'held' && this.#check(key, reading.record)) return
    }
    if (this.#found === previous) this.#found = undefined
  }

  /** Checks the logins that arrive from peers. Of a scan's many, it checks a sample, as it does of the stored ones. */
  onCommitted(commits: readonly Commit[]): void {
    for (const { key, entry, event, source, isCatchUp } of commits) {
      const isLogin = source !== 'local' && entry && (event?.name === 'created' || event?.name === 'elevated')
      if (isLogin && (!isCatchUp || this.#scannedLogins++ % SCANNED_LOGINS_PER_SAMPLE === 0))
        this.#check(key, entry.record)
    }
  }

  #check(key: SessionKey, record: SessionRecord): boolean {
    const details = isVisible(record, this.#context.clock.now()) && record.identity?.authentication?.details
    const encrypted = details && encryptedSubjectIn(details)
    if (!encrypted || encrypted.length === 0 || !this.#keys || this.#keys.decrypt(encrypted) !== undefined) return false
    this.#found = key
    warnOnce('SOJOURN_SUBJECT_KEY_CHANGED', FOREIGN_LOGINS_TEXT)
    return true
  }
}
