/**
 * Converts login details between the form in calls and the form in records. A record has the *subject* (the user) only
 * as a keyed hash and in encrypted form, and a *stamp* that orders the login against logouts. A *cutoff* ends all
 * earlier logins in its *scope*: a subject, or a session at an identity provider.
 */
import type {
  ActorId,
  Authentication,
  LoginInfo,
  NewIdentity,
  ProviderSession,
  SecretHash,
  Stamp,
  SubjectHash,
  SubjectSession,
} from '@sojourn/core/internal'
import {
  checkOption,
  compareStamps,
  decodeDetails,
  encodeDetails,
  expiresAt,
  isFarAhead,
  KEY_SUBJECT,
  MAX_AMR,
  nextStamp,
  refuseOption,
  SojournError,
  SUBJECT_RULE,
  sessionKey,
  withTruncatedLabels,
} from '@sojourn/core/internal'
import type { ReplicaSettings } from '../options.js'
import { SubjectKeys } from './subject-keys.js'
import type { SubjectEntry, Subjects } from './subjects.js'

export interface Login {
  readonly subject?: string | undefined
  readonly device?: string | null | undefined
  readonly auth?:
    | {
        readonly time?: number | undefined
        readonly acr?: string | null | undefined
        readonly amr?: readonly string[] | undefined
        readonly sid?: string | undefined
      }
    | undefined
  /** The time of the original login, for a session that is imported from another store. */
  readonly loggedInAt?: number | undefined
}

/** A time in 1973, in milliseconds. No login is that old, so a lower value must be in seconds. */
const MIN_PLAUSIBLE_TIME_MS = 1e11

/** The error for a time in seconds, such as the unconverted `auth_time` of an ID token. */
const timeInSecondsError = (time: number): SojournError =>
  new SojournError('INVALID_OPTION', `auth.time is in milliseconds; ${time} looks like seconds: multiply by 1000`, {
    option: 'auth.time',
  })

export class Logins {
  readonly #region: string
  /** Undefined without a configured key. */
  readonly #subjectKeys: SubjectKeys | undefined
  readonly #subjects: Subjects
  readonly #actor: ActorId
  readonly #maxClockSkewMs: number
  /** The stamp of the last login in this region. */
  #lastStamp: Stamp | undefined
  readonly #decodedLogins = new WeakMap<Uint8Array, LoginInfo>()

  /** @param actor the actor for the stamps of logins */
  constructor(
    {
      region,
      subjectKey,
      maxClockSkewMs,
      ports,
    }: Pick<ReplicaSettings, 'region' | 'subjectKey' | 'maxClockSkewMs' | 'ports'>,
    actor: ActorId,
    subjects: Subjects,
  ) {
    this.#region = region
    this.#actor = actor
    this.#maxClockSkewMs = maxClockSkewMs
    this.#subjectKeys = subjectKey === undefined ? undefined : new SubjectKeys(subjectKey, ports.random)
    this.#subjects = subjects
  }

  get #requiredKeys(): SubjectKeys {
    const why = 'the replica has no key for subjects. Set `subjectKey`, or `secret`, the same in all regions'
    return this.#subjectKeys ?? refuseOption('subject', why)
  }

  /** Hashes a subject. One that stands for a Redis or Memcached key needs no subject key. @throws INVALID_OPTION */
  hashOf(subject: string): SubjectHash {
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

  /**
   * Creates the new identity of a session: the hash of its secret, if its id has one, and the details of its login.
   * @param lastLoginStamp the stamp of the session's last login
   * @throws INVALID_OPTION
   */
  createIdentity(secret: SecretHash | undefined, login: Login, now: number, lastLoginStamp?: Stamp): NewIdentity {
    const { subject, device, auth, loggedInAt } = withTruncatedLabels(login)
    if (subject === undefined && device === undefined && auth === undefined)
      return { secret, authentication: undefined }
    // The identity provider's clock may be a little ahead of ours.
    if (auth?.time !== undefined && auth.time > now + this.#maxClockSkewMs)
      refuseOption('auth.time', `is ${auth.time}, and now is ${now}. Give the time at which the user was authenticated`)
    if (auth?.time !== undefined && auth.time < MIN_PLAUSIBLE_TIME_MS && now >= MIN_PLAUSIBLE_TIME_MS)
      throw timeInSecondsError(auth.time)
    const time = Math.min(auth?.time ?? loggedInAt ?? now, now)
    const amr = auth?.amr ?? []
    if (amr.length > MAX_AMR) refuseOption('auth.amr', `has ${amr.length} methods. Give at most ${MAX_AMR}`)
    const hash = subject === undefined ? undefined : this.hashOf(subject)
    const encryptedSubject =
      subject === undefined || subject.startsWith(KEY_SUBJECT) ? undefined : this.#requiredKeys.encrypt(subject)
    const details = encodeDetails({ encryptedSubject, device, time, acr: auth?.acr, amr, region: this.#region })
    const providerSession = this.#checkedProviderSession(login)
    const stamp =
      loggedInAt === undefined
        ? this.#nextLoginStamp([hash, providerSession], now, lastLoginStamp)
        : nextStamp(undefined, Math.min(loggedInAt, now), this.#actor)
    return { secret, authentication: { stamp, subject: hash, details }, providerSession }
  }

  /** Returns the hashed provider session of a login. @throws INVALID_OPTION if the provider has already ended it */
  #checkedProviderSession({ subject, auth: { sid, time } = {} }: Login): ProviderSession | undefined {
    if (sid === undefined || sid === '') return undefined
    if (subject === undefined) refuseOption('auth.sid', 'nobody is logged in. Give the `subject`, too')
    const session = this.hashProviderSession(sid)
    const logouts = this.#subjects.cutoffOf(session)?.entries ?? []
    // The provider's logout may have arrived before this login.
    if (time !== undefined && logouts.some(({ stamp }) => stamp.time >= time))
      refuseOption(
        'auth.sid',
        'the provider has ended this session since `auth.time`. Send the user there to log in again',
      )
    return session
  }

  /**
   * Creates a stamp that is later than the session's last login, the latest cutoff in its scopes, and the last login
   * in this region. Otherwise, two logins in the same millisecond could have equal stamps, and their order would depend
   * on their keys.
   */
  #nextLoginStamp(scopes: readonly (SubjectHash | undefined)[], now: number, lastLoginStamp: Stamp | undefined): Stamp {
    const cutoffs = scopes.flatMap((scope) =>
      scope === undefined ? [] : (this.#subjects.cutoffOf(scope)?.entries ?? []),
    )
    // Ignore stamps from a wrong clock: a stamp after them would be refused by other regions.
    const regionStamp =
      this.#lastStamp && this.#lastStamp.time <= now + this.#maxClockSkewMs ? this.#lastStamp : undefined
    const sessionStamps = [lastLoginStamp, ...cutoffs.map(({ stamp }) => stamp)].filter(
      (stamp) => stamp && !isFarAhead({ stamp }, now),
    )
    const candidates = [regionStamp, ...sessionStamps].filter((stamp) => stamp !== undefined)
    this.#lastStamp = nextStamp(candidates.sort(compareStamps).at(-1), now, this.#actor)
    return this.#lastStamp
  }

  /** Decodes and decrypts the details of a login. They rarely change, so they are cached as long as their record. */
  decodeLogin({ details }: Authentication): LoginInfo {
    const cached = this.#decodedLogins.get(details)
    if (cached) return cached
    const decoded = this.#decode(details)
    this.#decodedLogins.set(details, decoded)
    return decoded
  }

  /** Decrypts a subject. Returns undefined if it was encrypted with a different key. */
  decryptSubject(encrypted: Uint8Array): string | undefined {
    return this.#subjectKeys?.decrypt(encrypted)
  }

  #decode(details: Uint8Array): LoginInfo {
    const { encryptedSubject, device, time, acr, amr } = decodeDetails(details)
    return {
      subject: encryptedSubject && this.decryptSubject(encryptedSubject),
      device,
      // Frozen, because all readers of the record share this object.
      auth: Object.freeze({
        time,
        ...(acr !== undefined && { acr }),
        ...(amr.length > 0 && { amr: Object.freeze(amr) }),
      }),
    }
  }

  /** Converts a session to the form that `sessionsOf` returns. */
  toSubjectSession(session: SubjectEntry): SubjectSession {
    const { key: handle, idle, limit, authentication } = session
    const { device, auth } = this.decodeLogin(authentication)
    return {
      handle,
      ...(device !== undefined && { device }),
      createdAt: limit.createdAt,
      lastUsedAt: idle.stamp.time,
      expiresAt: expiresAt(session),
      ...(auth && { auth }),
      loggedInAt: authentication.stamp.time,
      region: decodeDetails(authentication.details).region,
    }
  }
}
