/**
 * The common path of all session calls: it checks that an id opens its session, commits the call's decision to the
 * store, and waits for as many regions as the consistency level requires.
 */
import type {
  Clock,
  Decided,
  EndReason,
  LiveRecord,
  MaybePromise,
  Refusal,
  Session,
  SessionKey,
  SessionRecord,
  SessionSource,
  ShownIdentity,
  WriteOptions,
} from '@sojourn/core/internal'
import {
  andThen,
  callerOf,
  endSession,
  isSojournError,
  isVisible,
  LazySession,
  notFound,
  opening,
  opensUntil,
  type ResolvedId,
  regionsNeeded,
  resolveId,
  SojournError,
  UNCHANGED,
  type WriteId,
  writeIdOf,
  writtenToken,
} from '@sojourn/core/internal'
import type { Committed, Entry, Reading, RecordStore, TransactOptions } from '@sojourn/store'
import { callTimeout } from '../options.js'
import type { Runtime } from '../runtime.js'
import type { Logins } from '../subjects/logins.js'
import { CallOrder, hookOf } from './call-order.js'
import { CatchUp } from './catch-up.js'
import { type OpenedId, OpenedIds } from './opened-ids.js'
import { checkSize } from './size-limit.js'

/** Decides what a call does to a record. `entry` is the store's cached form of that record. */
export type Decide = (record: SessionRecord | undefined, now: number, entry: Entry | undefined) => Decided

export const UNREADABLE: Refusal = {
  refusal: new SojournError('STORE_CORRUPT', 'the stored record cannot be read, and no peer could supply a good copy'),
}

export class Commits {
  readonly order = new CallOrder()
  readonly ids: OpenedIds
  readonly catchUp: CatchUp
  readonly #runtime: Runtime
  readonly #checkSize: NonNullable<TransactOptions['checkSize']>

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    const { limits } = runtime.settings
    this.ids = new OpenedIds(limits.maxCacheEntries)
    this.catchUp = new CatchUp(runtime)
    this.#checkSize = (bytes, next, before, view) => checkSize(limits, bytes, next, before, view)
  }

  /**
   * While the replica is catching up, makes the next calls on a session wait until it has been fetched from the peers.
   * @throws OVERLOADED
   */
  lookUp(key: SessionKey, options?: Pick<WriteOptions, 'timeout'>): void {
    const found = this.catchUp.lookUp(key, options?.timeout)
    if (found) this.order.enter(key, found)
  }

  /**
   * Performs a local write: reads the record, decides, commits, and returns once enough regions have the commit. It is
   * synchronous at the level `local` if the record is in memory.
   * @param onDenied decides the outcome if the id does not open the session; undefined for a new session
   */
  write<T>(
    id: OpenedId,
    options: WriteOptions,
    decide: Decide,
    answer: (made: Committed) => T,
    onDenied?: () => Decided,
  ): MaybePromise<T> {
    const { store, settings } = this.#runtime
    const { clock } = settings.ports
    const writeId = writeIdOf(options)
    const commit = () => {
      const made = store.transact(
        id.key,
        (reading) => {
          if (reading.state === 'corrupt') return UNREADABLE
          const entry = reading.state === 'held' ? reading : undefined
          const now = clock.now()
          if (writeId && store.writeIds.has(writeId)) return this.repeated(id, writeId, reading)
          if (onDenied && entry && !this.opens(id, entry, now)) return onDenied()
          return decide(entry?.record, now, entry)
        },
        { checkSize: this.#checkSize, writeId, bookmark: id },
      )
      if (made instanceof Promise) this.order.enter(id.key, made)
      return made
    }
    return this.run(options, () => this.#withHealing(id.key, commit), answer)
  }

  /** Returns true if the call retries a write that was already applied. @throws CONNECTION_LOST if that is unknown */
  wasMade(options: WriteOptions): boolean {
    const writeId = writeIdOf(options)
    return writeId !== undefined && this.#runtime.store.writeIds.has(writeId)
  }

  /** Decides the outcome of a retried write: the caller gets the current session, if its id still opens it. */
  repeated({ key, secret }: ResolvedId, { newId }: WriteId, reading: Reading): Decided {
    const { subjects, settings } = this.#runtime
    const now = settings.ports.clock.now()
    if (reading.state !== 'held' || !subjects.isLive(key, reading.record, now)) return notFound()
    const latest = newId === undefined ? secret : resolveId(newId).secret
    return opening(reading.record.identity?.credentials, latest, now) === 'open' ? UNCHANGED : notFound()
  }

  /** Returns true if a session is live in this region. It is synchronous if the record can be read at once. */
  isLive(key: SessionKey): MaybePromise<boolean> {
    const { store, subjects, settings } = this.#runtime
    const isShown = (reading: Reading) =>
      reading.state === 'held' && subjects.isLive(key, reading.record, settings.ports.clock.now())
    const stored = () => andThen(store.readCommitted(key), isShown)
    return store.whenJournaled(key) ? this.#afterJournal(key, isShown, stored) : stored()
  }

  /**
   * Computes the result from a pending state, so that later calls do not overtake the read, but returns it only once
   * the journal has that state. A crash or a full disk must not undo a write that a caller has seen (ADR 6).
   * @param onRefused computes the result if the journal refuses the pending state
   */
  #afterJournal<T>(key: SessionKey, toResult: (reading: Reading) => T, onRefused: () => MaybePromise<T>): Promise<T> {
    const { store } = this.#runtime
    const written = store.whenJournaled(key)!
    const answer = toResult(store.read(key, 'call') as Reading)
    return written.then(() => answer, onRefused)
  }

  /** Returns true if the id opens the session and no cutoff has ended it. Reports any use of a superseded secret. */
  opens(id: ResolvedId, entry: Entry, now: number): boolean {
    const { key, secret } = id
    const { record } = entry
    if (record.kind === 'ended') return true
    if (this.#runtime.subjects.cutoffEnding(key, record)) return false
    if (entry.verifiedId === id) return true
    const credentials = record.identity?.credentials
    const found = opening(credentials, secret, now)
    // Cache the result: a secret that has not been superseded does not expire.
    if (found === 'open' && opensUntil(credentials, () => secret) === undefined) entry.verifiedId = id
    if (found === 'reused' && isVisible(record, now)) this.#runtime.automaticEnds.reuse(key)
    return found === 'open'
  }

  /**
   * Commits, and waits for the write quorum.
   * @param make performs the commit, and is called once
   * @throws the errors of `make`
   */
  run<T>(
    options: WriteOptions,
    make: () => Committed | Promise<Committed>,
    toResult: (made: Committed) => T,
  ): MaybePromise<T> {
    const { settings, writes } = this.#runtime
    const hook = hookOf(options)
    const answer = hook ? withHook(hook, toResult) : toResult
    const need = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    const timeoutMs = callTimeout(settings, options.timeout)
    if (need > 1) return writes.run(make, answer, need, timeoutMs, callerOf(options))
    const committing = make()
    return committing instanceof Promise
      ? committing.then((made) => journaled(made, answer))
      : journaled(committing, answer)
  }

  /** Runs a commit. If the record is corrupt, requests it from the peers and retries once. */
  #withHealing<T>(key: SessionKey, run: () => T | Promise<T>): T | Promise<T> {
    let made: T | Promise<T>
    try {
      made = run()
    } catch (error) {
      made = Promise.reject(error)
    }
    return made instanceof Promise ? this.#retryAfterHealing(made, key, run) : made
  }

  async #retryAfterHealing<T>(made: Promise<T>, key: SessionKey, run: () => T | Promise<T>): Promise<T> {
    try {
      return await made
    } catch (error) {
      if (!isSojournError(error, 'STORE_CORRUPT')) throw error
      await this.heal(key)
      return run()
    }
  }

  /** Requests a corrupt record from the peers. */
  async heal(key: SessionKey): Promise<void> {
    const { settings, reads } = this.#runtime
    await reads.askRegions(key, 'linked', settings.timeoutMs)
  }

  /** Reads a record, and heals it if it is corrupt. @throws STORE_CORRUPT if no peer has it */
  async readHealed(key: SessionKey, first = this.#runtime.store.read(key)): Promise<Entry | undefined> {
    let reading = await first
    if (reading.state === 'corrupt') {
      await this.heal(key)
      reading = await this.#runtime.store.read(key)
    }
    if (reading.state === 'corrupt') throw UNREADABLE.refusal
    return reading.state === 'held' ? reading : undefined
  }

  /** Returns a live session; synchronous if the record can be read at once. @throws STORE_CORRUPT if no peer has it */
  shown<T extends object>(id: string, resolved: OpenedId): MaybePromise<Session<T> | undefined> {
    return this.#runtime.store.whenJournaled(resolved.key)
      ? this.#pending<T>(id, resolved)
      : this.#stored<T>(id, resolved)
  }

  #pending<T extends object>(id: string, resolved: OpenedId): Promise<Session<T> | undefined> {
    const visible = (reading: Reading) => this.#visible<T>(id, resolved, reading)
    return this.#afterJournal(resolved.key, visible, () => this.#stored<T>(id, resolved))
  }

  #stored<T extends object>(id: string, resolved: OpenedId): MaybePromise<Session<T> | undefined> {
    const reading = this.#runtime.store.readCommitted(resolved.key, 'call', resolved)
    return 'state' in reading && reading.state !== 'corrupt'
      ? this.#visible<T>(id, resolved, reading)
      : this.readHealed(resolved.key, reading).then((entry) => this.#visible<T>(id, resolved, entry))
  }

  #visible<T extends object>(id: string, resolved: ResolvedId, entry: Reading | undefined): Session<T> | undefined {
    const now = this.#runtime.settings.ports.clock.now()
    const isShown = entry?.state === 'held' && now < entry.expiresAt
    if (!isShown && entry?.state !== 'held') this.#runtime.settings.host?.missed(id)
    return isShown && this.opens(resolved, entry, now) ? this.session<T>(id, resolved.key, entry) : undefined
  }

  ending(key: SessionKey, record: SessionRecord | undefined, now: number, reason: EndReason) {
    const { settings, store } = this.#runtime
    return endSession(record, now, { key, reason, stamps: store.actor, maxLifetimeMs: settings.maxLifetimeMs })
  }

  session<T extends object>(id: string, handle: SessionKey, entry: Entry): Session<T> {
    return new LazySession<T>(new StoredSession(id, handle, entry, this.#runtime))
  }
}

// Kept outside `run`, so that the common write without a hook or a wait allocates no closure.

const withHook =
  <T>(hook: (made: Committed) => void, toResult: (made: Committed) => T) =>
  (made: Committed): T => {
    hook(made)
    return toResult(made)
  }

const journaled = <T>(made: Committed, answer: (made: Committed) => T): MaybePromise<T> => {
  const value = answer(made)
  return made.done ? made.done.then(() => value) : value
}

/** The part of the runtime that a session needs. */
interface SessionContext {
  readonly store: RecordStore
  readonly logins: Logins
  readonly settings: { readonly ports: { readonly clock: Pick<Clock, 'now'> } }
}

class StoredSession implements SessionSource {
  readonly id: string
  readonly handle: SessionKey
  readonly #entry: Entry
  readonly #context: SessionContext

  /** @param entry holds a live record */
  constructor(id: string, handle: SessionKey, entry: Entry, from: SessionContext) {
    this.id = id
    this.handle = handle
    this.#entry = entry
    this.#context = from
  }

  get #record(): LiveRecord {
    return this.#entry.record as LiveRecord
  }

  get createdAt(): number {
    return this.#entry.createdAt
  }

  get expiresAt(): number {
    return this.#entry.expiresAt
  }

  get lastUsedAt(): number {
    return this.#entry.lastUsedAt
  }

  get isNamed(): boolean {
    return this.#entry.hasSubject
  }

  data(): unknown {
    return this.#context.store.viewOf(this.#entry)!.data
  }

  identity(): ShownIdentity {
    return this.#context.logins.shown(this.#record.identity!.authentication!)
  }

  written(): string {
    return writtenToken({ feed: this.#context.store.actor, sequence: this.#entry.sequence })
  }

  now(): number {
    return this.#context.settings.ports.clock.now()
  }

  idleTimeoutMs(): number {
    return this.#record.lease.idleTimeoutMs
  }

  opensUntil(): number | undefined {
    return opensUntil(this.#record.identity?.credentials, () => resolveId(this.id).secret)
  }
}
