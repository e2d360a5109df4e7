/**
 * Joins the phases of all shards (`phase.ts` of the replica) into that of the region, as this process knows it.
 *
 * Each shard decides by itself when it has caught up. This class adds only what needs all of them: it asks their owners
 * until every shard serves, keeps the metadata from which the next start learns that the region is restored or half
 * filled, and tells each shard that opens where the region stands. After an absence, all of that begins again.
 */
import { backoffMs, isSojournError, quoted, type SharedStorage, SojournError, Task } from '@sojourn/core/internal'
import { isRefusal, longestPast, type ReplicaStatus, type ShardStart } from '@sojourn/replica'
import { isLinkOpen, type ShardPast } from '@sojourn/wire'
import type { Membership, RegionContext } from '../membership.js'
import { checkRestored, forgetRestored } from '../restored-region.js'
import type { OwnShard } from '../shards/own-shard.js'
import { collectShardStatuses } from '../status.js'
import { Absences } from './absences.js'
import { refusalOf, type ShardProgress } from './reasons.js'
import { ServiceRecord } from './service-record.js'

/**
 * The name of the metadata entry which says that the region's initial sync is unfinished. Without it, a restart would
 * take a half-filled region for a complete one.
 */
const FILLING_KEY = 'filling'

const MIN_POLL_MS = 50
const MAX_POLL_MS = 500
/** The longest wait of a returning region for a peer that makes no progress. */
const MAX_RETURN_WAIT_MS = 60_000

interface PhaseContext extends Pick<RegionContext, 'settings' | 'host' | 'onError'> {
  readonly peers: () => readonly string[]
  readonly onReturn: () => void
  readonly warn: (text: string) => void
}

export class RegionPhase {
  readonly #context: PhaseContext
  readonly #membership: () => Membership
  readonly #task: Task
  /** The region's phase. It is `restored` or `filling` exactly while the location has the matching metadata entry. */
  #name: ShardStart['phase'] = 'starting'
  #past: ShardPast = 'empty'
  /** The last answers of the shards' owners, by shard. */
  #statuses: ReadonlyMap<number, ReplicaStatus> = new Map()
  #pollCount = 0
  /** Undefined until the region has opened, and in a command. */
  #absences: Absences | undefined
  readonly #record: ServiceRecord
  /** For how long the region had not served, at this process's start or latest return. */
  #awayMs = 0
  /** Set from a return of this process until the region serves again. */
  #return: { readonly awayMs: number; hasReadRecord: boolean } | undefined
  readonly #reportedPeers = new Set<string>()

  constructor(context: PhaseContext, membership: () => Membership) {
    this.#context = context
    this.#membership = membership
    this.#record = new ServiceRecord(context.settings.clock)
    this.#task = new Task(context.settings.clock)
  }

  /**
   * Reads the metadata of the location, before any shard opens.
   * @throws INVALID_OPTION for a restored region, if this process would run shards without peers to wait for
   */
  async readMetadata(storage: SharedStorage, location: string): Promise<void> {
    const { settings, host, peers } = this.#context
    const hasPeers = peers().length > 0
    const asksPeers = hasPeers && !host.isCommand
    const willWait = host.awaitsRestored || asksPeers || !settings.processes.runsShards
    const isRestored = await checkRestored(storage, location, willWait)
    const wasFilling = (await storage.notes?.read(FILLING_KEY)) !== undefined
    if (asksPeers) this.#awayMs = await this.#record.read(storage)
    if (isRestored && (host.readiness?.awaitsAllIfRestored ?? asksPeers)) this.#name = 'restored'
    else if (wasFilling && asksPeers) this.#name = 'filling'
    else this.#name = hasPeers ? 'starting' : 'serving'
    // The operator has removed the peers, and so has given up their sessions.
    if (wasFilling && !asksPeers && !host.isCommand && settings.processes.runsShards)
      await storage.notes!.write(FILLING_KEY, undefined)
  }

  /** The facts about the region that a shard needs when it opens. */
  get forShard(): Pick<ShardStart, 'phase' | 'past' | 'awayMs'> {
    return { phase: this.#name, past: this.#past, awayMs: this.#return?.awayMs }
  }

  /**
   * Returns how long shards wait for a silent peer: as long as this region was away, up to a limit. They do not wait
   * for a peer that was already absent when this region last served, as after a failover.
   */
  readonly returnWaitMs = (peer: string): number =>
    this.#record.absentPeers.includes(peer) ? 0 : Math.min(MAX_RETURN_WAIT_MS, this.#awayMs)

  /** Call it when the region has opened. */
  watch(): void {
    const { settings, host } = this.#context
    if (host.isCommand) return
    this.#absences = new Absences({
      clock: settings.clock,
      linkTimeoutMs: this.#linkTimeoutMs,
      outageMs: () => {
        const { shards, ownerHealth, nonOwners } = this.#membership()
        if (shards.leases.isStorageAway) return shards.leases.silentMs
        return ownerHealth.lacksOwners ? nonOwners.noCandidateMs : 0
      },
      takeEndedOutageMs: () => this.#membership().shards.leases.takeEndedOutageMs(),
      onAway: () => {
        for (const tracker of this.#syncTrackers) tracker.onAway()
      },
      onReturn: (awayMs) => this.#onReturn(awayMs),
    })
    this.onShardChange()
  }

  /** Notices an absence, and records that the region serves. Call it with each roster, and before reporting on the shards. */
  notice(): void {
    if (this.#absences === undefined || this.#task.isClosed) return
    this.#absences.notice()
    if (this.#name === 'serving') void this.#record.update(this.#membership().shards, this.#context.peers())
  }

  #onReturn(awayMs: number): void {
    const { peers, onReturn } = this.#context
    this.#awayMs = awayMs
    onReturn()
    for (const tracker of this.#syncTrackers) tracker.onReturn()
    if (peers().length === 0) return
    if (this.#name === 'serving') this.#name = 'starting'
    this.#return = { awayMs, hasReadRecord: false }
    this.#statuses = new Map()
    this.onShardChange()
  }

  /** Call it when a shard of this process has opened, or has changed its phase. */
  readonly onShardChange = (): void => {
    if (this.#absences === undefined || this.#isServing) return
    this.#pollCount = 0
    if (!this.#task.isBusy) this.#task.after(0, () => this.#poll())
  }

  get #linkTimeoutMs(): number {
    return this.#context.settings.links.transportOptions.connectTimeoutMs
  }

  get #syncTrackers() {
    return this.#membership().shards.all.map(({ syncTracker }) => syncTracker)
  }

  /**
   * True if the region serves, and no shard here is in its initial sync. A region that has started empty and alone can
   * go back to that sync when a peer turns out to have sessions.
   */
  get #isServing(): boolean {
    return this.#name === 'serving' && !this.#syncTrackers.some(({ isFilling }) => isFilling)
  }

  async #poll(): Promise<void> {
    await this.#task.track(this.#review()).catch(this.#context.onError)
    if (this.#isServing) return
    this.#task.after(backoffMs(++this.#pollCount, MIN_POLL_MS, MAX_POLL_MS), () => this.#poll())
  }

  /** Asks the owners of all shards, and brings the region's phase and metadata up to date. */
  async #review(): Promise<void> {
    const current = this.#return
    if (current?.hasReadRecord === false) {
      this.#awayMs = Math.max(current.awayMs, await this.#record.read(this.#membership().shards.storage))
      current.hasReadRecord = true
    }
    if (!(await this.#askOwners()) || this.#task.isClosed) return
    const { storage } = this.#membership().shards
    if (this.#name === 'starting' || this.#name === 'serving') {
      this.#past = longestPast([this.#past, ...[...this.#statuses.values()].map(({ past }) => past)])
      for (const tracker of this.#syncTrackers) tracker.learnPast(this.#past)
      if (this.#needsInitialSync) {
        await storage.notes?.write(FILLING_KEY, '1')
        this.#name = 'filling'
      }
    }
    if (this.waitingShards?.length !== 0) return this.#reportRefusals()
    if (this.#name === 'restored') await forgetRestored(storage)
    if (this.#name === 'filling') await storage.notes?.write(FILLING_KEY, undefined)
    this.#name = 'serving'
    this.#return = undefined
    this.#warnOfMissedPeers()
  }

  /** Warns if the region, after an absence, has stopped waiting for a peer with which it was linked before. */
  #warnOfMissedPeers(): void {
    const { peers, warn } = this.#context
    // A clone of another region serves nobody.
    const isMissed = (peer: string) => (shard: OwnShard) =>
      shard.presenceOf(peer) === 'absent' && shard.replica.status().takenAt.length === 0
    for (const peer of peers())
      if (this.returnWaitMs(peer) > this.#linkTimeoutMs && this.#membership().shards.all.some(isMissed(peer)))
        warn(
          `it has stopped waiting for ${quoted(peer)}, and serves without that peer's latest logins and logouts. Run \`sojourn status\``,
        )
  }

  /**
   * True if the region must be recorded as `filling`. That includes an empty region whose links are refused or
   * down. Otherwise, it would look filled, and so healthy, after storing one stray session and restarting.
   */
  get #needsInitialSync(): boolean {
    const isAlone = ({ links }: ShardProgress) => Object.values(links).every(({ standing }) => standing === 'alone')
    if (this.#past === 'empty' && (this.#refusedLinks.length > 0 || this.waitingShards?.some(isAlone))) return true
    return this.#past !== 'filled' && this.#shards?.some(({ phase }) => phase === 'filling') === true
  }

  /** The awaited links that have been refused for `links.timeout`. A peer that restarts may refuse them for a moment. */
  get #refusedLinks() {
    return (this.waitingShards ?? [])
      .flatMap(({ links }) => Object.entries(links))
      .filter(([, link]) => link.isAwaited && link.standing === 'alone' && !isLinkOpen(link) && refusalOf(link))
  }

  /** Reports each peer whose refusal keeps a new or restored region waiting. */
  #reportRefusals(): void {
    if (this.#name !== 'filling' && this.#name !== 'restored') return
    for (const [peer, link] of this.#refusedLinks) {
      if (this.#reportedPeers.has(peer)) continue
      this.#reportedPeers.add(peer)
      const text = `the region cannot catch up with ${quoted(peer)}, and is unhealthy until you correct or remove that peer`
      const { code, why } = link.lastError!
      this.#context.onError(new SojournError(code, `${text}: ${isRefusal(link.lastError) ? why : refusalOf(link)}`))
    }
  }

  /** Returns false if a shard has no owner that answers. */
  async #askOwners(): Promise<boolean> {
    try {
      const previous = this.#return
      const statuses = await collectShardStatuses(this.#membership(), 0)
      // These answers may be from before an absence.
      if (this.#return && this.#return !== previous) return false
      this.#statuses = statuses
      return true
    } catch (error) {
      if (!isSojournError(error)) throw error
      return false
    }
  }

  /** The status of every shard. Undefined until the other processes have answered. */
  get #shards(): ShardProgress[] | undefined {
    const { shards } = this.#membership()
    const statusOf = (shard: number) => shards.own(shard)?.replica.status() ?? this.#statuses.get(shard)
    const statuses = Array.from({ length: shards.count }, (_, shard) => statusOf(shard))
    if (!statuses.every((status) => status !== undefined)) return undefined
    if (this.forShard.phase !== 'restored') return statuses
    // The owner may be a command, which does not know the peers of a restored region.
    return statuses.map((status) => (Object.keys(status.links).length > 0 ? status : { phase: 'restored', links: {} }))
  }

  /** The shards that should get no users yet. Undefined until the other processes have answered. */
  get waitingShards(): ShardProgress[] | undefined {
    this.notice()
    return this.#isServing ? [] : this.#shards?.filter(({ phase }) => phase !== 'serving')
  }

  /** See `Region.isCaughtUp`. Processes of early versions do not report it. */
  async isCaughtUp(): Promise<boolean> {
    const isConfirmed = () =>
      this.#statuses.size > 0 && [...this.#statuses.values()].every(({ isCaughtUp }) => isCaughtUp !== false)
    if (!isConfirmed()) await this.#askOwners()
    return isConfirmed() && this.waitingShards?.length === 0
  }

  close(): void {
    void this.#task.close()
  }
}
