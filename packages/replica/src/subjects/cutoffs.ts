/**
 * Finds the *cutoff* that ends a session: a logout of its subject, of its session at an identity provider, or of one of
 * its ids.
 *
 * Cutoffs stay as long as the longest session, in every shard, so they are too many to keep in memory. They are read
 * like other records, by keys that follow from the session. The index shows which of these exist, and usually none does.
 *
 * Decisions cannot wait for a database, though. So the store calls {@link Cutoffs.load} before it returns a live record.
 * That leaves a *verdict*, which lasts while the record is in memory, and is checked again after each new cutoff.
 *
 * A cutoff cannot be forgotten once its sessions have ended, because more of them may still arrive from a peer.
 */
import {
  type Authentication,
  andThen,
  type Cutoff,
  type CutoffEntry,
  cutoffKey,
  cutoffThatEnds,
  decodeDetails,
  entryThatEnds,
  everyProviderSession,
  type Identity,
  idEndKey,
  idEndThatEnds,
  isThenable,
  type LiveRecord,
  type MaybePromise,
  type ProviderSession,
  providerSessionOf,
  rejectOnThrow,
  type SessionKey,
  type SubjectHash,
  sameIdentity,
  secretsIn,
} from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

interface Verdict {
  readonly key: SessionKey
  /** The login and the secrets that were checked. */
  identity: Identity
  /** All cutoffs through this sequence were checked. -1 before the first check. */
  checkedThrough: number
  end: CutoffEntry | undefined
}

export class Cutoffs {
  readonly #store: RecordStore
  readonly #onEnded: (key: SessionKey) => void
  /** By the login of a record, which its writes pass on. A visitor has none, and is checked again after each write. */
  readonly #verdicts = new WeakMap<Authentication | Identity, Verdict>()
  /** The sequence of the latest cutoff that was committed since the store was opened. */
  #latestSequence = 0

  /** @param onEnded called when a live record turns out to have been ended by a cutoff */
  constructor(store: RecordStore, onEnded: (key: SessionKey) => void) {
    this.#store = store
    this.#onEnded = onEnded
  }

  /** Called when the journal has a new or changed cutoff. */
  onCommitted(sequence: number): void {
    this.#latestSequence = sequence
  }

  /** Reads the cutoffs that apply to a login. @throws STORE_FAILED */
  ofLogin(subject: SubjectHash, providerSession: ProviderSession | undefined): MaybePromise<readonly Cutoff[]> {
    return this.#store.index.cutoffCount === 0 ? [] : this.#read(keysOfLogin(subject, providerSession))
  }

  /** Returns the entry that ends a session. The record must come from a read of the store, or have passed `load`. */
  endOf(key: SessionKey, record: LiveRecord): CutoffEntry | undefined {
    const verdict = this.#verdictOf(key, record)
    // A cutoff that has arrived since the read is nearly always cached. If not, the call counts as the earlier one.
    if (verdict && !this.#isSettled(verdict)) this.loadInBackground(key, record)
    return verdict?.end
  }

  /** True if {@link endOf} knows of all cutoffs. */
  isCurrent(key: SessionKey, record: LiveRecord): boolean {
    const verdict = this.#verdictOf(key, record)
    return verdict === undefined || this.#isSettled(verdict)
  }

  /** Brings the verdict on a session up to date. Returns a promise only if it must wait. @throws STORE_FAILED */
  load(key: SessionKey, record: LiveRecord): Promise<void> | undefined {
    const verdict = this.#verdictOf(key, record)
    if (verdict === undefined || this.#isSettled(verdict)) return undefined
    const { index, committed } = this.#store
    const { identity } = verdict
    const keys = cutoffKeysFor(key, record)
    const changedKeys = keys.filter((each) => (index.get(each)?.sequence ?? -1) > verdict.checkedThrough)
    return andThen(this.#read(changedKeys), (cutoffs): undefined => {
      if (sameIdentity(verdict.identity, identity)) verdict.checkedThrough = Math.max(verdict.checkedThrough, committed)
      verdict.end ??= endAmong(cutoffs, key, record)
      if (verdict.end) this.#onEnded(key)
    })
  }

  /** Like {@link load}, but ignores a failure, which the session's next read will meet again. */
  loadInBackground(key: SessionKey, record: LiveRecord): void {
    this.load(key, record)?.catch(() => {})
  }

  /** Returns undefined if no cutoff can end the session. */
  #verdictOf(key: SessionKey, record: LiveRecord): Verdict | undefined {
    const identity = this.#store.index.cutoffCount > 0 ? record.identity : undefined
    if (identity === undefined) return undefined
    const owner = identity.authentication ?? identity
    let verdict = this.#verdicts.get(owner)
    if (verdict?.key !== key) {
      verdict = { key, identity, checkedThrough: -1, end: undefined }
      this.#verdicts.set(owner, verdict)
    } else if (!sameIdentity(verdict.identity, identity)) verdict.checkedThrough = -1
    verdict.identity = identity
    return verdict
  }

  #isSettled({ end, checkedThrough }: Verdict): boolean {
    return end !== undefined || checkedThrough >= this.#latestSequence
  }

  #read(keys: readonly SessionKey[]): MaybePromise<readonly Cutoff[]> {
    const reads = keys.map((key) => rejectOnThrow(() => this.#store.readCutoff(key)))
    const cutoffs = reads.some((read) => isThenable(read)) ? Promise.all(reads) : (reads as (Cutoff | undefined)[])
    return andThen(cutoffs, (found) => found.filter((cutoff) => cutoff !== undefined))
  }
}

/** Returns the scopes of a provider's logouts: of one of its sessions, and of all sessions of the user. */
const providerScopesOf = (subject: SubjectHash, providerSession: ProviderSession | undefined): ProviderSession[] =>
  providerSession ? [providerSession, everyProviderSession(subject)] : [everyProviderSession(subject)]

const keysOfLogin = (subject: SubjectHash, providerSession: ProviderSession | undefined): SessionKey[] =>
  [subject, ...providerScopesOf(subject, providerSession)].map(cutoffKey)

/** Returns the keys of all cutoffs that could end a session. */
export const cutoffKeysFor = (key: SessionKey, record: LiveRecord): SessionKey[] => {
  const { authentication, credentials } = record.identity ?? {}
  const keys = credentials ? secretsIn(credentials).map((secret) => idEndKey(key, secret)) : []
  if (authentication?.subject !== undefined)
    keys.push(...keysOfLogin(authentication.subject, providerSessionOf(record)))
  return keys
}

/** Returns the first entry of a session's cutoffs that ends it. */
export const endAmong = (cutoffs: readonly Cutoff[], key: SessionKey, record: LiveRecord): CutoffEntry | undefined =>
  cutoffs.map((cutoff) => endBy(cutoff, key, record)).find(Boolean)

const endBy = (cutoff: Cutoff, key: SessionKey, record: LiveRecord): CutoffEntry | undefined => {
  const identity = record.identity!
  const login = identity.authentication
  if (cutoff.subject === login?.subject) return cutoffThatEnds(cutoff, key, record)
  const isOfProvider =
    login?.subject && providerScopesOf(login.subject, providerSessionOf(record)).includes(cutoff.subject)
  if (!isOfProvider) return idEndThatEnds(cutoff, identity)
  // A provider's logout also ends the logins that it had granted earlier, even if they were stored later.
  const grantTimestamp = {
    ...login.timestamp,
    time: decodeDetails(login.details).time,
    count: Number.POSITIVE_INFINITY,
  }
  return entryThatEnds(cutoff.entries, key, login) ?? entryThatEnds(cutoff.entries, key, { timestamp: grantTimestamp })
}
