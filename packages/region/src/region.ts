/** The object that `openRegion` returns: the whole session API, whichever process of the region runs a session. */
import {
  type AnyData,
  blameClockOf,
  Call,
  hasTracer,
  type IsAssigned,
  type Lifetimes,
  type Limits,
  type MaybePromise,
  type Member,
  type ReadOptions,
  type ReplaceOptions,
  type Roster,
  type Session,
  SojournError,
  type SyncSessionCalls,
  type TouchOptions,
  traceCall,
} from '@sojourn/core/internal'
import { cookieKeysOf, type Encryption, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { joinStatuses } from './admin/joined-status.js'
import { DesiredSettings } from './desired.js'
import { type Health, HealthCheck } from './health/health-check.js'
import { OwnerReports } from './health/owner-reports.js'
import { ReadPacer } from './health/read-pacer.js'
import { waitingReasons } from './health/reasons.js'
import { RegionPhase } from './health/region-phase.js'
import type { RegionHost } from './host.js'
import { proveKeys } from './key-proof.js'
import type { Membership, RegionContext } from './membership.js'
import type { RegionSettings } from './options.js'
import { OPEN_TIMEOUT_MS, Placement } from './placement.js'
import { type RegionEventMap, RegionEvents } from './region-events.js'
import { RegionInternals } from './region-internals.js'
import { OwnerDelay } from './routing/owner-delay.js'
import type { OwnShard } from './shards/own-shard.js'
import type { Shards } from './shards/shards.js'
import { memoryStatus, type RegionStatus } from './status.js'

export class Region<D extends object = AnyData>
  extends RegionInternals<D>
  implements SyncSessionCalls, AsyncDisposable
{
  readonly #settings: RegionSettings
  readonly #placement: Placement
  readonly #events: RegionEvents
  readonly #desired: DesiredSettings
  readonly #phase: RegionPhase
  readonly #readPacer: ReadPacer
  /** Undefined in a process that may run shards. */
  readonly #ownerReports: OwnerReports | undefined
  /** @internal */
  readonly readiness: HealthCheck
  #hasOpened = false
  #isDraining = false
  #closing: Promise<void> | undefined

  private constructor(settings: RegionSettings, host: RegionHost) {
    super((call) => this.#perform(call))
    this.#settings = settings
    const events = new RegionEvents(settings, host, this.probes, () => this.replicas.values())
    const desired = new DesiredSettings(settings, events.emitFault)
    const phase = new RegionPhase(
      {
        settings,
        host,
        onError: events.emitFault,
        peers: () => Object.keys(this.peers),
        onReturn: () => this.#ownerReports?.renew(),
        warn: (text) => events.warn('SOJOURN_LINK', text),
      },
      () => this.membership,
    )
    const onShardOpened = (ownShard: OwnShard) => {
      events.watch(ownShard.replica)
      desired.apply(ownShard)
      if (ownShard.standings.isFilling) settings.clock.soon(phase.onShardChange)
    }
    const ownerDelay = new OwnerDelay(settings.clock, {
      onSample: (seconds) => this.probes.onOwnerDelay?.(seconds),
      onBusy: (text) => events.warn('SOJOURN_BUSY_OWNER', text),
    })
    this.probes.onClose.push(() => ownerDelay.close(), blameClockOf(settings.clock).watch())
    this.#events = events
    this.#desired = desired
    this.#phase = phase
    this.#readPacer = new ReadPacer({
      clock: settings.clock,
      perform: (call) => this.#perform(call),
      isNeeded: () => this.#shards.hasExpiringLeases || this.roster.members.length > 1,
    })
    if (!settings.processes.runsShards)
      this.#ownerReports = new OwnerReports(settings, () => this.membership, events.emitFault)
    const replicaOptions = () => desired.replicaOptions
    const context: RegionContext = {
      settings,
      host,
      replicaOptions,
      onShardOpened,
      isDraining: () => this.#isDraining,
      onError: events.emitFault,
      onCalled: ownerDelay.onCalled,
      phase,
    }
    this.#placement = new Placement(context, (status) => events.emitMove(status))
    this.readiness = this.#createHealthCheck(host)
  }

  #createHealthCheck(host: RegionHost): HealthCheck {
    return new HealthCheck({
      replica: () =>
        joinStatuses(
          this.region,
          this.#shards.all.map(({ replica }) => replica.status()),
        ),
      catchUpReasons: () => [
        ...new Set([...waitingReasons(this.#phase.waitingShards), ...(this.#ownerReports?.reasons ?? [])]),
      ],
      isRemoved: host.readiness?.isRemoved ?? (() => false),
      isMember: () => !this.#shards.leases.isStorageAway,
      openingError: () => this.#shards.keyError,
      isStorageBroken: () => this.#shards.all.some(({ store }) => store.isRefusingEssentials),
      placement: () =>
        this.#placement.movedAwayError ? { hasMovedAway: true } : { ownerFaults: this.membership.ownerHealth.reasons },
    })
  }

  /** @internal Use `openRegion`. */
  static async open(settings: RegionSettings, host: RegionHost = {}): Promise<Region> {
    const region = new Region(settings, host)
    try {
      if (!host.isCommand) await region.#desired.fetchKeys()
      await region.#placement.open()
      const { encryption } = region.#desired.replicaOptions
      if (encryption && settings.processes.runsShards && !host.isCommand)
        await proveKeys(region.membership, encryption, settings.clock)
      region.#hasOpened = true
      region.#phase.watch()
      await region.#ownerReports?.start()
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  get #shards(): Shards {
    return this.#placement.current.shards
  }

  /** Every call starts here. A cached session is returned synchronously, because a promise costs more than the read. */
  #perform(call: Call): unknown {
    const { meter } = this.probes
    if (hasTracer())
      return traceCall(call, this.levels, () => (meter ? meter.time(call, this.#route) : this.#route(call)))
    return meter ? meter.time(call, this.#route) : this.#route(call)
  }

  readonly #route = (call: Call): unknown => {
    this.#checkOpen()
    const lacksTimeout = call.name === 'create' && call.options?.idleTimeout === undefined
    return this.#placement.callTarget.perform(lacksTimeout ? call.with(this.#settings.createOptions) : call)
  }

  #checkOpen(): void {
    if (this.#closing)
      throw new SojournError(
        'REPLICA_CLOSED',
        `the region ${JSON.stringify(this.region)} was closed. Close it only after the last request`,
      )
  }

  /** @internal Like `get`, but may return synchronously. */
  getNow<T extends object = AnyData>(
    id: string,
    options?: ReadOptions,
    isAborted?: () => boolean,
  ): MaybePromise<Session<T> | undefined> {
    return this.#readPacer.read(new Call('get', [id, options], undefined, isAborted)) as MaybePromise<
      Session<T> | undefined
    >
  }

  /** @internal Like `touch`, but may return synchronously. */
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined> {
    return this.#perform(new Call('touch', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal Like `replace`, but may return synchronously. */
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
    // Each read of a key asks for the time, and listing all shards would cost more than that read.
    for (let shard = 0; shard < this.#shards.count; shard++) {
      const own = this.#shards.own(shard)
      if (own) return own.replica.now()
    }
    return this.#settings.clock.now()
  }

  override get answersWithinMs(): number {
    return this.membership.router.timeoutPolicy.maxMs
  }

  get region(): string {
    return this.#settings.region
  }

  /** Returns the region's processes, and the owner and status of each shard. */
  status(): RegionStatus {
    const { region, roster, member, move } = this
    const shards = Array.from({ length: this.#shards.count }, (_, number) => {
      const replica = this.#shards.own(number)?.replica.status()
      return replica ? { number, process: member.id, replica } : { number, process: roster.owners[number]?.id }
    })
    const { unauthenticated } = this.#placement.linkPort
    const certificateExpiresAt = this.#settings.links.certificates?.files.expiresAt
    const replicas = shards.flatMap(({ replica }) => replica ?? [])
    const memory = memoryStatus(this.#settings.memory, replicas, this.membership.processes.copiesBytes)
    return {
      region,
      processes: roster.members.map((process) => {
        const passedOver = this.membership.candidacy.passedOverReason(process.id)
        return passedOver ? { ...process, passedOver } : process
      }),
      shards,
      waitingCalls: this.membership.router.waitingCount,
      memory,
      unauthenticated,
      certificateExpiresAt,
      ...(move && { move }),
    }
  }

  /**
   * For health checks: tells whether this process can serve a session now, and otherwise why not.
   * @example app.get('/health', (_req, res) => res.sendStatus(sessions.health().isHealthy ? 200 : 503))
   */
  health(): Health {
    const reason = this.unhealthyReasons().join('; ')
    return reason === '' ? { isHealthy: true } : { isHealthy: false, reason }
  }

  /**
   * False after a start or an absence, until every shard in every process has the sessions of all peers that it can
   * reach. It stays true during a takeover.
   */
  isCaughtUp(): Promise<boolean> {
    return this.#phase.isCaughtUp()
  }

  /** @internal The progress of a move, without the cost of {@link status}. */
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

  /**
   * Begins the stop of this process: `health()` turns false, and other processes take over its shards. All calls keep
   * working until {@link close}, so it no longer matters to the others if an open stream delays that until a kill.
   * While no other process can take the shards, this one keeps them.
   * @example
   * process.once('SIGTERM', () => {
   *   sessions.drain()
   *   server.close(() => sessions.close())
   * })
   */
  drain(): void {
    if (this.#closing) return
    this.#isDraining = true
    this.readiness.stop('the process is stopping')
    this.#shards.requestStep()
  }

  /** Answers the open calls, hands the shards of this process over to others, and closes its connections. */
  close(): Promise<void> {
    this.readiness.stop('the region was closed')
    this.#phase.close()
    this.#ownerReports?.close()
    this.#events.close()
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // This timer keeps the process alive during the handover, because its connections to the others do not.
    const keepAlive = this.#settings.clock.after(OPEN_TIMEOUT_MS, () => {})
    keepAlive.hold()
    // A region that failed to open has no shards to ask for.
    const replicas = this.#hasOpened ? [...this.replicas.values()] : []
    try {
      await this.#placement.close()
      await this.#events.warnOfUnsentLogouts(replicas)
    } finally {
      keepAlive.cancel()
      for (const onClose of this.probes.onClose) onClose()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The default consistency levels of calls. */
  get levels(): RegionSettings['levels'] {
    return this.#settings.levels
  }

  /** The keys for `session({ cookie: { keys } })`, from `secret` and `acceptedSecret`. Undefined without a secret. */
  get cookieKeys(): Uint8Array[] | undefined {
    return cookieKeysOf(this.#settings.replica)
  }

  get limits(): Limits {
    return this.#settings.limits
  }

  /** The address of the link listener; undefined without `listen`. */
  get address(): Replica['address'] {
    return this.#placement.linkPort.address
  }

  /** The replicas that this process runs, by the number of their shard. */
  get replicas(): ReadonlyMap<number, Replica> {
    return new Map(this.#shards.all.map(({ number, replica }) => [number, replica]))
  }

  /** The processes of the region, and the owners of its shards. */
  get roster(): Roster {
    return this.#shards.roster
  }

  /** @internal Reads the roster, which may otherwise be a second old. @throws STORE_MOVED */
  async refresh(): Promise<void> {
    if (this.#closing) return
    this.#shards.requestStep()
    if (!this.#placement.movedAwayError) await this.#shards.nextChange()
    if (this.#placement.movedAwayError) throw this.#placement.movedAwayError
  }

  /** @internal */
  get settings(): RegionSettings {
    return this.#settings
  }

  /** @internal This process's membership in the region's current location. A move replaces it. */
  get membership(): Membership {
    return this.#placement.current
  }

  /** @internal The other regions, with their addresses. */
  get peers(): NonNullable<RegionSettings['replica']['peers']> {
    return this.#desired.replicaOptions.peers ?? {}
  }

  /** This process. */
  get member(): Member {
    return this.#shards.member
  }

  /** Adds a peer region, as `Replica.addPeer` does. Call it in every process. @throws INVALID_OPTION */
  addPeer(region: string, url: string | null): void {
    this.#desired.addPeer(region, url)
    this.#applyDesired()
  }

  /** Removes a peer region, as `Replica.removePeer` does. Call it in every process. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const wasKnown = this.#desired.removePeer(region)
    this.#applyDesired()
    return wasKnown
  }

  #applyDesired(): void {
    for (const ownShard of this.#shards.all) if (!ownShard.isLeaving) this.#desired.apply(ownShard)
  }

  /**
   * Re-encrypts this process's shards, as `Replica.rekey` does, and those that it takes over later. Call it in every
   * process: when all calls have resolved, the old keys are no longer needed.
   * @throws the errors of `Replica.rekey`; UNAVAILABLE if a shard has no owner that answers
   */
  async rekey(encryption?: Encryption): Promise<void> {
    await this.#desired.setKeys(encryption)
    this.#shards.forgetKeyError()
    if (!this.#settings.processes.runsShards)
      this.#events.warn(
        'SOJOURN_NO_REKEY',
        'rekey() changes nothing in a process with processes.runsShards set to false. Call it where the shards run, or run `sojourn rekey` for servers',
      )
    await this.#placement.outgoingMove?.restartCopies()
    await this.#desired.waitForRekey(() => {
      this.#checkOpen()
      if (this.#placement.movedAwayError) throw this.#placement.movedAwayError
      return this.#placement.current
    })
  }
}
