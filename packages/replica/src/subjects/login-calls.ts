/**
 * The calls that issue session ids: `create`, `elevate` (login) and `rotate`.
 *
 * An id usually keeps its handle and only gets a new secret. Where that is impossible or unsafe, the data moves to a
 * *successor*, a new session with a new handle, and the old session ends.
 */
import type {
  CreateOptions,
  ElevateOptions,
  LiveRecord,
  MaybePromise,
  Refusal,
  ResolvedId,
  RotateOptions,
  SecretHash,
  Session,
  SessionKey,
  SubjectHash,
  WriteOptions,
} from '@sojourn/core/internal'
import {
  createDocument,
  createSession,
  createSuccessorSession,
  cutoffKey,
  elevateSession,
  notFound,
  optionalDuration,
  parseDuration,
  resolveId,
  rotateSecret,
  SojournError,
  type WriteId,
  withNewSecret,
  writeIdOf,
} from '@sojourn/core/internal'
import type { Committed, Entry } from '@sojourn/store'
import type { Changes } from '../calls/changes.js'
import { type Commits, UNREADABLE } from '../calls/commits.js'
import { type OpenedId, openId } from '../calls/opened-ids.js'
import { lifetimeOf } from '../options.js'
import type { Runtime } from '../runtime.js'

const LOGGED_OUT: Refusal = {
  refusal: new SojournError('SESSION_EXISTS', 'the user has logged out everywhere since `loggedInAt`', {
    state: 'ended',
  }),
}

/** See `CallOrder.creating`. */
type Created = (key: SessionKey) => void

type NewLogin = NonNullable<Parameters<typeof createSuccessorSession>[2]['login']>

export class LoginCalls {
  readonly #runtime: Runtime
  readonly #commits: Commits
  readonly #changes: Changes
  /**
   * The sessions with a login in progress, by subject, which concurrent logins must count toward the limit. Each
   * belongs to a pending call, which bounds their number.
   */
  readonly #loginsInProgress = new Map<SubjectHash, Set<SessionKey>>()

  constructor(runtime: Runtime, commits: Commits, changes: Changes) {
    this.#runtime = runtime
    this.#commits = commits
    this.#changes = changes
  }

  create<T extends object>(data: T, options: CreateOptions): MaybePromise<Session<T>> {
    const { settings, store, logins, subjects, actors } = this.#runtime
    const { clock } = settings.ports
    const id = options.id ?? settings.newId()
    const resolved = openId(id)
    const { key, secret } = resolved
    const idleTimeoutMs = optionalDuration(options.idleTimeout, 'idleTimeout') ?? settings.idleTimeoutMs
    const lifetimeMs = lifetimeOf(settings, options.maxLifetime)
    // Only a chosen id can be created in two regions, so only then does the document need a time. Imported data gets
    // none, so that any write here wins over it.
    const isTimed = options.id !== undefined && options.loggedInAt === undefined && this.#changes.format === 2
    const time = isTimed ? Math.floor(clock.now()) : undefined
    const document = createDocument(data, actors.mint(), this.#changes.dataOptions(options), time)
    const names = logins.namesOf(options)
    // A later login may extend the absolute lifetime, so reserve time for that.
    const prolongedMs = secret === undefined ? 0 : settings.maxLifetimeMs
    const created = this.#commits.order.creating()
    const make = (made: WriteOptions) => {
      // Stamp the login only now, so that it is later than the logouts that this call has waited for.
      const identity = logins.identity(secret, options, clock.now())
      const request = { document, idleTimeoutMs, lifetimeMs, prolongedMs, identity, stamps: store.actor }
      return this.#commits.write(
        resolved,
        made,
        (record, now) => {
          const decided = createSession(record, now, request)
          if (options.loggedInAt === undefined || 'refusal' in decided) return decided
          return subjects.cutoffEnding(key, decided.next as LiveRecord) ? LOGGED_OUT : decided
        },
        ({ entry }) => {
          created(key)
          return this.#commits.session<T>(id, key, entry!)
        },
      )
    }
    if (options.id !== undefined) this.#commits.lookUp(key, options)
    const [subject] = names
    if (subject === undefined) return this.#commits.order.next(key, () => make(options))
    return this.#login(names, key, options, async (late) =>
      this.#withinSubjectLimit(subject, key, late, () => make(late)),
    )
  }

  async elevate<T extends object>(id: string, options: ElevateOptions): Promise<Session<T>> {
    const resolved = openId(id)
    const names = this.#runtime.logins.namesOf(options)
    const created = this.#commits.order.creating()
    this.#commits.lookUp(resolved.key, options)
    return this.#login(names, resolved.key, options, (late) => this.#elevate<T>(id, resolved, names[0]!, late, created))
  }

  /**
   * Orders a login. Logins of one subject run concurrently, but each waits for earlier logouts of that subject, and
   * later logouts wait for it.
   */
  #login<O extends WriteOptions, T extends object>(
    names: readonly SubjectHash[],
    key: SessionKey,
    options: O,
    login: (options: O) => Promise<Session<T>>,
  ): Promise<Session<T>> {
    const { order } = this.#commits
    const cutoffs = names.map(cutoffKey)
    const make = async (late: O) => {
      const session = await login(late)
      // Logouts that were called meanwhile did not know the new handle, so make calls on it wait for them.
      for (const cutoff of cutoffs) order.follow(session.handle, cutoff)
      return session
    }
    const pending = { key, names }
    order.logins.add(pending)
    return order.late([key, ...names], options, make, [key, ...cutoffs]).finally(() => order.logins.delete(pending))
  }

  async #elevate<T extends object>(
    id: string,
    resolved: OpenedId,
    subject: SubjectHash,
    options: ElevateOptions,
    created: Created,
  ): Promise<Session<T>> {
    const { settings, store, logins } = this.#runtime
    const { key } = resolved
    const lifetimeMs = lifetimeOf(settings, options.maxLifetime)
    const idleTimeoutMs = optionalDuration(options.idleTimeout, 'idleTimeout')
    const { clock, random } = settings.ports
    const entry = await this.#commits.readHealed(key)
    const before = entry?.record.kind === 'live' ? entry.record.identity?.authentication?.stamp : undefined
    const login = (secret: SecretHash | undefined) => logins.identity(secret, options, clock.now(), before)
    const hasSuccessor = this.#commits.wasMade(options)
      ? entry?.record.kind !== 'live'
      : needsSuccessor(resolved, entry, subject, clock.now() + lifetimeMs)
    if (hasSuccessor)
      return this.#withinSubjectLimit(subject, key, options, () =>
        this.#moveToSuccessor<T>(id, options, created, (newSecret) => ({
          identity: login(newSecret),
          lifetimeMs,
          prolongedMs: settings.maxLifetimeMs,
          idleTimeoutMs,
        })),
      )
    return this.#withinSubjectLimit(subject, key, options, () => {
      const newId = withNewSecret(id, random, writeIdOf(options)?.newId)
      const identity = login(resolveId(newId).secret)
      const request = { identity, lifetimeMs, renewal: this.#changes.renewal(idleTimeoutMs, 0), stamps: store.actor }
      return this.#commits.write(
        resolved,
        options,
        (record, now) => elevateSession(record, now, request),
        (made) => this.#commits.session<T>(newId, key, made.entry!),
        notFound,
      )
    })
  }

  async rotate<T extends object>(id: string, options: RotateOptions): Promise<Session<T>> {
    const resolved = openId(id)
    const { key, secret } = resolved
    const { order } = this.#commits
    this.#commits.lookUp(key, options)
    if (secret === undefined) {
      const created = order.creating()
      return order.late([key], options, (late) => this.#moveToSuccessor<T>(id, late, created))
    }
    const newId = withNewSecret(id, this.#runtime.settings.ports.random, writeIdOf(options)?.newId)
    const graceMs = options.grace === undefined || options.grace === 0 ? 0 : parseDuration(options.grace, 'grace')
    const { store, automaticEnds } = this.#runtime
    const renewal = this.#changes.renewal(undefined)
    const request = { shown: secret, next: resolveId(newId).secret!, graceMs, renewal, stamps: store.actor }
    return order.next(key, () =>
      this.#commits.write(
        resolved,
        options,
        (record, now) => {
          const decided = rotateSecret(record, now, request)
          if (decided.isForked) automaticEnds.reuse(key)
          return decided
        },
        (made) => this.#commits.session<T>(newId, key, made.entry!),
        notFound,
      ),
    )
  }

  /** Moves the data to a new session with a different handle, and ends the old one. */
  async #moveToSuccessor<T extends object>(
    id: string,
    options: WriteOptions,
    created: Created,
    login?: (secret: string) => NewLogin,
  ): Promise<Session<T>> {
    const { settings, store, actors } = this.#runtime
    const resolved = resolveId(id)
    await this.#commits.readHealed(resolved.key)
    const writeId = writeIdOf(options)
    const newId = writeId?.newId ?? settings.newId()
    const next = resolveId(newId)
    const document = (entry: Entry) =>
      createDocument(store.viewOf(entry)!.data, actors.mint(), this.#changes.dataOptions({}))
    return this.#commits.run(
      options,
      () => this.#handOver(resolved, next, document, login?.(next.secret!), writeId),
      (made) => {
        created(next.key)
        return this.#commits.session<T>(newId, next.key, made.entry!)
      },
    )
  }

  /** Runs a login unless the subject is at its session limit, counting logins in progress. @throws SUBJECT_LIMIT */
  #withinSubjectLimit<T>(
    subject: SubjectHash,
    key: SessionKey,
    options: WriteOptions,
    login: () => MaybePromise<T>,
  ): MaybePromise<T> {
    const { maxPerSubject, atLimit } = this.#runtime.settings
    if (maxPerSubject === undefined || atLimit !== 'refuse' || this.#commits.wasMade(options)) return login()
    return this.#checkSubjectLimit(subject, key, maxPerSubject, login)
  }

  async #checkSubjectLimit<T>(
    subject: SubjectHash,
    key: SessionKey,
    limit: number,
    login: () => MaybePromise<T>,
  ): Promise<T> {
    const others = this.#loginsInProgress.get(subject) ?? new Set()
    const before = [...others]
    this.#loginsInProgress.set(subject, others.add(key))
    try {
      const shown = await this.#runtime.subjects.liveSessionsOf(subject)
      const taken = new Set([...before, ...shown.map((each) => each.key)])
      taken.delete(key)
      if (taken.size < limit) return await login()
      const why = `the subject has ${limit} sessions, and session.atLimit refuses more. End one of them first`
      throw new SojournError('SUBJECT_LIMIT', why, { limit })
    } finally {
      others.delete(key)
      if (others.size === 0) this.#loginsInProgress.delete(subject)
    }
  }

  /**
   * Commits the successor and the end of the old session in one journal entry. The successor comes first, so that every
   * region that sees the end also has it.
   */
  #handOver(
    id: ResolvedId,
    newId: ResolvedId,
    document: (entry: Entry) => Uint8Array,
    login: NewLogin | undefined,
    writeId: WriteId | undefined,
  ): MaybePromise<Committed> {
    const { store, settings } = this.#runtime
    return store.load([id.key, newId.key], ([before, successor]) => {
      const now = settings.ports.clock.now()
      if (writeId && store.writeIds.has(writeId)) {
        const again = this.#commits.repeated(newId, writeId, successor!)
        if ('refusal' in again) throw again.refusal
        return store.commitDecision(newId.key, successor!, again, {})
      }
      if (before!.state === 'corrupt') throw UNREADABLE.refusal
      const entry = before!.state === 'held' ? before : undefined
      if (entry && !this.#commits.opens(id, entry, now)) throw notFound().refusal
      const decided = createSuccessorSession(entry?.record, now, {
        document: () => document(entry!),
        stamps: store.actor,
        secret: newId.secret!,
        ...(login && { login }),
      })
      if ('refusal' in decided) throw decided.refusal
      const ending = this.#commits.ending(id.key, entry?.record, now, 'rotated')
      if ('refusal' in ending) throw ending.refusal
      const created = store.commitDecision(newId.key, successor!, decided, { writeId })
      const ended = store.commitDecision(id.key, before!, ending, { isAdmitted: true })
      return { ...created, sequence: ended.sequence, done: ended.done, bytes: created.bytes + ended.bytes }
    })
  }
}

/**
 * Returns true if a login needs a new handle, for one of three reasons:
 * - The id has no secret that could be replaced.
 * - The new lifetime exceeds the horizon until which the old session is remembered.
 * - The subject changes. A handle that was given out for one subject, for example in a token, must not stand for
 *   another.
 */
const needsSuccessor = ({ secret }: ResolvedId, entry: Entry | undefined, subject: SubjectHash, deadline: number) => {
  if (secret === undefined) return true
  if (entry?.record.kind !== 'live') return false
  const { limit, identity } = entry.record
  const known = identity?.authentication?.subject
  return deadline > limit.horizon || (known !== undefined && known !== subject)
}
