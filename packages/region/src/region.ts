/** The session API of a region whose sessions are run by several processes. */
import {
  type AnyData,
  type AtOnce,
  Call,
  hasTracer,
  type IsAssigned,
  isSojournError,
  type Lifetimes,
  type Limits,
  type MaybePromise,
  type Member,
  type ReadOptions,
  type ReplaceOptions,
  type Roster,
  type Session,
  SessionCalls,
  type SessionKey,
  type SharedStorage,
  SojournError,
  type TouchOptions,
  traceCall,
} from '@sojourn/core/internal'
import { cookieKeysOf, type Encryption, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { Desired } from './desired.js'
import type { RegionHost } from './host.js'
import type { Membership } from './membership.js'
import type { RegionSettings } from './options.js'
import { OPEN_TIMEOUT_MS, Placement } from './placement.js'
import type { Probes } from './probes.js'
import { type RegionEventMap, RegionEvents } from './region-events.js'
import type { AskOwner } from './routing/router.js'
import type { Shards } from './shards/shards.js'
import { type RegionStatus, statusesIn, statusOf } from './status.js'
import type { StorageLocation } from './storage-location.js'

export class Region extends SessionCalls implements AtOnce, AsyncDisposable {
  /** @internal */
  readonly probes: Probes = { meter: undefined, wrote: undefined, closed: [] }
  readonly #settings: RegionSettings
  readonly #placement: Placement
  readonly #events: RegionEvents
  readonly #desired: Desired
  /** The membership before the last switch, while calls wait there that later ones must not overtake. */
  #former: Membership | undefined
  #isCaughtUp = false
  #closing: Promise<void> | undefined

  private constructor(settings: RegionSettings, host: RegionHost) {
    super((call) => this.#perform(call))
    this.#settings = settings
    this.#desired = new Desired(settings)
    this.#events = new RegionEvents(settings.clock, () => this.replicas.values())
    this.#placement = new Placement(settings, host, {
      replicaOptions: () => this.#desired.replica,
      opened: (own) => {
        this.#events.watch(own.replica)
        this.#desired.apply(own, this.#events.failed)
      },
      moving: (status) => this.#events.moving(settings.region, status, !host.reportsMoves && !host.isCommand),
      switched: (former) => {
        this.#former = former
      },
      failed: this.#events.failed,
    })
  }

  /** @internal Use `openRegion`. */
  static async open(settings: RegionSettings, host: RegionHost = {}): Promise<Region> {
    const region = new Region(settings, host)
    try {
      await region.#placement.open()
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  get #shards(): Shards {
    return this.#placement.current.shards
  }

  /** A session in memory is answered with a value, because promises would cost more than the read. */
  #perform(call: Call): unknown {
    return hasTracer() ? traceCall(call.name, () => this.#measure(call)) : this.#measure(call)
  }

  #measure(call: Call): unknown {
    const { meter } = this.probes
    return meter ? meter.time(call, this.#route) : this.#route(call)
  }

  readonly #route = (call: Call): unknown => {
    this.#checkOpen()
    if (this.#former?.hasWaitingCalls === false) this.#former = undefined
    return (this.#former ?? this.#placement.current).perform(call)
  }

  #checkOpen(): void {
    if (this.#closing) throw new SojournError('REPLICA_CLOSED', `the region ${JSON.stringify(this.region)} was closed`)
  }

  /** @internal See `AtOnce`. */
  getNow<T extends object = AnyData>(id: string, options?: ReadOptions): MaybePromise<Session<T> | undefined> {
    return this.#perform(new Call('get', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal See `AtOnce`. */
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined> {
    return this.#perform(new Call('touch', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal See `AtOnce`. */
  replaceNow<T extends object = AnyData>(
    id: string,
    next: T,
    options?: ReplaceOptions,
    isAssigned?: IsAssigned,
  ): MaybePromise<Session<T>> {
    return this.#perform(new Call('replace', [id, next, options], isAssigned)) as MaybePromise<Session<T>>
  }

  override lifetimes(): Lifetimes {
    return this.#settings.lifetimes
  }

  override now(): number {
    return this.#shards.all[0]?.replica.now() ?? this.#settings.clock.now()
  }

  override get answersWithinMs(): number {
    return this.#settings.timeoutMs
  }

  get region(): string {
    return this.#settings.region
  }

  /** The processes of the region, and its shards. */
  status(): RegionStatus {
    const { unauthenticated } = this.#placement.port
    const certificateExpiresAt = this.#settings.links.certificates?.files.expiresAt
    const { move } = this
    const shards = statusOf(this.#settings.region, this.#shards)
    return { ...shards, unauthenticated, certificateExpiresAt, ...(move && { move }) }
  }

  /**
   * For health checks: false from the start until every shard, in whichever process, holds the sessions of every peer
   * that it can reach. Then it stays true, also during a takeover.
   */
  async isCaughtUp(): Promise<boolean> {
    try {
      const statuses = this.#isCaughtUp ? [] : (await statusesIn(this.#placement.current, 0)).values()
      // Processes of earlier versions do not say.
      this.#isCaughtUp ||= [...statuses].every(({ isCaughtUp }) => isCaughtUp !== false)
    } catch (error) {
      if (!isSojournError(error)) throw error
    }
    return this.#isCaughtUp
  }

  /** @internal See `RegionStatus`. */
  get move(): RegionStatus['move'] {
    return this.#placement.move
  }

  /** Listens to the events of the shards that this process runs. Each is emitted in one process of the region. */
  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this
  /** Listens to the progress of a move or split, in every process. */
  on(name: 'move', listener: (...event: RegionEventMap['move']) => void): this
  on<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): this {
    this.#events.on(name, listener)
    return this
  }

  off<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this
  off(name: 'move', listener: (...event: RegionEventMap['move']) => void): this
  off<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): this {
    this.#events.off(name, listener)
    return this
  }

  /** Answers the open calls, hands the shards of this process over to others, and closes its connections. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // The connections to other processes, which take over, do not keep this one alive.
    const alive = this.#settings.clock.after(OPEN_TIMEOUT_MS, () => {})
    alive.hold()
    try {
      await this.#placement.close()
    } finally {
      alive.cancel()
      for (const closed of this.probes.closed) closed()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The default levels of calls. */
  get levels(): RegionSettings['levels'] {
    return this.#settings.levels
  }

  /** The keys for `session({ cookie: { keys } })`, derived from `secret` and `acceptedSecret`. Undefined without a secret. */
  get cookieKeys(): Uint8Array[] | undefined {
    return cookieKeysOf(this.#settings.replica)
  }

  get limits(): Limits {
    return this.#settings.limits
  }

  /** The address of the link listener; undefined without `listen`. */
  get address(): Replica['address'] {
    return this.#placement.port.address
  }

  /** The replicas that this process runs, by the number of their shard. */
  get replicas(): ReadonlyMap<number, Replica> {
    return new Map(this.#shards.all.map(({ number, replica }) => [number, replica]))
  }

  /** @internal True if this process runs the session and has caught up, so that its events report all changes. */
  runs(key: SessionKey): boolean {
    return this.#placement.current.runs(key)
  }

  /** @internal See `Served`. */
  get states(): Pick<Shards, 'latest'> {
    return this.#shards
  }

  /** The processes of the region, and the owners of its shards. */
  get roster(): Roster {
    return this.#shards.roster
  }

  /** @internal Reads the roster, which is up to a second old otherwise. @throws STORE_MOVED */
  async refresh(): Promise<void> {
    if (this.#closing) return
    this.#shards.poke()
    if (!this.#placement.gone) await this.#shards.changed()
    if (this.#placement.gone) throw this.#placement.gone
  }

  /** @internal False while the storage does not answer, so that other processes may have taken the shards of this one over. */
  get isMember(): boolean {
    return this.#placement.isMember
  }

  /** @internal */
  get storage(): SharedStorage {
    return this.#shards.storage
  }

  /** @internal */
  get settings(): RegionSettings {
    return this.#settings
  }

  /** @internal The place in which the region is now. */
  get place(): StorageLocation {
    return this.#placement.current.where.place
  }

  /** @internal The other regions, with their addresses. */
  get peers(): NonNullable<RegionSettings['replica']['peers']> {
    return this.#desired.replica.peers ?? {}
  }

  /** This process. */
  get member(): Member {
    return this.#shards.member
  }

  /** @internal See `Replica.abandon`. */
  abandon(caller: object): void {
    for (const { replica } of this.#shards.all) replica.abandon(caller)
  }

  /** Adds a region to this process, as `Replica.addPeer` does. Call it in every process. @throws INVALID_OPTION */
  addPeer(region: string, url: string | null): void {
    this.#desired.addPeer(region, url)
    this.#configure()
  }

  /** Removes a region from this process, as `Replica.removePeer` does. Call it in every process. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const wasKnown = this.#desired.removePeer(region)
    this.#configure()
    return wasKnown
  }

  #configure(): void {
    for (const own of this.#shards.all) if (!own.isLeaving) this.#desired.apply(own, this.#events.failed)
  }

  /**
   * Encrypts the shards of this process anew, as `Replica.rekey` does, and those that it takes over later. Call it in
   * every process: when all calls have resolved, the old keys are no longer needed.
   * @throws the errors of `Replica.rekey`; UNAVAILABLE if a shard has no owner that answers
   */
  async rekey(encryption?: Encryption): Promise<void> {
    this.#desired.setKeys(encryption)
    await this.#placement.restartCopies()
    await this.#desired.rekeyed(() => {
      this.#checkOpen()
      if (this.#placement.gone) throw this.#placement.gone
      return this.#placement.current
    })
  }

  /** @internal Sends a request to another process, which answers it with `RegionHost.answer`. */
  ask(process: Member, request: unknown): AsyncIterable<Uint8Array> {
    return this.#placement.current.processes.ask(process, request)
  }

  /** @internal See `Router.askOwners`. */
  askOwners<T>(shards: readonly number[], ask: AskOwner<T>, timeoutMs: number): Promise<ReadonlyMap<number, T>> {
    return this.#placement.current.router.askOwners(shards, ask, timeoutMs)
  }
}
