/**
 * Converts login details between the form in calls and the form in records. A record has the *subject* (the user) only
 * as a keyed hash and in encrypted form, and an HLC timestamp that orders the login against logouts. A *cutoff* ends
 * all earlier logins in its *scope*: a subject, or a session at an identity provider.
 */
import type {
  Authentication,
  CreateOptions,
  Cutoff,
  LiveRecord,
  LoginInfo,
  MaybePromise,
  NewIdentity,
  ProviderLink,
  ProviderSession,
  SecretHash,
  SubjectHash,
  SubjectSession,
  Timestamp,
} from '@sojourn/core/internal'
import {
  Cache,
  checkOption,
  compareTimestamps,
  decodeDetails,
  encodeDetails,
  expiresAt,
  firstHandleOf,
  isFarAhead,
  KEY_SUBJECT,
  MAX_AMR,
  nextTimestamp,
  providerLinkOf,
  providerSessionOf,
  refuseOption,
  SojournError,
  SUBJECT_RULE,
  sessionKey,
  subjectText,
  withTruncatedLabels,
} from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'
import { SubjectKeys } from './subject-keys.js'
import type { SubjectEntry, Subjects } from './subjects.js'

/** The options of a login. Only a session that is imported from another store has `loggedInAt`. */
type Login = Pick<CreateOptions, 'subject' | 'device' | 'auth' | 'loggedInAt'>

/** A time in 1973, in milliseconds. No login is that old, so a lower value must be in seconds. */
const MIN_PLAUSIBLE_TIME_MS = 1e11

/** The error for a time in seconds, such as the unconverted `auth_time` of an ID token. */
const timeInSecondsError = (time: number): SojournError =>
  new SojournError('INVALID_OPTION', `auth.time is in milliseconds; ${time} looks like seconds: multiply by 1000`, {
    option: 'auth.time',
  })

const timeOf = ({ time }: Timestamp): number => time

const timestampsOf = (cutoffs: readonly Cutoff[]): Timestamp[] =>
  cutoffs.flatMap(({ entries }) => entries.map(({ timestamp }) => timestamp))

/** True for a step-up whose ID token lacks the `sid`. The provider's session is then still the same. */
const keepsSid = (
  current: LiveRecord | undefined,
  subject: SubjectHash | undefined,
  { auth }: Login,
): current is LiveRecord =>
  current !== undefined &&
  auth !== undefined &&
  auth.sid === undefined &&
  current.identity?.authentication?.subject === subject

interface LoginsContext extends ReplicaContext {
  readonly subjects: Subjects
}

export class Logins {
  /** Undefined without a configured key. */
  readonly keys: SubjectKeys | undefined
  readonly #context: LoginsContext
  /** The timestamp of the last login in this region. */
  #lastTimestamp: Timestamp | undefined
  /** Subjects by their hashes. Decrypting one takes longer than reading its record. */
  readonly #subjects: Cache<string>

  constructor(context: LoginsContext) {
    const { subjectKey, ports, limits } = context.settings
    this.#subjects = new Cache({ maxEntries: limits.maxCacheEntries, maxBytes: Infinity }, ports.clock)
    this.#context = context
    this.keys = subjectKey === undefined ? undefined : new SubjectKeys(subjectKey, ports.random)
  }

  get #requiredKeys(): SubjectKeys {
    const why =
      'the replica has no key for subjects, because `secret` is undefined. Set it, or `subjectKey`, the same in all regions'
    return this.keys ?? refuseOption('subject', why)
  }

  /** Hashes a subject. One that stands for a Redis or Memcached key needs no subject key. @throws INVALID_OPTION */
  hashOf(user: string | number): SubjectHash {
    const subject = subjectText(user)
    checkOption(subject, 'subject', SUBJECT_RULE)
    return subject.startsWith(KEY_SUBJECT) ? sessionKey(subject) : this.#requiredKeys.hashOf(subject)
  }

  /** Returns the scopes of a login: the hashes of its subject and of its provider session. @throws INVALID_OPTION */
  cutoffScopesOf({ subject, auth }: Login): readonly SubjectHash[] {
    if (subject === undefined) return []
    return auth?.sid ? [this.hashOf(subject), this.hashProviderSession(auth.sid)] : [this.hashOf(subject)]
  }

  /** Hashes the `sid` of an identity provider. @throws INVALID_OPTION without a configured key */
  hashProviderSession(sid: string): ProviderSession {
    return this.#requiredKeys.hashProviderSession(sid)
  }

  /** Reads the cutoffs that a login must be compared with. @param scopes from {@link cutoffScopesOf} */
  readCutoffs(
    [subject, providerSession]: readonly SubjectHash[],
    login: Login,
    current?: LiveRecord,
  ): MaybePromise<readonly Cutoff[]> {
    if (subject === undefined) return []
    const { cutoffs } = this.#context.subjects
    return cutoffs.ofLogin(subject, keepsSid(current, subject, login) ? providerSessionOf(current) : providerSession)
  }

  /**
   * Creates the new identity of a session: the hash of its secret, if its id has one, and the details of its login.
   * @param known from {@link readCutoffs}
   * @param current the session to which the user logs in
   * @throws INVALID_OPTION
   */
  createIdentity(
    secret: SecretHash | undefined,
    login: Login,
    known: readonly Cutoff[],
    now: number,
    current?: LiveRecord,
  ): NewIdentity {
    const { region, maxClockSkewMs } = this.#context.settings
    const { subject, device, auth, loggedInAt } = withTruncatedLabels(login)
    // An imported session keeps `loggedInAt` even without a subject, for the day on which it is bound to its user.
    if (subject === undefined && device === undefined && auth === undefined && loggedInAt === undefined)
      return { secret, authentication: undefined }
    // The identity provider's clock may be a little ahead of ours.
    if (auth?.time !== undefined && auth.time > now + maxClockSkewMs)
      refuseOption('auth.time', `is ${auth.time}, and now is ${now}. Give the time at which the user was authenticated`)
    if (auth?.time !== undefined && auth.time < MIN_PLAUSIBLE_TIME_MS && now >= MIN_PLAUSIBLE_TIME_MS)
      throw timeInSecondsError(auth.time)
    const amr = auth?.amr ?? []
    if (amr.length > MAX_AMR) refuseOption('auth.amr', `has ${amr.length} methods. Give at most ${MAX_AMR}`)
    const hash = subject === undefined ? undefined : this.hashOf(subject)
    const previous = current?.identity?.authentication
    const providerLink = keepsSid(current, hash, login) ? providerLinkOf(current) : this.#providerLinkOf(login)
    const providerCutoffs = timestampsOf(known.filter((cutoff) => cutoff.subject !== hash))
    // The provider's logout may have arrived before this login. For a former login, the caller checks all cutoffs.
    if (
      loggedInAt === undefined &&
      providerCutoffs.some((timestamp) => timestamp.time >= (auth?.time ?? Infinity) && !isFarAhead({ timestamp }, now))
    )
      refuseOption(
        'auth.sid',
        'the provider has ended this session since `auth.time`. Send the user there to log in again',
      )
    const timestamp =
      loggedInAt === undefined
        ? this.#nextLoginTimestamp(previous, timestampsOf(known), now)
        : nextTimestamp(undefined, Math.min(loggedInAt, now), this.#context.store.actor)
    const givenTime = auth?.time ?? loggedInAt
    // A provider's logout ends all logins with an earlier time, even if the clock of its region is ahead of ours.
    const time = Math.max(
      Math.min(givenTime ?? now, now),
      ...(loggedInAt === undefined ? providerCutoffs : []).map(timeOf),
    )
    const encryptedSubject = this.#encryptSubject(subject)
    const details = encodeDetails({ encryptedSubject, device, time, acr: auth?.acr, amr, region })
    return { secret, authentication: { timestamp, subject: hash, details }, providerLink }
  }

  /**
   * Creates the identity that gives a session's login other names. Its timestamp comes just after that of the stored
   * login, or is the session's creation, so every logout since then covers it, and every later login wins over it.
   * @throws INVALID_OPTION
   */
  reboundIdentity(current: LiveRecord, login: Login & { readonly subject: string | number }): NewIdentity {
    const previous = current.identity?.authentication
    const timestamp = nextTimestamp(
      previous?.timestamp,
      previous?.timestamp.time ?? current.limit.createdAt,
      this.#context.store.actor,
    )
    const { device, auth } = withTruncatedLabels(login)
    const stored = previous && decodeDetails(previous.details)
    const details = encodeDetails({
      encryptedSubject: this.#encryptSubject(login.subject),
      device: stored?.device ?? device,
      time: stored?.time ?? timestamp.time,
      acr: stored?.acr ?? auth?.acr,
      amr: stored?.amr.length ? stored.amr : (auth?.amr ?? []).slice(0, MAX_AMR),
      region: stored?.region ?? this.#context.settings.region,
    })
    const authentication = { timestamp, subject: this.hashOf(login.subject), details }
    return { secret: undefined, authentication, providerLink: this.#providerLinkOf(login) ?? providerLinkOf(current) }
  }

  #encryptSubject(user: Login['subject']): Uint8Array | undefined {
    const subject = subjectText(user)
    return subject === undefined || subject.startsWith(KEY_SUBJECT) ? undefined : this.#requiredKeys.encrypt(subject)
  }

  /** @throws INVALID_OPTION */
  #providerLinkOf({ subject, auth: { sid } = {} }: Login): ProviderLink | undefined {
    if (sid === undefined || sid === '') return undefined
    if (subject === undefined) refuseOption('auth.sid', 'nobody is logged in. Give the `subject`, too')
    return { session: this.hashProviderSession(sid), encryptedSid: this.#requiredKeys.encrypt(sid) }
  }

  /**
   * Creates a timestamp that is later than the session's last login, the latest cutoff in its scopes, and the last
   * login in this region. Otherwise, two logins in the same millisecond could have equal timestamps, and their order
   * would depend on their keys.
   */
  #nextLoginTimestamp(previous: Authentication | undefined, cutoffs: readonly Timestamp[], now: number): Timestamp {
    const { store, settings } = this.#context
    // Ignore logins from a wrong clock, because other regions refuse later timestamps.
    // A cutoff from one would end the login.
    const regionTimestamp =
      this.#lastTimestamp && this.#lastTimestamp.time <= now + settings.maxClockSkewMs ? this.#lastTimestamp : undefined
    const sessionTimestamp = previous && !isFarAhead(previous, now) ? previous.timestamp : undefined
    const candidates = [regionTimestamp, sessionTimestamp, ...cutoffs].filter((timestamp) => timestamp !== undefined)
    this.#lastTimestamp = nextTimestamp(candidates.sort(compareTimestamps).at(-1), now, store.actor)
    return this.#lastTimestamp
  }

  /** Decodes and decrypts the details of a login. */
  loginOf(record: LiveRecord): LoginInfo {
    const { subject, device, auth } = this.decodeLogin(record.identity!.authentication!)
    const encryptedSid = record.others && providerLinkOf(record)?.encryptedSid
    const sid = encryptedSid && this.keys?.decrypt(encryptedSid)
    return { subject, device, auth, sid, firstHandle: firstHandleOf(record) }
  }

  /** Like {@link loginOf}, without the `sid`, which operators and other devices must not see. */
  decodeLogin({ subject: hash, details }: Authentication): LoginInfo {
    const { encryptedSubject, device, time, acr, amr } = decodeDetails(details)
    return {
      subject: hash && encryptedSubject && this.#decryptSubject(hash, encryptedSubject),
      device,
      // Frozen, because all readers of the record share this object.
      auth: Object.freeze({
        time,
        ...(acr !== undefined && { acr }),
        ...(amr.length > 0 && { amr: Object.freeze(amr) }),
      }),
    }
  }

  #decryptSubject(hash: SubjectHash, encrypted: Uint8Array): string | undefined {
    const cached = this.#subjects.get(hash)
    if (cached !== undefined) return cached
    const subject = this.keys?.decrypt(encrypted)
    if (subject !== undefined) this.#subjects.set(hash, subject)
    return subject
  }

  /** Returns the member `subject` for an event about a login, or nothing if it has no user that this region can read. */
  subjectOfEvent(login: Authentication | undefined): { readonly subject: string } | undefined {
    const subject = login?.subject === undefined ? undefined : this.decodeLogin(login).subject
    return subject === undefined ? undefined : { subject }
  }

  /** Converts a session to the form that `sessionsOf` returns. */
  toSubjectSession(session: SubjectEntry): SubjectSession {
    const { key: handle, idle, limit, authentication, firstHandle } = session
    const { device, auth } = this.decodeLogin(authentication)
    return {
      handle,
      ...(device !== undefined && { device }),
      createdAt: limit.createdAt,
      lastUsedAt: idle.timestamp.time,
      expiresAt: expiresAt(session),
      ...(auth && { auth }),
      loggedInAt: authentication.timestamp.time,
      region: decodeDetails(authentication.details).region,
      ...(firstHandle !== undefined && { firstHandle }),
    }
  }
}
