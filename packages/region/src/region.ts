/** The session API of a region whose sessions are run by several processes. */
import {
  type AnyData,
  type AtOnce,
  assignedIn,
  CALLS,
  type CallName,
  type CreateOptions,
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
  sessionKey,
  type TouchOptions,
} from '@sojourn/core/internal'
import { checkPeer, type Encryption, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { shardOf } from '@sojourn/wire'
import type { RegionHost } from './host.js'
import type { RegionLinks } from './links/region-links.js'
import { joinRegion } from './membership.js'
import type { RegionSettings } from './options.js'
import { RegionEvents } from './region-events.js'
import { AllShards } from './routing/all-shards.js'
import type { Processes } from './routing/processes.js'
import { Router } from './routing/router.js'
import { SubjectLimit } from './routing/subject-limit.js'
import { keyIn } from './shard-number.js'
import type { OwnShard } from './shards/own-shard.js'
import type { Shards } from './shards/shards.js'
import { type RegionStatus, statusOf } from './status.js'

/** How long the first opening of the shards may take, and how long closing keeps the process alive. */
const OPEN_TIMEOUT_MS = 60_000

export class Region extends SessionCalls implements AtOnce, AsyncDisposable {
  readonly #settings: RegionSettings
  readonly #shards: Shards
  readonly #processes: Processes
  readonly #links: RegionLinks
  readonly #router: Router
  readonly #events: RegionEvents
  readonly #all: AllShards
  /** Undefined if there is none, or if a single replica keeps it. */
  readonly #limit: SubjectLimit | undefined
  /** Sessions created by this process, to spread them evenly. */
  #created = 0
  /** The options of shards that this process opens from now on. */
  #replica: RegionSettings['replica']
  #closing: Promise<void> | undefined

  private constructor(settings: RegionSettings, shards: Shards, processes: Processes, links: RegionLinks) {
    super((name, args) => {
      try {
        return this.#perform(name, args)
      } catch (error) {
        return Promise.reject(error)
      }
    })
    this.#settings = settings
    this.#replica = settings.replica
    this.#shards = shards
    this.#processes = processes
    this.#links = links
    this.#events = new RegionEvents(() => this.replicas.values())
    this.#router = new Router({ ...settings, shards, processes })
    this.#all = new AllShards(
      shards.count,
      (id) => shardOf(sessionKey(id), shards.count),
      (shard, name, args) => this.#onShard(shard, name, args),
      (shard, name, args) => this.#router.list(shard, name, args),
    )
    const { maxPerSubject: max, atLimit } = settings
    this.#limit =
      max === undefined || shards.count === 1
        ? undefined
        : new SubjectLimit({
            max,
            atLimit,
            sessionsOf: (subject) => this.sessionsOf(subject),
            end: (handle, options) => this.endHandle(handle, options),
            failed: (error) => this.#events.failed(error),
          })
  }

  /** @internal Use `openRegion`. */
  static async open(settings: RegionSettings, host: RegionHost = {}): Promise<Region> {
    let region: Region | undefined
    const { shards, processes, links, ready } = await joinRegion(settings, host, {
      replicaOptions: () => region!.#replica,
      opened: (own) => region!.#watch(own),
      failed: (error) => (region ? region.#events.failed(error) : undefined),
    })
    region = new Region(settings, shards, processes, links)
    try {
      await links.listen()
      await ready(settings.clock.monotonic() + OPEN_TIMEOUT_MS)
      await links.check((...asked) => processes.ask(...asked))
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  #perform(name: CallName, args: readonly unknown[]): unknown {
    this.#open()
    const { count } = this.#shards
    if (count === 1) return this.#onShard(0, name, args)
    if (CALLS[name].about === 'many') return this.#router.track(this.#all.perform(name, args))
    const key = keyIn(name, args)
    const shard = key === undefined ? this.#shardForNew() : shardOf(key, count)
    const subject = (args[1] as CreateOptions | undefined)?.subject
    if (this.#limit === undefined || subject === undefined) return this.#onShard(shard, name, args)
    return this.#router.track(this.#limit.check(subject, key).then(() => this.#onShard(shard, name, args)))
  }

  #onShard(shard: number, name: CallName, args: readonly unknown[]): unknown {
    if (CALLS[name].gives === 'list') return this.#router.list(shard, name, args)
    // A copy of a session is there at once.
    return Promise.resolve(this.#router.perform(shard, name, () => args))
  }

  /** New sessions go to shards that this process runs, if there are any. */
  #shardForNew(): number {
    const { all, count } = this.#shards
    this.#created++
    return all.length === 0 ? this.#created % count : all[this.#created % all.length]!.number
  }

  /** Calls the replica directly, if it runs in this process. */
  #atOnce<T>(
    name: CallName,
    id: string,
    args: () => readonly unknown[],
    call: (replica: Replica) => MaybePromise<T>,
  ): MaybePromise<T> {
    this.#open()
    const { count } = this.#shards
    const shard = count === 1 ? 0 : shardOf(sessionKey(id), count)
    return this.#router.perform(shard, name, args, call) as MaybePromise<T>
  }

  /** A session in memory is read without the promises of a routed call, which would cost more than the read. */
  override async get<T extends object = AnyData>(id: string, options?: ReadOptions): Promise<Session<T> | undefined> {
    return this.getNow<T>(id, options)
  }

  /** @internal See `AtOnce`. */
  getNow<T extends object = AnyData>(id: string, options?: ReadOptions): MaybePromise<Session<T> | undefined> {
    return this.#atOnce(
      'get',
      id,
      () => [id, options],
      (replica) => replica.getNow<T>(id, options),
    )
  }

  /** @internal See `AtOnce`. */
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined> {
    return this.#atOnce(
      'touch',
      id,
      () => [id, options],
      (replica) => replica.touchNow<T>(id, options),
    )
  }

  /** @internal See `AtOnce`. */
  replaceNow<T extends object = AnyData>(
    id: string,
    next: T,
    options: ReplaceOptions = {},
    isAssigned?: IsAssigned,
  ): MaybePromise<Session<T>> {
    const args = () => [
      id,
      next,
      isAssigned ? { ...options, assigned: assignedIn(options.base, next, isAssigned) } : options,
    ]
    return this.#atOnce('replace', id, args, (replica) => replica.replaceNow<T>(id, next, options, isAssigned))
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
    const { unauthenticated, certificateExpiresAt } = this.#links
    return { ...statusOf(this.#settings.region, this.#shards), unauthenticated, certificateExpiresAt }
  }

  /** Listens to the events of the shards that this process runs. Each event is emitted in one process of the region. */
  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this {
    this.#events.on(name, listener)
    return this
  }

  off<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this {
    this.#events.off(name, listener)
    return this
  }

  #watch({ replica }: OwnShard): void {
    this.#bringUpToDate(replica)
    this.#limit?.watch(replica)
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
      for (const part of [this.#router, this.#shards, this.#links, this.#processes]) await part.close()
    } finally {
      alive.cancel()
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
    return this.#links.address
  }

  /** The replicas that this process runs, by the number of their shard. */
  get replicas(): ReadonlyMap<number, Replica> {
    return new Map(this.#shards.all.map(({ number, replica }) => [number, replica]))
  }

  /** @internal True if this process runs the session, so that its events report all changes. */
  runs(key: SessionKey): boolean {
    return this.#shards.own(shardOf(key, this.#shards.count))?.isOpen === true
  }

  /** The processes of the region, and the owners of its shards. */
  get roster(): Roster {
    return this.#shards.roster
  }

  /** @internal Reads the roster, which is up to a second old otherwise. */
  async refresh(): Promise<void> {
    if (this.#closing) return
    this.#shards.poke()
    await this.#shards.changed()
  }

  /** @internal False while the storage does not answer, so that other processes may have taken the shards of this one over. */
  get isMember(): boolean {
    return this.#shards.isHeld()
  }

  /** @internal */
  get storage(): SharedStorage {
    return this.#shards.storage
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
  }

  /** @internal Sends a request to another process, which answers it with `RegionHost.answer`. */
  ask(process: Member, request: unknown): AsyncIterable<Uint8Array> {
    return this.#processes.ask(process, request)
  }

  #open(): void {
    if (this.#closing) throw new SojournError('REPLICA_CLOSED', `the region ${JSON.stringify(this.region)} was closed`)
  }
}
