/**
 * Decides whether a process should receive requests, from the status of its region's shards. `Region.health` and a
 * server's `/readyz` report the result, and a server's client listener waits for it before it opens.
 */
import type { Clock } from '@sojourn/core/internal'
import { isRefusal, isWrongAnswer, type LinkStatus, type ReplicaStatus } from '@sojourn/replica'

export type ShardProgress = Pick<ReplicaStatus, 'links' | 'isCaughtUp'>

export interface ReadinessOptions {
  readonly clock: Clock
  readonly replica: () => Pick<ReplicaStatus, 'links' | 'clock' | 'takenAt' | 'isRefusingWrites' | 'isFilling'>
  /** Returns the status of each shard that must catch up, always in the same order. Default: `replica` alone. */
  readonly shards?: (() => readonly ShardProgress[]) | undefined
  /** A peer without a link after this time counts as offline. Default: once the replica is alone. */
  readonly peerWaitMs?: number | undefined
  /** True for a restored store, which must wait until every peer has reported the logouts since the backup. */
  readonly awaitsAll: boolean
  /** Returns true if this region has been removed from the member list. */
  readonly isRemoved: () => boolean
  /** Returns false if the process has dropped out of its region because the storage does not answer. Default: true. */
  readonly isMember?: () => boolean
  /** Returns why the status of some shards is unknown, or undefined if `shards` has them all. */
  readonly owners?: () => readonly string[] | undefined
}

/** The not-ready reason of a restored region that has no peers. Only the operator can resolve it. */
export const RESTORED_WITHOUT_PEERS =
  'restored from a backup, and no peer can report what ended since. Run `sojourn end --all` to log everybody out, or accept ended sessions; ' +
  'then restart with restoredDangerouslyServeAtOnce'

/**
 * A replica is ready once it has caught up with the peers that it could reach at startup. Peers that go offline later
 * do not make it unready, because after a long partition all regions would become unready together. Only its own faults
 * do: an untrusted clock, another process with its name, being refused by all of several peers, a storage that refuses
 * writes, or never having been filled while a peer has more.
 *
 * The replica says which peers it waits for (`isAwaited`). This class adds the host's wait for absent peers: a server
 * waits for `readyPeerWait`, and a restored region without limit.
 * @example
 * const readiness = new Readiness({ replica, clock, peerWaitMs: 5_000, awaitsAll: false, isRemoved: () => false })
 * if (!readiness.isCaughtUp) answer(503)
 */
export class Readiness {
  readonly #options: ReadinessOptions
  readonly #startedAt: number
  /** The links that have caught up since the start, by shard and peer. */
  readonly #caughtUpLinks = new Set<string>()
  /** For each link, the commit number to reach: the peer's last commit at the time of its first report. */
  readonly #targetSequences = new Map<string, number>()
  #isCaughtUp = false
  /** True if another process uses this region's name, and the peers link with that process instead. */
  #isNameTaken = false
  /** Set by {@link stop}. */
  #stopReason: string | undefined

  constructor(options: ReadinessOptions) {
    this.#options = options
    this.#startedAt = options.clock.monotonic()
  }

  get isCaughtUp(): boolean {
    this.#isCaughtUp ||= this.#catchUpReasons().length === 0
    return this.#isCaughtUp
  }

  /** Returns the reasons why the process is not ready, or an empty list if it is. */
  reasons(): string[] {
    if (this.#stopReason) return [this.#stopReason]
    if (this.#options.isRemoved()) return ['this region was removed from the others']
    if (this.#options.isMember?.() === false) return ['the storage of the region does not answer']
    return [...this.#ownFaults(), ...(this.isCaughtUp ? [] : this.#catchUpReasons())]
  }

  /** True if the client listener may open for the first time. */
  get mayOpen(): boolean {
    return !this.#options.isRemoved() && this.isCaughtUp && this.#peersLinkedToDuplicate().length === 0
  }

  /** Returns this replica's own faults, which make it unready even after it has caught up. */
  #ownFaults(): string[] {
    const { clock, isRefusingWrites, isFilling } = this.#options.replica()
    const peersLinkedToDuplicate = this.#peersLinkedToDuplicate()
    const refusals = this.#refusals()
    const clockOffset = `${clock.offBy < 0 ? 'behind' : 'ahead'} by ${Math.abs(clock.offBy / 1_000).toFixed(0)} s`
    return [
      ...(peersLinkedToDuplicate.length === 0
        ? []
        : [`another process runs as this region, and is linked with ${peersLinkedToDuplicate.join(', ')}`]),
      ...(clock.isTrusted ? [] : [`its clock is ${clockOffset}: it jumped, or most regions disagree with it`]),
      ...(isRefusingWrites ? ['its storage refuses writes, and may be full'] : []),
      ...(isFilling && this.#isCaughtUp ? ['it has never been filled, and a peer has more sessions'] : []),
      // With a single peer, nobody can tell which side is misconfigured.
      ...(refusals.length < 2 ? [] : [`all links fail: ${refusals.join(', ')}`]),
    ]
  }

  /**
   * Detects a duplicate, which is another process with this region's name, and returns the peers linked with it.
   *
   * This process gives way only if it has no peer left. Otherwise two processes with some peers each would both become
   * unready. Having given way, it stays unready until no peer refuses it.
   */
  #peersLinkedToDuplicate(): readonly string[] {
    // `takenAt` lists the peers that refuse this process because of a duplicate.
    const { links, takenAt } = this.#options.replica()
    const isLinked = Object.entries(links).some(([region, { state }]) => state !== 'down' && !takenAt.includes(region))
    this.#isNameTaken = takenAt.length > 0 && (this.#isNameTaken || !isLinked)
    return this.#isNameTaken ? takenAt : []
  }

  /** Returns each peer's error if all of them refuse the link, and an empty list otherwise. */
  #refusals(): readonly string[] {
    const links = Object.entries(this.#options.replica().links)
    const refusals = links.flatMap(([region, { state, lastError }]) =>
      state === 'down' && isRefusal(lastError) ? [`${region}: ${lastError.code}`] : [],
    )
    return refusals.length === links.length ? refusals : []
  }

  stop(reason = 'the server is stopping'): void {
    this.#stopReason ??= reason
  }

  /** Describes what the process is still waiting for before it has caught up. */
  #catchUpReasons(): string[] {
    const { clock, replica, shards = () => [replica()], peerWaitMs, awaitsAll, owners } = this.#options
    const ownerReasons = owners?.()
    if (ownerReasons) return [...ownerReasons]
    const isExpected = (link: LinkStatus | undefined) =>
      peerWaitMs === undefined ? link?.standing !== 'alone' : clock.monotonic() - this.#startedAt < peerWaitMs
    const shardStatuses: readonly ShardProgress[] = shards()
    const peers = [...new Set(shardStatuses.flatMap(({ links }) => Object.keys(links)))]
    if (awaitsAll && peers.length === 0) return [RESTORED_WITHOUT_PEERS]
    return peers.flatMap((region) => {
      const quotedRegion = JSON.stringify(region)
      const backlogs = shardStatuses.flatMap(({ links }, shard) => this.#backlogOf(`${shard} ${region}`, links[region]))
      if (backlogs.length === 0) return []
      const commits = backlogs.reduce((sum, { commits }) => sum + commits, 0)
      if (!backlogs.some(({ isDown }) => isDown))
        return `catching up with ${quotedRegion}${commits ? `, ${commits} commits to come` : ''}`
      const refusal = shardStatuses.map((status) => awaitedRefusal(status, region)).find(Boolean)
      if (refusal) return `cannot catch up with ${quotedRegion}, because ${refusal.cause}`
      if (awaitsAll) return `restored from a backup, and ${quotedRegion} has not reported what ended since`
      const links = shardStatuses.map((status) => status.links[region])
      if (links.some((link) => link?.isAwaited)) return `catching up with ${quotedRegion}, whose link is down`
      return links.some(isExpected) ? `no link to ${quotedRegion} yet` : []
    })
  }

  /** Returns a link's backlog as a list of one, or an empty list once the link has caught up. */
  #backlogOf(linkKey: string, link: LinkStatus | undefined): { readonly isDown: boolean; readonly commits: number }[] {
    const isDown = link === undefined || link.state === 'down'
    const commits = isDown ? undefined : this.#commitsToTarget(linkKey, link)
    if (commits === 0) this.#caughtUpLinks.add(linkKey)
    return this.#caughtUpLinks.has(linkKey) ? [] : [{ isDown, commits: commits ?? 0 }]
  }

  /**
   * Returns the number of commits left until the link's target, or undefined if the peer has not reported yet. The
   * target is fixed, because under continuous writes there are always commits in flight.
   */
  #commitsToTarget(linkKey: string, { toReceive, held = 0, copied = 0 }: LinkStatus): number | undefined {
    if (toReceive === undefined) return undefined
    // The target drops if the peer has lost its store and started again.
    const target = Math.min(this.#targetSequences.get(linkKey) ?? Number.POSITIVE_INFINITY, held + copied + toReceive)
    this.#targetSequences.set(linkKey, target)
    // An unfinished copy counts down, but only its end makes the commits ours.
    return held >= target ? 0 : Math.max(1, target - held - copied)
  }
}

/** Returns the error of a link that fails although its address answers, if the shard cannot do without that peer. */
export const awaitedRefusal = ({ links, isCaughtUp }: ShardProgress, region: string) => {
  // A process of an earlier version does not say which peers it awaits.
  const { state, lastError, isAwaited = isCaughtUp === false } = links[region] ?? {}
  if (!isAwaited || state !== 'down' || lastError === undefined) return undefined
  const { code, why } = lastError
  const remedy = /response: 40[13]/.test(why)
    ? "A proxy or firewall must allow this region's address"
    : 'A proxy must pass on the headers Upgrade and Connection'
  const proxyCause = `its address answers, but not with a WebSocket (${why}). Check the address. ${remedy}`
  if (isWrongAnswer(links[region]?.lastError)) return { code, why: proxyCause, cause: proxyCause }
  return isRefusal(lastError) ? { code, why, cause: `the link is refused: ${code}` } : undefined
}
