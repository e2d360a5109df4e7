/** The object that `openRegion` returns: the whole session API, whichever process of the region runs a session. */
import type { AnyData, Lifetimes, Limits, Member, Roster, SessionKey } from '@sojourn/core/internal'
import { checkOptions, DURATION_RULE, optionalDuration, optionTable, SojournError } from '@sojourn/core/internal'
import { cookieKeysOf, type Encryption, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { shardOf } from '@sojourn/wire'
import { ALL_DATA, type InspectedSession, inspectedSession } from './admin/inspected-session.js'
import { waitForReplication } from './admin/replication-wait.js'
import { WholeRegion } from './admin/whole-region.js'
import type { Health } from './health/health-check.js'
import type { RegionHost } from './host.js'
import { proveKeys } from './key-proof.js'
import type { RegionSettings } from './options.js'
import { OPEN_TIMEOUT_MS } from './placement.js'
import type { RegionEventMap } from './region-events.js'
import { RegionInternals } from './region-internals.js'
import type { Shards } from './shards/shards.js'
import { memoryStatus, type RegionStatus, recordTotals } from './status.js'

const INSPECT = Symbol.for('nodejs.util.inspect.custom')

const REPLICATED_OPTIONS = optionTable({ timeout: DURATION_RULE })
/** Twice the default of `links.maxReconnectDelay`, so that a peer has time to dial again after a partition. */
const REPLICATED_TIMEOUT_MS = 10_000

export class Region<D extends object = AnyData> extends RegionInternals<D> implements AsyncDisposable {
  #hasOpened = false

  /** @internal Use `openRegion`. */
  static async open(
    settings: RegionSettings,
    host: RegionHost = {},
    prepare?: (region: Region) => void,
  ): Promise<Region> {
    const region = new Region(settings, host)
    const { desired, placement, phase, ownerReports } = region.parts
    try {
      prepare?.(region)
      if (!host.isCommand) await desired.fetchKeys()
      await placement.open()
      const { encryption } = desired.replicaOptions
      if (encryption && settings.processes.runsShards && !host.isCommand)
        await proveKeys(region.membership, encryption, settings.clock)
      region.#hasOpened = true
      phase.watch()
      await ownerReports.start()
      region.keeping?.start()
      return region
    } catch (error) {
      await region.close()
      throw error
    }
  }

  get #shards(): Shards {
    return this.membership.shards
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
    const { unauthenticated } = this.parts.placement.linkPort
    const certificateExpiresAt = this.settings.links.certificates?.files.expiresAt
    const replicas = shards.flatMap(({ replica }) => replica ?? [])
    const ownReplicas = shards.flatMap(({ process, replica }) => (process === member.id && replica) || [])
    const memory = memoryStatus(this.settings.memory, ownReplicas, this.membership.processes.nearCacheBytes)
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
    return this.parts.phase.isCaughtUp()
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
    this.checkOpen()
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
    this.checkOpen()
    this.parts.desired.isIsolated = isIsolated
    for (const ownShard of this.ownShards) ownShard.setIsolated(isIsolated)
    this.keeping?.sendWishes()
  }

  /** Listens to the events of the shards that this process or its keeper runs. Each is emitted in one process of the region. */
  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this
  /** Listens to the progress of a move or split, in every process. */
  on(name: 'move', listener: (...event: RegionEventMap['move']) => void): this
  on<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): this {
    this.parts.events.on(name, listener)
    return this
  }

  off<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): this
  off(name: 'move', listener: (...event: RegionEventMap['move']) => void): this
  off<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): this {
    this.parts.events.off(name, listener)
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
    if (this.closing) return
    this.isDraining = true
    this.readiness.stop('the process is stopping')
    this.keeping?.sendWishes()
    this.#shards.requestStep()
  }

  /** Answers the open calls, hands the shards of this process over to others, and closes its connections. */
  close(): Promise<void> {
    this.readiness.stop('the region was closed')
    this.parts.phase.close()
    this.parts.ownerReports.close()
    this.parts.events.close()
    this.keeping?.stop()
    this.closing ??= this.#close()
    return this.closing
  }

  async #close(): Promise<void> {
    // This timer keeps the process alive during the handover, because its connections to the others do not.
    const keepAlive = this.settings.clock.after(OPEN_TIMEOUT_MS, () => {})
    keepAlive.hold()
    // A region that failed to open has no shards to ask for.
    const replicas = this.#hasOpened ? [...this.replicas.values()] : []
    try {
      await this.parts.placement.close()
      await this.parts.events.warnOfUnsentLogouts(replicas)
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
    return this.parts.placement.linkPort.address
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
    this.parts.desired.addPeer(region, url)
    this.#applyDesired()
  }

  /** Removes a peer region, as `Replica.removePeer` does. Call it in every process. @throws INVALID_OPTION */
  removePeer(region: string): boolean {
    const wasKnown = this.parts.desired.removePeer(region)
    this.#applyDesired()
    return wasKnown
  }

  #applyDesired(): void {
    for (const ownShard of this.#shards.all) if (!ownShard.isLeaving) this.parts.desired.apply(ownShard)
    this.keeping?.sendWishes()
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
    await this.parts.desired.setKeys(encryption)
    this.#shards.failures.forgetKeyError()
    await this.parts.placement.outgoingMove?.restartCopies()
    await this.keeping?.rekey(encryption)
    await this.parts.desired.waitForRekey(() => {
      this.checkOpen()
      if (this.parts.placement.movedAwayError) throw this.parts.placement.movedAwayError
      return this.parts.placement.current
    })
  }
}
