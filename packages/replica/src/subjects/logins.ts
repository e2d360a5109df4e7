/** Converts logins between calls and records. */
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
  /** Set for a session from another store. */
  readonly loggedInAt?: number | undefined
}

/** A time in 1973. Lower values are in seconds, and no login is that old. */
const EARLIEST_MS = 1e11

/** The error for the `auth_time` of an ID token, which is in seconds. */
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

  /** @throws INVALID_OPTION without a configured key */
  get #keyed(): SubjectKeys {
    const why = 'the replica has no key for subjects. Set `subjectKey`, or `secret`, the same in all regions'
    return this.#keys ?? refuseOption('subject', why)
  }

  /** @throws INVALID_OPTION for an invalid subject, or without a configured key */
  hashOf(subject: string): SubjectHash {
    checkOption(subject, 'subject', SUBJECT_RULE)
    return subject.startsWith(KEY_SUBJECT) ? sessionKey(subject) : this.#keyed.hashOf(subject)
  }

  /**
   * The names by which a cutoff can end the session of a login: the subject and the provider's session. @throws
   * INVALID_OPTION
   */
  namesOf({ subject, auth }: Login): readonly SubjectHash[] {
    if (subject === undefined) return []
    return auth?.sid ? [this.hashOf(subject), this.providerSession(auth.sid)] : [this.hashOf(subject)]
  }

  /** The name of a provider's `sid`. @throws INVALID_OPTION without a configured key */
  providerSession(sid: string): ProviderSession {
    return this.#keyed.providerSession(sid)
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
      subject === undefined || subject.startsWith(KEY_SUBJECT) ? undefined : this.#keyed.encrypt(subject)
    const details = encodeDetails({ encryptedSubject, device, time, acr: auth?.acr, amr, region: this.#region })
    const providerSession = this.#providerSession(login)
    const stamp =
      loggedInAt === undefined
        ? this.#stamp([hash, providerSession], now, before)
        : nextStamp(undefined, Math.min(loggedInAt, now), this.#actor)
    return { secret, authentication: { stamp, subject: hash, details }, providerSession }
  }

  /** The provider's session of a login. @throws INVALID_OPTION if the provider has already ended it */
  #providerSession({ subject, auth: { sid, time } = {} }: Login): ProviderSession | undefined {
    if (sid === undefined || sid === '') return undefined
    if (subject === undefined) refuseOption('auth.sid', 'nobody is logged in. Give the `subject`, too')
    const session = this.providerSession(sid)
    const ends = this.#subjects.cutoffOf(session)?.entries ?? []
    // The provider's logout arrived before the login.
    if (time !== undefined && ends.some(({ stamp }) => stamp.time >= time))
      refuseOption(
        'auth.sid',
        'the provider has ended this session since `auth.time`. Send the user there to log in again',
      )
    return session
  }

  /**
   * Creates a stamp that is later than the session's last login, the latest cutoff under its names, and the last login
   * here. Otherwise, two logins in the same millisecond could have equal stamps, and their order would depend on their
   * keys.
   */
  #stamp(names: readonly (SubjectHash | undefined)[], now: number, before: Stamp | undefined): Stamp {
    const cutoffs = names.flatMap((name) => (name === undefined ? [] : (this.#subjects.cutoffOf(name)?.entries ?? [])))
    // Ignores stamps that were made with a wrong clock, or that other regions refuse.
    const last = this.#last && this.#last.time <= now + this.#maxClockSkewMs ? this.#last : undefined
    const own = [before, ...cutoffs.map(({ stamp }) => stamp)].filter((stamp) => stamp && !isFarAhead({ stamp }, now))
    const known = [last, ...own].filter((stamp) => stamp !== undefined)
    this.#last = nextStamp(known.sort(compareStamps).at(-1), now, this.#actor)
    return this.#last
  }

  /**
   * The visible details of a login. Cached as long as the record is in memory, because they are read far more often
   * than changed.
   */
  shown({ details }: Authentication): ShownIdentity {
    const known = this.#shown.get(details)
    if (known) return known
    const shown = this.#open(details)
    this.#shown.set(details, shown)
    return shown
  }

  /** Undefined if the subject was encrypted with another key. */
  openSubject(sealed: Uint8Array): string | undefined {
    return this.#keys?.open(sealed)
  }

  #open(details: Uint8Array): ShownIdentity {
    const { encryptedSubject, device, time, acr, amr } = decodeDetails(details)
    return {
      subject: encryptedSubject && this.openSubject(encryptedSubject),
      device,
      // Shared by all readers of the record.
      auth: Object.freeze({
        time,
        ...(acr !== undefined && { acr }),
        ...(amr.length > 0 && { amr: Object.freeze(amr) }),
      }),
    }
  }

  /** A session in the list of a subject's sessions. */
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
