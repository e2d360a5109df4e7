/** The session API of a region whose sessions are run by several processes. */
import {
  type AnyData,
  type AtOnce,
  Call,
  type IsAssigned,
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
} from '@sojourn/core/internal'
import { checkPeer, type Encryption, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { hasCaughtUp } from './caught-up.js'
import type { RegionHost } from './host.js'
import type { RegionSettings } from './options.js'
import type { Place } from './place.js'
import type { Probes } from './probes.js'
import { type RegionEventMap, RegionEvents } from './region-events.js'
import { OPEN_TIMEOUT_MS, Residence } from './residence.js'
import type { AskOwner } from './routing/router.js'
import type { OwnShard } from './shards/own-shard.js'
import type { Shards } from './shards/shards.js'
import { type RegionStatus, statusOf } from './status.js'

export class Region extends SessionCalls implements AtOnce, AsyncDisposable {
  /** @internal */
  readonly probes: Probes = { meter: undefined, wrote: undefined, closed: [] }
  readonly #settings: RegionSettings
  readonly #residence: Residence
  readonly #events: RegionEvents
  /** The options of shards that this process opens from now on. */
  #replica: RegionSettings['replica']
  #isCaughtUp = false
  #closing: Promise<void> | undefined

  private constructor(settings: RegionSettings, host: RegionHost) {
    super((call) => this.#perform(call))
    this.#settings = settings
    this.#replica = settings.replica
    this.#events = new RegionEvents(() => this.replicas.values())
    this.#residence = new Residence(settings, host, {
      replicaOptions: () => this.#replica,
      opened: (own) => this.#watch(own),
      moving: (status) => this.#events.moving(settings.region, status, !host.reportsMoves && !host.isCommand),
      failed: (error) => this.#events.failed(error),
    })
  }

  /** @internal Use `openRegion`. */
  static async open(settings: RegionSettings, host: RegionHost = {}): Promise<Region> {
    const region = new Region(settings, host)
    try {
      await region.#residence.open()
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  get #shards(): Shards {
    return this.#residence.current.shards
  }

  /** A session in memory is answered with a value, because promises would cost more than the read. */
  #perform(call: Call): unknown {
    const { meter } = this.probes
    return meter ? meter.time(call, this.#route) : this.#route(call)
  }

  readonly #route = (call: Call): unknown => {
    if (this.#closing) throw new SojournError('REPLICA_CLOSED', `the region ${JSON.stringify(this.region)} was closed`)
    return this.#residence.perform(call)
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
    const { unauthenticated, certificateExpiresAt } = this.#residence.port
    const { move } = this
    const shards = statusOf(this.#settings.region, this.#shards)
    return { ...shards, unauthenticated, certificateExpiresAt, ...(move && { move }) }
  }

  /**
   * For health checks: false from the start until every shard, in whichever process, holds the sessions of every peer
   * that it can reach. Then it stays true, also during a takeover.
   */
  async isCaughtUp(): Promise<boolean> {
    if (!this.#isCaughtUp && (await hasCaughtUp(this.#residence.current))) this.#isCaughtUp = true
    return this.#isCaughtUp
  }

  /** @internal See `RegionStatus`. */
  get move(): RegionStatus['move'] {
    return this.#residence.move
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

  #watch({ replica }: OwnShard): void {
    this.#bringUpToDate(replica)
    this.#events.watch(replica)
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
      await this.#residence.close()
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

  get limits(): Limits {
    return this.#settings.limits
  }

  /** The address of the link listener; undefined without `listen`. */
  get address(): Replica['address'] {
    return this.#residence.port.address
  }

  /** The replicas that this process runs, by the number of their shard. */
  get replicas(): ReadonlyMap<number, Replica> {
    return new Map(this.#shards.all.map(({ number, replica }) => [number, replica]))
  }

  /** @internal True if this process runs the session and has caught up, so that its events report all changes. */
  runs(key: SessionKey): boolean {
    return this.#residence.current.runs(key)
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
    if (!this.#residence.gone) await this.#shards.changed()
    if (this.#residence.gone) throw this.#residence.gone
  }

  /** @internal False while the storage does not answer, so that other processes may have taken the shards of this one over. */
  get isMember(): boolean {
    return this.#residence.isMember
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
  get place(): Place {
    return this.#residence.current.where.place
  }

  /** @internal The other regions, with their addresses. */
  get peers(): NonNullable<RegionSettings['replica']['peers']> {
    return this.#replica.peers ?? {}
  }

  /** This process. */
  get member(): Member {
    return this.#shards.member
  }

  /** @internal See `Replica.abandon`. */
  abandon(caller: object): void {
    for (const { replica } of this.#shards.all) replica.abandon(caller)
  }

  /** Those that this process is not handing over. */
  get #staying(): readonly Replica[] {
    return this.#shards.all.flatMap(({ isOpen, replica }) => (isOpen ? replica : []))
  }

  /** Adds a region to this process, as `Replica.addPeer` does. Call it in every process. @throws INVALID_OPTION */
  addPeer(region: string, url: string | null): void {
    const { secret = '', certificates } = this.#settings.links
    checkPeer({ region: this.region, secret, certificates }, region, url)
    for (const replica of this.#staying) replica.addPeer(region, url)
    this.#replica = { ...this.#replica, peers: { ...this.#replica.peers, [region]: url } }
  }

  /** Removes a region from this process, as `Replica.removePeer` does. Call it in every process. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const { [region]: known, ...peers } = this.#replica.peers ?? {}
    for (const replica of this.#staying) replica.removePeer(region)
    this.#replica = { ...this.#replica, peers }
    return known !== undefined
  }

  /** Applies what has changed while a replica was opened. */
  #bringUpToDate(replica: Replica): void {
    const { peers = {} } = this.#replica
    for (const known of Object.keys(replica.status().links)) if (!Object.hasOwn(peers, known)) replica.removePeer(known)
    for (const [region, url] of Object.entries(peers)) replica.addPeer(region, url)
  }

  /** Seals the shards of this process anew, as `Replica.rekey` does. Call it in every process. */
  async rekey(encryption?: Encryption): Promise<void> {
    if (encryption !== undefined) this.#replica = { ...this.#replica, encryption }
    await Promise.all(this.#staying.map((replica) => replica.rekey(encryption)))
    await this.#residence.restartCopies()
  }

  /** @internal Sends a request to another process, which answers it with `RegionHost.answer`. */
  ask(process: Member, request: unknown): AsyncIterable<Uint8Array> {
    return this.#residence.current.processes.ask(process, request)
  }

  /** @internal See `Router.askOwners`. */
  askOwners<T>(shards: readonly number[], ask: AskOwner<T>, timeoutMs: number): Promise<ReadonlyMap<number, T>> {
    return this.#residence.current.router.askOwners(shards, ask, timeoutMs)
  }
}
