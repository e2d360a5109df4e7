/**
 * Joins the phases of all shards (`phase.ts` of the replica) into that of the region, as this process knows it.
 *
 * Each shard decides by itself when it has caught up. This class adds only what needs all of them: it asks their owners
 * until every shard serves, keeps the notes from which the next start learns that the region is restored or half
 * filled, and tells each shard that opens where the region stands.
 */
import { backoffMs, isSojournError, quoted, type SharedStorage, SojournError, Task } from '@sojourn/core/internal'
import { isRefusal, longestPast, type ReplicaStatus, type ShardStart } from '@sojourn/replica'
import { isLinkOpen, type ShardPast } from '@sojourn/wire'
import type { Membership, RegionContext } from '../membership.js'
import { checkRestored, forgetRestored } from '../restored-region.js'
import { collectShardStatuses } from '../status.js'
import { refusalOf, type ShardProgress, withPhase } from './reasons.js'

/**
 * The name of the note which says that the region's first copy of its peers' sessions is unfinished. Without it, a
 * restart would take a half-filled region for a complete one.
 */
const FILLING_NOTE = 'filling'

const MIN_POLL_MS = 50
const MAX_POLL_MS = 500

type PhaseContext = Pick<RegionContext, 'settings' | 'host' | 'onError'>

export class RegionPhase {
  readonly #context: PhaseContext
  readonly #membership: () => Membership
  readonly #task: Task
  /** `restored` and `filling` exactly while the location has that note. */
  #name: ShardStart['phase'] = 'starting'
  #past: ShardPast = 'empty'
  /** The last answers of the shards' owners, by shard. */
  #statuses: ReadonlyMap<number, ReplicaStatus> = new Map()
  #pollCount = 0
  #isWatching = false
  readonly #reportedPeers = new Set<string>()

  constructor(context: PhaseContext, membership: () => Membership) {
    this.#context = context
    this.#membership = membership
    this.#task = new Task(context.settings.clock)
  }

  /**
   * Reads the notes of the location, before any shard opens.
   * @throws INVALID_OPTION for a restored region, if this process would run shards without peers to wait for
   */
  async readNotes(storage: SharedStorage, location: string): Promise<void> {
    const { settings, host } = this.#context
    const hasPeers = Object.keys(settings.replica.peers ?? {}).length > 0
    const asksPeers = hasPeers && !host.isCommand
    const willWait = host.awaitsRestored || asksPeers || !settings.processes.runsShards
    const isRestored = await checkRestored(storage, location, willWait)
    const wasFilling = (await storage.notes?.read(FILLING_NOTE)) !== undefined
    if (isRestored && (host.readiness?.awaitsAllIfRestored ?? asksPeers)) this.#name = 'restored'
    else if (wasFilling && asksPeers) this.#name = 'filling'
    else this.#name = hasPeers ? 'starting' : 'serving'
    // The operator has removed the peers, and so has given up their sessions.
    if (wasFilling && !asksPeers && !host.isCommand && settings.processes.runsShards)
      await storage.notes!.write(FILLING_NOTE, undefined)
  }

  /** The region's part of the facts with which a shard opens. */
  get forShard(): Pick<ShardStart, 'phase' | 'past'> {
    return { phase: this.#name, past: this.#past }
  }

  /** Call it when the region has opened. */
  watch(): void {
    this.#isWatching = !this.#context.host.isCommand
    this.onShardChange()
  }

  /** Call it when a shard of this process has opened, or has changed its phase. */
  readonly onShardChange = (): void => {
    if (!this.#isWatching || this.#isServing) return
    this.#pollCount = 0
    if (!this.#task.isBusy) this.#task.after(0, () => this.#poll())
  }

  get #ownStandings() {
    return this.#membership().shards.all.map(({ standings }) => standings)
  }

  /** A region that has begun alone serves, until a peer turns out to have the sessions that it lacks. */
  get #isServing(): boolean {
    return this.#name === 'serving' && !this.#ownStandings.some(({ isFilling }) => isFilling)
  }

  async #poll(): Promise<void> {
    await this.#task.track(this.#review()).catch(this.#context.onError)
    if (this.#isServing) return
    this.#task.after(backoffMs(++this.#pollCount, MIN_POLL_MS, MAX_POLL_MS), () => this.#poll())
  }

  /** Asks the owners of all shards, and brings the region's phase and notes up to date. */
  async #review(): Promise<void> {
    if (!(await this.#askOwners()) || this.#task.isClosed) return
    const { storage } = this.#membership().shards
    if (this.#name === 'starting' || this.#name === 'serving') {
      this.#past = longestPast([this.#past, ...[...this.#statuses.values()].map(({ past }) => past)])
      for (const standings of this.#ownStandings) standings.learnPast(this.#past)
      if (this.#lacksFirstCopy) {
        await storage.notes?.write(FILLING_NOTE, '1')
        this.#name = 'filling'
      }
    }
    if (this.waitingShards?.length !== 0) return this.#reportRefusals()
    if (this.#name === 'restored') await forgetRestored(storage)
    if (this.#name === 'filling') await storage.notes?.write(FILLING_NOTE, undefined)
    this.#name = 'serving'
  }

  /** An empty region that is refused counts, too. Otherwise, one stray session and a restart would make it healthy. */
  get #lacksFirstCopy(): boolean {
    if (this.#past === 'empty' && this.#refusedLinks.length > 0) return true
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
      this.#statuses = await collectShardStatuses(this.#membership(), 0)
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
    return statuses.map((status) => withPhase(status, this.forShard))
  }

  /** The shards that should get no users yet. Undefined until the other processes have answered. */
  get waitingShards(): ShardProgress[] | undefined {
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
