/** Commits the decisions of session calls, and waits for the regions that their level requires. */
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

/** Decides about a record; `entry` is the store's version of it. */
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

  /** While the replica is behind, makes the next calls about a session wait for what the peers have of it. @throws OVERLOADED */
  lookUp(key: SessionKey, options?: Pick<WriteOptions, 'timeout'>): void {
    const found = this.catchUp.lookUp(key, options?.timeout)
    if (found) this.order.enter(key, found)
  }

  /**
   * The path of every local write: reads the record, decides, commits, and answers when the level's number of regions
   * hold the commit. Synchronous for records in memory at the level `local`.
   * @param shut decides if the id does not open the session; undefined for a new session
   */
  write<T>(
    id: OpenedId,
    options: WriteOptions,
    decide: Decide,
    answer: (made: Committed) => T,
    shut?: () => Decided,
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
          if (shut && entry && !this.opens(id, entry, now)) return shut()
          return decide(entry?.record, now, entry)
        },
        { checkSize: this.#checkSize, writeId, bookmark: id },
      )
      if (made instanceof Promise) this.order.enter(id.key, made)
      return made
    }
    return this.run(options, () => this.#healing(id.key, commit), answer)
  }

  /** True if a call repeats a write that was made. @throws CONNECTION_LOST if that is unknown */
  wasMade(options: WriteOptions): boolean {
    const writeId = writeIdOf(options)
    return writeId !== undefined && this.#runtime.store.writeIds.has(writeId)
  }

  /** Decides about a write that was made already: its caller gets the session as it is now, if its id still opens it. */
  repeated({ key, secret }: ResolvedId, { newId }: WriteId, reading: Reading): Decided {
    const { subjects, settings } = this.#runtime
    const now = settings.ports.clock.now()
    if (reading.state !== 'held' || !subjects.shows(key, reading.record, now)) return notFound()
    const latest = newId === undefined ? secret : resolveId(newId).secret
    return opening(reading.record.identity?.credentials, latest, now) === 'open' ? UNCHANGED : notFound()
  }

  /** True if a session is live here; synchronous if the record can be read at once. */
  isLive(key: SessionKey): MaybePromise<boolean> {
    const { store, subjects, settings } = this.#runtime
    const isShown = (reading: Reading) =>
      reading.state === 'held' && subjects.shows(key, reading.record, settings.ports.clock.now())
    const stored = () => andThen(store.readCommitted(key), isShown)
    return store.written(key) ? this.#afterJournal(key, isShown, stored) : stored()
  }

  /**
   * Answers from a pending state, so that later calls do not overtake the read, but only when the journal has that state:
   * a crash or a full disk must not take back what somebody has seen (ADR 6).
   * @param instead answers if the journal refuses it
   */
  #afterJournal<T>(key: SessionKey, give: (reading: Reading) => T, instead: () => MaybePromise<T>): Promise<T> {
    const { store } = this.#runtime
    const written = store.written(key)!
    const answer = give(store.read(key, 'call') as Reading)
    return written.then(() => answer, instead)
  }

  /** True if the id opens the session and no cutoff has ended it. Reports the use of a superseded secret. */
  opens(id: ResolvedId, entry: Entry, now: number): boolean {
    const { key, secret } = id
    const { record } = entry
    if (record.kind === 'ended') return true
    if (this.#runtime.subjects.cutOf(key, record)) return false
    if (entry.opener === id) return true
    const credentials = record.identity?.credentials
    const found = opening(credentials, secret, now)
    // A secret that is not superseded is valid at any time.
    if (found === 'open' && opensUntil(credentials, () => secret) === undefined) entry.opener = id
    if (found === 'reused' && isVisible(record, now)) this.#runtime.automaticEnds.reuse(key)
    return found === 'open'
  }

  /** @param make commits, once @throws the errors of `make` */
  run<T>(
    options: WriteOptions,
    make: () => Committed | Promise<Committed>,
    give: (made: Committed) => T,
  ): MaybePromise<T> {
    const { settings, writes } = this.#runtime
    const hook = hookOf(options)
    const answer = hook ? told(hook, give) : give
    const need = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    const timeoutMs = callTimeout(settings, options.timeout)
    if (need > 1) return writes.run(make, answer, need, timeoutMs, callerOf(options))
    const making = make()
    return making instanceof Promise ? making.then((made) => journaled(made, answer)) : journaled(making, answer)
  }

  /** Repeats the call once if the record was corrupt and peers were asked for it. */
  #healing<T>(key: SessionKey, run: () => T | Promise<T>): T | Promise<T> {
    let made: T | Promise<T>
    try {
      made = run()
    } catch (error) {
      made = Promise.reject(error)
    }
    return made instanceof Promise ? this.#healed(made, key, run) : made
  }

  async #healed<T>(made: Promise<T>, key: SessionKey, run: () => T | Promise<T>): Promise<T> {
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
    await reads.consult(key, 'linked', settings.timeoutMs)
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
    return this.#runtime.store.written(resolved.key) ? this.#pending<T>(id, resolved) : this.#stored<T>(id, resolved)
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
    return new LazySession<T>(new HeldSession(id, handle, entry, this.#runtime))
  }
}

// Apart from `run`, so that a write that neither reports its commit nor waits makes no closure for them.

const told =
  <T>(hook: (made: Committed) => void, give: (made: Committed) => T) =>
  (made: Committed): T => {
    hook(made)
    return give(made)
  }

const journaled = <T>(made: Committed, answer: (made: Committed) => T): MaybePromise<T> => {
  const value = answer(made)
  return made.done ? made.done.then(() => value) : value
}

/** The parts of the runtime that a session needs. */
interface SessionContext {
  readonly store: RecordStore
  readonly logins: Logins
  readonly settings: { readonly ports: { readonly clock: Pick<Clock, 'now'> } }
}

class HeldSession implements SessionSource {
  readonly id: string
  readonly handle: SessionKey
  readonly #entry: Entry
  readonly #from: SessionContext

  /** @param entry holds a live record */
  constructor(id: string, handle: SessionKey, entry: Entry, from: SessionContext) {
    this.id = id
    this.handle = handle
    this.#entry = entry
    this.#from = from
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
    return this.#entry.isNamed
  }

  data(): unknown {
    return this.#from.store.viewOf(this.#entry)!.data
  }

  identity(): ShownIdentity {
    return this.#from.logins.shown(this.#record.identity!.authentication!)
  }

  written(): string {
    return writtenToken({ feed: this.#from.store.actor, sequence: this.#entry.sequence })
  }

  now(): number {
    return this.#from.settings.ports.clock.now()
  }

  idleTimeoutMs(): number {
    return this.#record.lease.idleTimeoutMs
  }

  opensUntil(): number | undefined {
    return opensUntil(this.#record.identity?.credentials, () => resolveId(this.id).secret)
  }
}
