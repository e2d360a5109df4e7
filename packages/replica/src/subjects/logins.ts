/**
 * Converts login details between the form in calls and the form in records. A record has the *subject* (the user) only
 * as a keyed hash and in encrypted form, and a *stamp* that orders the login against logouts.
 */
import type {
  ActorId,
  Authentication,
  NewIdentity,
  ProviderSession,
  SecretHash,
  ShownIdentity,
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
  withLabels,
} from '@sojourn/core/internal'
import type { ReplicaSettings } from '../options.js'
import { SubjectKeys } from './subject-keys.js'
import type { SubjectEntry, Subjects } from './subjects.js'

/** The login options of a call. */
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
const EARLIEST_MS = 1e11

/** The error for a time in seconds, such as the unconverted `auth_time` of an ID token. */
const inSeconds = (time: number): SojournError =>
  new SojournError('INVALID_OPTION', `auth.time is in milliseconds; ${time} looks like seconds: multiply by 1000`, {
    option: 'auth.time',
  })

export class Logins {
  readonly #region: string
  /** Undefined without a configured key. */
  readonly #keys: SubjectKeys | undefined
  readonly #subjects: Subjects
  readonly #actor: ActorId
  readonly #maxClockSkewMs: number
  /** The stamp of the last login in this region. */
  #last: Stamp | undefined
  readonly #shown = new WeakMap<Uint8Array, ShownIdentity>()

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
    this.#keys = subjectKey === undefined ? undefined : new SubjectKeys(subjectKey, ports.random)
    this.#subjects = subjects
  }

  /** The subject keys. @throws INVALID_OPTION if no key is configured */
  get #requiredKeys(): SubjectKeys {
    const why = 'the replica has no key for subjects. Set `subjectKey`, or `secret`, the same in all regions'
    return this.#keys ?? refuseOption('subject', why)
  }

  /** Hashes a subject. @throws INVALID_OPTION if it is invalid, or no key is configured */
  hashOf(subject: string): SubjectHash {
    checkOption(subject, 'subject', SUBJECT_RULE)
    return subject.startsWith(KEY_SUBJECT) ? sessionKey(subject) : this.#requiredKeys.hashOf(subject)
  }

  /**
   * Returns the hashes under which a cutoff can end this login's session: those of its subject and of its session at
   * the identity provider.
   * @throws INVALID_OPTION
   */
  namesOf({ subject, auth }: Login): readonly SubjectHash[] {
    if (subject === undefined) return []
    return auth?.sid ? [this.hashOf(subject), this.providerSession(auth.sid)] : [this.hashOf(subject)]
  }

  /** Hashes the `sid` of an identity provider. @throws INVALID_OPTION without a configured key */
  providerSession(sid: string): ProviderSession {
    return this.#requiredKeys.providerSession(sid)
  }

  /**
   * Creates the new identity of a session.
   * @param secret undefined for an id without one
   * @param before the stamp of the session's last login
   * @throws INVALID_OPTION
   */
  identity(secret: SecretHash | undefined, login: Login, now: number, before?: Stamp): NewIdentity {
    const { subject, device, auth, loggedInAt } = withLabels(login)
    if (subject === undefined && device === undefined && auth === undefined)
      return { secret, authentication: undefined }
    // The identity provider's clock may be a little ahead of ours.
    if (auth?.time !== undefined && auth.time > now + this.#maxClockSkewMs)
      refuseOption('auth.time', `is ${auth.time}, and now is ${now}. Give the time at which the user was authenticated`)
    if (auth?.time !== undefined && auth.time < EARLIEST_MS && now >= EARLIEST_MS) throw inSeconds(auth.time)
    const time = Math.min(auth?.time ?? loggedInAt ?? now, now)
    const amr = auth?.amr ?? []
    if (amr.length > MAX_AMR) refuseOption('auth.amr', `has ${amr.length} methods. Give at most ${MAX_AMR}`)
    const hash = subject === undefined ? undefined : this.hashOf(subject)
    const encryptedSubject =
      subject === undefined || subject.startsWith(KEY_SUBJECT) ? undefined : this.#requiredKeys.encrypt(subject)
    const details = encodeDetails({ encryptedSubject, device, time, acr: auth?.acr, amr, region: this.#region })
    const providerSession = this.#providerSession(login)
    const stamp =
      loggedInAt === undefined
        ? this.#stamp([hash, providerSession], now, before)
        : nextStamp(undefined, Math.min(loggedInAt, now), this.#actor)
    return { secret, authentication: { stamp, subject: hash, details }, providerSession }
  }

  /** Returns the hashed provider session of a login. @throws INVALID_OPTION if the provider has already ended it */
  #providerSession({ subject, auth: { sid, time } = {} }: Login): ProviderSession | undefined {
    if (sid === undefined || sid === '') return undefined
    if (subject === undefined) refuseOption('auth.sid', 'nobody is logged in. Give the `subject`, too')
    const session = this.providerSession(sid)
    const ends = this.#subjects.cutoffOf(session)?.entries ?? []
    // The provider's logout may have arrived before this login.
    if (time !== undefined && ends.some(({ stamp }) => stamp.time >= time))
      refuseOption(
        'auth.sid',
        'the provider has ended this session since `auth.time`. Send the user there to log in again',
      )
    return session
  }

  /**
   * Creates a stamp that is later than the session's last login, the latest cutoff under its names, and the last login
   * in this region. Otherwise, two logins in the same millisecond could have equal stamps, and their order would depend
   * on their keys.
   */
  #stamp(names: readonly (SubjectHash | undefined)[], now: number, before: Stamp | undefined): Stamp {
    const cutoffs = names.flatMap((name) => (name === undefined ? [] : (this.#subjects.cutoffOf(name)?.entries ?? [])))
    // Ignore stamps from a wrong clock: a stamp after them would be refused by other regions.
    const last = this.#last && this.#last.time <= now + this.#maxClockSkewMs ? this.#last : undefined
    const own = [before, ...cutoffs.map(({ stamp }) => stamp)].filter((stamp) => stamp && !isFarAhead({ stamp }, now))
    const known = [last, ...own].filter((stamp) => stamp !== undefined)
    this.#last = nextStamp(known.sort(compareStamps).at(-1), now, this.#actor)
    return this.#last
  }

  /**
   * Decodes and decrypts the details of a login. They are read far more often than changed, so they are cached while
   * the record is in memory.
   */
  shown({ details }: Authentication): ShownIdentity {
    const known = this.#shown.get(details)
    if (known) return known
    const shown = this.#decode(details)
    this.#shown.set(details, shown)
    return shown
  }

  /** Decrypts a subject. Returns undefined if it was encrypted with a different key. */
  decryptSubject(encrypted: Uint8Array): string | undefined {
    return this.#keys?.decrypt(encrypted)
  }

  #decode(details: Uint8Array): ShownIdentity {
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
  listed(session: SubjectEntry): SubjectSession {
    const { key: handle, lease, limit, authentication } = session
    const { device, auth } = this.shown(authentication)
    return {
      handle,
      ...(device !== undefined && { device }),
      createdAt: limit.createdAt,
      lastUsedAt: lease.stamp.time,
      expiresAt: expiresAt(session),
      ...(auth && { auth }),
      loggedInAt: authentication.stamp.time,
      region: decodeDetails(authentication.details).region,
    }
  }
}
