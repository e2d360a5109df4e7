/**
 * Wires the parts of a region, starts each call, and has the members that only Sojourn's own servers, gateways and
 * middleware use. `region.ts` adds the public API.
 */
import {
  type AnyData,
  blameClockOf,
  Call,
  hasTracer,
  type IsAssigned,
  type MaybePromise,
  type ReadOptions,
  type ReplaceOptions,
  type Session,
  SessionCalls,
  type SessionKey,
  type SharedStorage,
  SojournError,
  type SyncSessionCalls,
  sleep,
  type TouchOptions,
  traceCall,
} from '@sojourn/core/internal'
import type { ReplicaEvents, ShardReport } from '@sojourn/replica'
import type { Probe } from '@sojourn/wire'
import { joinStatuses } from './admin/joined-status.js'
import { DesiredSettings } from './desired.js'
import { HealthCheck } from './health/health-check.js'
import { type OwnerReport, OwnerReports } from './health/owner-reports.js'
import { probeShards } from './health/probe-shards.js'
import { ReadPacer } from './health/read-pacer.js'
import { waitingReasons } from './health/reasons.js'
import { RegionPhase } from './health/region-phase.js'
import type { RegionHost } from './host.js'
import { Keeping } from './keeper/keeping.js'
import type { Membership, RegionContext } from './membership.js'
import { recordMigration } from './migration.js'
import type { RegionSettings } from './options.js'
import { Placement } from './placement.js'
import type { Probes } from './probes.js'
import { RegionEvents } from './region-events.js'
import type { OwnShard } from './shards/own-shard.js'
import { OwnerDelay } from './shards/owner-delay.js'
import type { Shards } from './shards/shards.js'
import type { RegionStatus } from './status.js'

const HANDOVER_POLL_MS = 25

interface WiredParts {
  readonly placement: Placement
  readonly events: RegionEvents
  readonly desired: DesiredSettings
  readonly phase: RegionPhase
  readonly ownerReports: OwnerReports
  readonly keeping: Keeping | undefined
}

export abstract class RegionInternals<D extends object> extends SessionCalls<D> implements SyncSessionCalls {
  /** @internal */
  readonly probes: Probes = { meter: undefined, onWrite: undefined, onFault: undefined, onClose: [] }
  /** @internal */
  readonly isKeeper: boolean
  /** @internal */
  readonly readiness: HealthCheck
  /** @internal */
  protected isDraining = false
  /** @internal */
  protected closing: Promise<void> | undefined
  /** These are private and have getters, so that logging a region prints no secret. */
  readonly #settings: RegionSettings
  readonly #parts: WiredParts
  readonly #readPacer: ReadPacer

  abstract drain(): void

  protected constructor(settings: RegionSettings, host: RegionHost) {
    super((call) => this.#observe(call))
    this.#settings = settings
    this.isKeeper = host.keeperId !== undefined
    const events = new RegionEvents(settings, host, this.probes, () => this.ownShards.map(({ replica }) => replica))
    const desired = new DesiredSettings(settings, events.emitFault)
    const phase = new RegionPhase(
      {
        settings,
        host,
        onError: events.emitFault,
        peers: () => Object.keys(this.peers),
        onReturn: () => this.#parts.ownerReports.renew(),
        warn: (text) => events.warn('SOJOURN_LINK', text),
      },
      () => this.membership,
    )
    const onShardOpened = (ownShard: OwnShard) => {
      events.watch(ownShard.replica)
      desired.apply(ownShard)
      if (ownShard.syncTracker.isFilling) settings.clock.soon(phase.onShardChange)
    }
    const ownerDelay = new OwnerDelay(settings.clock, {
      onSample: (seconds) => this.probes.onOwnerDelay?.(seconds),
      onBusy: (text) => events.warn('SOJOURN_BUSY_OWNER', text),
    })
    this.probes.onClose.push(() => ownerDelay.close(), blameClockOf(settings.clock).watch())
    this.#readPacer = new ReadPacer({
      clock: settings.clock,
      perform: (call) => this.#observe(call),
      isNeeded: () => this.#shards.hasExpiringLeases || this.#shards.roster.members.length > 1,
    })
    const ownerReports = new OwnerReports(settings, () => this.membership, events.emitFault)
    const replicaOptions = () => desired.replicaOptions
    const isDraining = () => this.isDraining
    const options = settings.location.isDirectory ? host.keeperOptions : undefined
    const keeping =
      options && new Keeping({ settings, options, desired, events, isDraining, membership: () => this.membership })
    const context: RegionContext = {
      settings,
      host,
      replicaOptions,
      onShardOpened,
      isDraining,
      keeping,
      onError: events.emitFault,
      warn: (code, message) => events.warn(code, message),
      onCalled: ownerDelay.onCalled,
      phase,
    }
    const placement = new Placement(context, (status) => events.emitMove(status))
    this.#parts = { placement, events, desired, phase, ownerReports, keeping }
    this.readiness = this.#createHealthCheck(host)
  }

  #createHealthCheck(host: RegionHost): HealthCheck {
    return new HealthCheck({
      replica: () =>
        joinStatuses(
          this.#settings.region,
          this.#shards.all.map(({ replica }) => replica.status()),
        ),
      catchUpReasons: () => [
        ...new Set([...waitingReasons(this.#parts.phase.waitingShards), ...this.#parts.ownerReports.reasons]),
      ],
      isRemoved: host.readiness?.isRemoved ?? (() => false),
      isMember: () => !this.#shards.leases.isStorageAway,
      openingError: () => this.#shards.storage.goneError ?? this.#shards.keyError ?? this.#lastingOpeningError,
      storage: () => ({
        isStorageBroken: this.#shards.all.some(({ store }) => store.isRefusingEssentials),
        pausedPeers: this.#shards.all.map(({ syncTracker }) => syncTracker.pausedPeers),
      }),
      placement: () =>
        this.#parts.placement.movedAwayError
          ? { hasMovedAway: true }
          : { ownerFaults: this.membership.ownerHealth.reasons },
    })
  }

  get #shards(): Shards {
    return this.membership.shards
  }

  /** A region without peers stays healthy while it serves any shard, because its users have nowhere else to go. */
  get #lastingOpeningError(): Error | undefined {
    const { failures, roster } = this.#shards
    const servesAny = roster.owners.some((owner, shard) => owner !== undefined && failures.countOf(shard) === 0)
    return servesAny && Object.keys(this.peers).length === 0 ? undefined : failures.lastingError
  }

  /** Every call starts here. A cached session is returned synchronously, because a promise costs more than the read. */
  #observe(call: Call): unknown {
    const { meter } = this.probes
    if (hasTracer())
      return traceCall(call, this.#settings.levels, () => (meter ? meter.time(call, this.#admit) : this.#admit(call)))
    return meter ? meter.time(call, this.#admit) : this.#admit(call)
  }

  readonly #admit = (call: Call): unknown => {
    this.checkOpen()
    const { goneError } = this.#shards.storage
    if (goneError) throw goneError
    const lacksTimeout = call.name === 'create' && call.options?.idleTimeout === undefined
    return this.#parts.placement.callTarget.allShards.dispatch(
      lacksTimeout ? call.with(this.#settings.lifetimes.createOptions) : call,
    )
  }

  /** @internal */
  protected checkOpen(): void {
    if (this.closing)
      throw new SojournError(
        'REPLICA_CLOSED',
        `the region ${JSON.stringify(this.#settings.region)} was closed. Close it only after the last request`,
      )
  }

  /** @internal Like `get`, but may return synchronously. */
  getNow<T extends object = AnyData>(
    id: string,
    options?: ReadOptions,
    isAborted?: () => boolean,
  ): MaybePromise<Session<T> | undefined> {
    const call = new Call('get', [id, options], undefined, isAborted)
    return this.#readPacer.read(call) as MaybePromise<Session<T> | undefined>
  }

  /** @internal Like `touch`, but may return synchronously. */
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined> {
    return this.#observe(new Call('touch', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal Like `replace`, but may return synchronously. */
  replaceNow<T extends object = AnyData>(
    id: string,
    next: T,
    options?: ReplaceOptions,
    isAssigned?: IsAssigned,
  ): MaybePromise<Session<T>> {
    return this.#observe(new Call('replace', [id, next, options], isAssigned)) as MaybePromise<Session<T>>
  }

  /** @internal The health and options of this process, for processes without shards. */
  get ownReport(): OwnerReport {
    const reasons = this.readiness.shardReasons()
    // A process that has just got its first shard still gives the reasons that it adopted from the previous owner.
    const ofStorage = [...this.readiness.storageReasons(), ...this.#parts.ownerReports.storageReasons]
    const storageReasons = reasons.filter((reason) => ofStorage.includes(reason))
    return { reasons, options: this.#settings.ownerOptions, storageReasons, hasImpairedShard: this.#hasImpairedShard }
  }

  /** @internal The progress of a move, without the cost of {@link status}. */
  get move(): RegionStatus['move'] {
    return this.#parts.placement.move
  }

  /** @internal Reads the roster, which may otherwise be a second old. @throws STORE_MOVED */
  async refresh(): Promise<void> {
    if (this.closing) return
    this.#shards.requestStep()
    if (!this.#parts.placement.movedAwayError) await this.#shards.nextChange()
    if (this.#parts.placement.movedAwayError) throw this.#parts.placement.movedAwayError
  }

  /** @internal */
  get settings(): RegionSettings {
    return this.#settings
  }

  /** @internal This process's membership in the region's current location. A move replaces it. */
  get membership(): Membership {
    return this.#parts.placement.current
  }

  /** @internal The shards that this process runs. It has none before it has joined the region. */
  protected get ownShards(): readonly OwnShard[] {
    return (this.membership as Membership | undefined)?.shards.all ?? []
  }

  /** @internal Undefined unless this process is an app in a directory, and leaves the choice of owners to Sojourn. */
  get keeping(): Keeping | undefined {
    return this.#parts.keeping
  }

  /** @internal Like `on`, but without the events of this process's keeper. */
  onOwnShards<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    this.#parts.events.on(name, listener as never, false)
  }

  /** @internal The other regions, with their addresses. */
  get peers(): NonNullable<RegionSettings['replica']['peers']> {
    return this.#parts.desired.replicaOptions.peers ?? {}
  }

  /** @internal */
  protected get parts(): WiredParts {
    return this.#parts
  }

  /** @internal */
  timeLockWait(wait: () => Promise<void>): Promise<void> {
    return this.probes.meter?.timeLockWait(wait) ?? wait()
  }

  /** @internal */
  unhealthyReasons(): string[] {
    return this.readiness.reasons()
  }

  /** @internal True if clients should prefer another server. That can also be the case while this one is healthy. */
  isImpaired(): boolean {
    return this.unhealthyReasons().length > 0 || this.#hasImpairedShard || this.#parts.ownerReports.hasImpairedShard
  }

  get #hasImpairedShard(): boolean {
    return this.#shards.all.some(({ replica }) => replica.isImpaired())
  }

  /** @internal */
  probeShards(probe: Probe, signal: AbortSignal): Promise<ShardReport[]> {
    return probeShards(this.membership, probe, signal)
  }

  /**
   * @internal Drains, and resolves when the shards have left, when no process could take them, or after `maxMs`. A drain
   * frees shards only as fast as others open them, while `close` frees them all, and their calls wait.
   */
  async handOver(maxMs: number): Promise<void> {
    const { clock } = this.settings
    const deadline = clock.monotonic() + maxMs
    this.drain()
    const isWorthWaiting = () =>
      this.#shards.all.length > 0 && this.membership.hasReplacement && !this.#shards.leases.isStorageAway
    while (isWorthWaiting() && clock.monotonic() < deadline) await sleep(clock, HANDOVER_POLL_MS, true)
  }

  /** @internal True if this process runs the session and has caught up, so that its events report all changes. */
  runs(key: SessionKey): boolean {
    return this.membership.served.runs(key)
  }

  /** @internal The latest states of this process's sessions, for the caches of clients. */
  get states(): Pick<Shards, 'latest'> {
    return this.membership.shards
  }

  /** @internal */
  get storage(): SharedStorage {
    return this.#shards.storage
  }

  /** @internal Called at the first read of a previous store. */
  async onMigration(syncsWithRedis: boolean): Promise<void> {
    await recordMigration(this.storage, syncsWithRedis)
  }

  /** @internal Completes the waiting calls of a client that has disconnected. */
  abandon(caller: object): void {
    for (const { replica } of this.#shards.all) replica.abandon(caller)
  }
}
