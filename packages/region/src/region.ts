/**
 * The object that `openRegion` returns: the whole session API, whichever process of the region runs a session.
 *
 * It wires the parts of a region, and starts each call. The public API follows, and then the members that only
 * Sojourn's own servers, gateways and middleware use.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  type AnyData,
  blameClockOf,
  Call,
  checkOptions,
  type Data,
  DURATION_RULE,
  hasTracer,
  type Lifetimes,
  type Limits,
  type MaybePromise,
  type Member,
  optionalDuration,
  optionTable,
  type ReadOptions,
  type ReplaceOptions,
  type Roster,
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
import { cookieKeysOf, type Encryption, type Replica, type ReplicaEvents, type ShardReport } from '@sojourn/replica'
import { type Probe, shardOf } from '@sojourn/wire'
import { ALL_DATA, type InspectedSession, inspectedSession } from './admin/inspected-session.js'
import { joinStatuses } from './admin/joined-status.js'
import { waitForReplication } from './admin/replication-wait.js'
import { WholeRegion } from './admin/whole-region.js'
import { DesiredSettings } from './desired.js'
import { type Health, HealthCheck } from './health/health-check.js'
import { type OwnerReport, OwnerReports } from './health/owner-reports.js'
import { probeShards } from './health/probe-shards.js'
import { ReadPacer } from './health/read-pacer.js'
import { waitingReasons } from './health/reasons.js'
import { RegionPhase } from './health/region-phase.js'
import type { RegionHost } from './host.js'
import { Keeping } from './keeper/keeping.js'
import { proveKeys } from './key-proof.js'
import type { Membership, RegionContext } from './membership.js'
import { recordMigration } from './migration.js'
import type { RegionSettings } from './options.js'
import { OPEN_TIMEOUT_MS, Placement } from './placement.js'
import type { Probes } from './probes.js'
import { type RegionEventMap, RegionEvents } from './region-events.js'
import type { OwnShard } from './shards/own-shard.js'
import { OwnerDelay } from './shards/owner-delay.js'
import type { Shards } from './shards/shards.js'
import { memoryStatus, type RegionStatus, recordTotals } from './status.js'

const INSPECT = Symbol.for('nodejs.util.inspect.custom')

const REPLICATED_OPTIONS = optionTable({ timeout: DURATION_RULE })
/** Twice the default of `links.maxReconnectDelay`, so that a peer has time to dial again after a partition. */
const REPLICATED_TIMEOUT_MS = 10_000
const HANDOVER_POLL_MS = 25

export class Region<D extends object = AnyData> extends SessionCalls<D> implements SyncSessionCalls, AsyncDisposable {
  /** @internal */
  readonly probes: Probes = { meter: undefined, onWrite: undefined, onFault: undefined, onClose: [] }
  /** @internal */
  readonly isKeeper: boolean
  /** @internal */
  readonly readiness: HealthCheck
  /** These are private and have getters, so that logging a region prints no secret. */
  readonly #settings: RegionSettings
  readonly #placement: Placement
  readonly #events: RegionEvents
  readonly #desired: DesiredSettings
  readonly #phase: RegionPhase
  readonly #ownerReports: OwnerReports
  readonly #keeping: Keeping | undefined
  readonly #readPacer: ReadPacer
  readonly #users: RegionHost['users']
  #hasOpened = false
  #isDraining = false
  #closing: Promise<void> | undefined

  /** @internal Use `openRegion`. */
  static async open(
    settings: RegionSettings,
    host: RegionHost = {},
    prepare?: (region: Region) => void,
  ): Promise<Region> {
    const region = new Region(settings, host)
    const desired = region.#desired
    try {
      prepare?.(region)
      if (!host.isCommand) await desired.fetchKeys()
      await region.#placement.open()
      const { encryption } = desired.replicaOptions
      if (encryption && settings.processes.runsShards && !host.isCommand)
        await proveKeys(region.membership, encryption, settings.clock)
      await region.#updateRemembered()
      region.#hasOpened = true
      region.#phase.watch()
      await region.#ownerReports.start()
      region.keeping?.start()
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  private constructor(settings: RegionSettings, host: RegionHost) {
    super((call) => this.#observe(call))
    this.#settings = settings
    this.#users = host.users
    this.isKeeper = host.keeperId !== undefined
    const events = new RegionEvents(settings, host, this.probes, () => this.#ownShards.map(({ replica }) => replica))
    const desired = new DesiredSettings(settings, events.emitFault)
    const phase = new RegionPhase(
      {
        settings,
        host,
        onError: events.emitFault,
        peers: () => Object.keys(this.peers),
        onReturn: () => this.#ownerReports.renew(),
        warn: (text) => events.warn('SOJOURN_LINK', text),
      },
      () => this.membership,
    )
    const onShardOpened = (ownShard: OwnShard) => {
      events.watch(ownShard.replica)
      desired.apply(ownShard)
      settings.remembered.onShardOpened()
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
    this.#ownerReports = new OwnerReports(settings, () => this.membership, events.emitFault)
    this.#events = events
    this.#desired = desired
    this.#phase = phase
    const replicaOptions = () => desired.replicaOptions
    const isDraining = () => this.#isDraining
    const options = settings.location.isDirectory ? host.keeperOptions : undefined
    this.#keeping =
      options && new Keeping({ settings, options, desired, events, isDraining, membership: () => this.membership })
    const context: RegionContext = {
      settings,
      host,
      replicaOptions,
      onShardOpened,
      isDraining,
      onRoster: () => this.#followRemembered(),
      keeping: this.#keeping,
      onError: events.emitFault,
      warn: (code, message) => events.warn(code, message),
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
          this.#settings.region,
          this.#shards.all.map(({ replica }) => replica.status()),
        ),
      catchUpReasons: () => [...new Set([...waitingReasons(this.#phase.waitingShards), ...this.#ownerReports.reasons])],
      isRemoved: host.readiness?.isRemoved ?? (() => false),
      isMember: () => !this.#shards.leases.isStorageAway,
      openingError: () => this.#shards.storage.goneError ?? this.#shards.keyError ?? this.#lastingOpeningError,
      storage: () => ({
        isStorageBroken: this.#shards.all.some(({ store }) => store.isRefusingEssentials),
        pausedPeers: this.#shards.all.map(({ syncTracker }) => syncTracker.pausedPeers),
      }),
      placement: () =>
        this.#placement.movedAwayError ? { hasMovedAway: true } : { ownerFaults: this.membership.ownerHealth.reasons },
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

  /** Every call starts here. A session in memory is returned synchronously, because a promise costs more than the read. */
  #observe(call: Call): unknown {
    const { meter } = this.probes
    if (hasTracer())
      return traceCall(call, this.#settings.levels, () => (meter ? meter.time(call, this.#admit) : this.#admit(call)))
    return meter ? meter.time(call, this.#admit) : this.#admit(call)
  }

  readonly #admit = (call: Call): unknown => {
    this.#checkOpen()
    const { goneError } = this.#shards.storage
    if (goneError) throw goneError
    const lacksTimeout = call.name === 'create' && call.options?.idleTimeout === undefined
    const result = this.#placement.current.perform(
      this.#withOwnLevels(lacksTimeout ? call.with(this.#settings.lifetimes.createOptions) : call),
    )
    return call.name === 'endSubject' && this.#users ? this.#users.review(call, result, this.storage) : result
  }

  /**
   * Inherited levels are for the calls of the process that has set them. While no such process runs the shards, this one
   * may be the app after a rollback, whose former peers are gone.
   */
  #withOwnLevels(call: Call): Call {
    const { ownLevels } = this.#settings.remembered
    if (ownLevels === undefined || this.membership.candidacy.isStandingBy) return call
    const isOmitted = (name: string) => name in call.declaration.fields && Object(call.options)[name] === undefined
    const levels = Object.entries(ownLevels).filter(([name]) => isOmitted(name))
    return levels.length > 0 ? call.with(Object.fromEntries(levels), { isDefaultLevel: true }) : call
  }

  #checkOpen(): void {
    if (this.#closing)
      throw new SojournError(
        'REPLICA_CLOSED',
        `the region ${JSON.stringify(this.#settings.region)} was closed. Close it only after the last request`,
      )
  }

  /** @internal Like `get`, but may return synchronously. */
  getNow<T extends object = AnyData>(id: string, options?: ReadOptions): MaybePromise<Session<T> | undefined> {
    return this.#readPacer.read(new Call('get', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal */
  override open(id: string, options?: ReadOptions): MaybePromise<Session<Data> | undefined> {
    return this.#readPacer.read(new Call('open', [id, options])) as MaybePromise<Session<Data> | undefined>
  }

  /** @internal Like `touch`, but may return synchronously. */
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined> {
    return this.#observe(new Call('touch', [id, options])) as MaybePromise<Session<T> | undefined>
  }

  /** @internal Like `replace`, but may return synchronously. */
  replaceNow<T extends object = AnyData>(id: string, next: T, options?: ReplaceOptions): MaybePromise<Session<T>> {
    return this.#observe(new Call('replace', [id, next, options])) as MaybePromise<Session<T>>
  }

  override lifetimes(): Lifetimes {
    return this.settings.lifetimes.current
  }

  override now(): number {
    // This avoids building the list of all own shards, because every read of a key-value adapter asks for the time.
    for (let shard = 0; shard < this.#shards.count; shard++) {
      const own = this.#shards.own(shard)
      if (own) return own.replica.now()
    }
    return this.settings.clock.now()
  }

  override get answersWithinMs(): number {
    return this.membership.router.timeoutPolicy.maxMs
  }

  get region(): string {
    return this.settings.region
  }

  /** Returns the region's totals and processes, and the owner and status of each shard. */
  status(): RegionStatus {
    const { region, roster, member, move } = this
    const shards = Array.from({ length: this.#shards.count }, (_, number) => {
      const own = this.#shards.own(number)?.replica.status()
      const process = own ? member.id : roster.owners[number]?.id
      const replica = own ?? this.keeping?.statusOf(number, process)
      return replica ? { number, process, replica } : { number, process }
    })
    const { unauthenticated } = this.#placement.linkPort
    const certificateExpiresAt = this.settings.links.certificates?.files.expiresAt
    const replicas = shards.flatMap(({ replica }) => replica ?? [])
    const ownReplicas = shards.flatMap(({ process, replica }) => (process === member.id && replica) || [])
    const memory = memoryStatus(this.settings.memory, ownReplicas)
    const keeper = this.keeping?.status
    return {
      region,
      ...(replicas.length === shards.length && recordTotals(replicas)),
      processes: roster.members.map((process) => {
        const passedOver = this.membership.candidacy.passedOverReason(process.id)
        return passedOver ? { ...process, passedOver } : process
      }),
      shards,
      waitingCalls: this.membership.router.waitingCount,
      memory,
      unauthenticated,
      certificateExpiresAt,
      ...(keeper && { keeper }),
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

  /**
   * Resolves once every peer has stored the writes that this region has answered so far, in any of its processes.
   * @example await Promise.all([eu.replicated(), us.replicated({ timeout: '30s' })])
   * @throws QUORUM_UNMET after `timeout` (default: 10 seconds), with the missing regions in its message; TIMEOUT or
   * UNAVAILABLE if a process of this region does not answer
   */
  async replicated(options: { readonly timeout?: number | string | undefined } = {}): Promise<void> {
    checkOptions(options, REPLICATED_OPTIONS, 'replicated')
    const timeoutMs = optionalDuration(options.timeout, 'timeout') ?? REPLICATED_TIMEOUT_MS
    const askShards = () => this.#wholeRegion().onShards('replication', [])
    await waitForReplication({ region: this.region, clock: this.settings.clock, timeoutMs, askShards })
  }

  /**
   * Reads a session by its handle, without renewing it. Returns undefined if it is not live in this region.
   * @example sessions.on('updated', async ({ handle }) => console.log((await sessions.inspect(handle))?.data))
   */
  async inspect<T extends object = D>(handle: SessionKey): Promise<InspectedSession<T> | undefined> {
    // This also validates the handle, waits for earlier calls, and fetches the session while the region catches up.
    if (!(await this.isLive(handle))) return undefined
    const wholeRegion = this.#wholeRegion()
    const shard = shardOf(handle, wholeRegion.shardCount)
    const inspections = await wholeRegion.onShards('inspect', [handle, [ALL_DATA]], [shard])
    return inspectedSession(handle, inspections.get(shard)!)
  }

  /** @internal Without this, Chai and other libraries would call {@link inspect} to print the region. */
  [INSPECT](): string {
    return `Region { region: '${this.region}' }`
  }

  #wholeRegion() {
    this.#checkOpen()
    return new WholeRegion(this, {})
  }

  /**
   * Cuts the links of this process's shards until {@link rejoin}, as a network partition would. That includes shards
   * that it takes over later. To isolate a region, call it in every process.
   */
  isolate(): void {
    this.#requireShards('isolate() would cut no link', 'Call it where the shards run')
    this.#setIsolated(true)
  }

  /** Ends {@link isolate}. The links return in the background, and {@link replicated} waits for the writes. */
  rejoin(): void {
    this.#setIsolated(false)
  }

  /** @throws INVALID_OPTION in a process that runs no shards */
  #requireShards(problem: string, remedy: string): void {
    if (!this.settings.processes.runsShards)
      throw new SojournError('INVALID_OPTION', `${problem}, because processes.runsShards is false. ${remedy}`)
  }

  #setIsolated(isIsolated: boolean): void {
    this.#checkOpen()
    this.#desired.isIsolated = isIsolated
    for (const ownShard of this.#ownShards) ownShard.setIsolated(isIsolated)
    this.keeping?.sendWishes()
  }

  /** Listens to the events of the shards that this process or its keeper runs. Each is emitted in one process of the region. */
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
    this.keeping?.sendWishes()
    this.#shards.requestStep()
  }

  /** Answers the open calls, hands the shards of this process over to others, and closes its connections. */
  close(): Promise<void> {
    this.readiness.stop('the region was closed')
    this.#phase.close()
    this.#ownerReports.close()
    this.#events.close()
    this.keeping?.stop()
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // This timer keeps the process alive during the handover, because its connections to the others do not.
    const keepAlive = this.settings.clock.after(OPEN_TIMEOUT_MS, () => {})
    keepAlive.hold()
    // A region that failed to open has no shards to ask for.
    const replicas = this.#hasOpened ? [...this.replicas.values()] : []
    try {
      await this.#placement.close()
      await this.#events.warnOfUnsentLogouts(replicas)
    } finally {
      await this.keeping?.close()
      keepAlive.cancel()
      for (const onClose of this.probes.onClose) onClose()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The default consistency levels of calls. */
  get levels(): RegionSettings['levels'] {
    return this.settings.levels
  }

  /** The keys for `session({ cookie: { keys } })`, from `secret` and `acceptedSecret`. Undefined without a secret. */
  get cookieKeys(): Uint8Array[] | undefined {
    return cookieKeysOf(this.settings.replica)
  }

  /** @internal True if the region's apps record no users, so that a search for one finds nothing. */
  async lacksSubjects(): Promise<boolean> {
    return (await this.#users?.areUnrecorded(this.storage)) ?? false
  }

  /** @internal False for the only region of a cluster, whose reads are never stale. */
  get hasPeers(): boolean {
    // An app that leaves the shards to servers does not know their peers.
    return !this.settings.processes.runsShards || Object.keys(this.peers).length > 0
  }

  get limits(): Limits {
    return this.settings.limits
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
    this.keeping?.sendWishes()
    this.#followRemembered()
  }

  /** Waits until the region has opened, because a process that is refused must store no option. */
  #followRemembered(): void {
    if (this.#hasOpened && !this.#closing) this.#updateRemembered().catch(this.#events.emitFault)
  }

  /** Stores the options of this process, and gives its shards those that others have stored. */
  async #updateRemembered(): Promise<void> {
    const { remembered } = this.#settings
    const { membership, storage, member, roster } = this
    const { peers } = remembered
    await remembered.update({ storage, location: membership.located.location, memberId: member.id, roster })
    if (this.#closing) return
    membership.releaseOutdatedShards()
    if (!isDeepStrictEqual(peers, remembered.peers)) this.#applyDesired()
  }

  /**
   * Re-encrypts this process's shards, as `Replica.rekey` does, and those that it takes over later. Call it in every
   * process that may run shards: when all calls have resolved, the old keys are no longer needed.
   * @throws the errors of `Replica.rekey`; UNAVAILABLE if a shard has no owner that answers
   */
  async rekey(encryption?: Encryption): Promise<void> {
    this.#requireShards(
      'rekey() would change no key',
      'Call it where the shards run, or run `sojourn rekey` for servers',
    )
    await this.#desired.setKeys(encryption)
    this.#shards.failures.forgetKeyError()
    await this.#placement.outgoingMove?.restartCopies()
    await this.keeping?.rekey(encryption)
    await this.#desired.waitForRekey(() => {
      this.#checkOpen()
      if (this.#placement.movedAwayError) throw this.#placement.movedAwayError
      return this.#placement.current
    })
  }

  /** @internal The health and options of this process, for processes without shards. */
  get ownReport(): OwnerReport {
    const reasons = this.readiness.shardReasons()
    // A process that has just got its first shard still gives the reasons that it adopted from the previous owner.
    const ofStorage = [...this.readiness.storageReasons(), ...this.#ownerReports.storageReasons]
    const storageReasons = reasons.filter((reason) => ofStorage.includes(reason))
    return { reasons, options: this.#settings.ownerOptions, storageReasons, hasImpairedShard: this.#hasImpairedShard }
  }

  /** @internal The progress of a move, without the cost of {@link status}. */
  get move(): RegionStatus['move'] {
    return this.#placement.move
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

  /** The shards that this process runs. It has none before it has joined the region. */
  get #ownShards(): readonly OwnShard[] {
    return (this.membership as Membership | undefined)?.shards.all ?? []
  }

  /** @internal Undefined unless this process is an app in a directory, and leaves the choice of owners to Sojourn. */
  get keeping(): Keeping | undefined {
    return this.#keeping
  }

  /** @internal Like `on`, but without the events of this process's keeper. */
  onOwnShards<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    this.#events.on(name, listener as never, false)
  }

  /** @internal The other regions, with their addresses. */
  get peers(): NonNullable<RegionSettings['replica']['peers']> {
    return this.#settings.remembered.peers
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
    return this.unhealthyReasons().length > 0 || this.#hasImpairedShard || this.#ownerReports.hasImpairedShard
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
