/**
 * Keeps the machines behind the regions' addresses from splitting into two clusters, and notices if they have.
 *
 * With `replicas: 2`, each region has a second machine with an empty disk. Its peers refuse it (`admission.ts`), but the
 * empty machines of two regions would link with each other. Nobody dials a region that is linked, so both clusters would
 * look healthy for good. There are three defences:
 *
 * 1. **A survey.** Before we link with a store that has no history, we probe all machines at its region's address. If
 *    another store answers there, we refuse the link.
 * 2. **A patrol.** A sticky load balancer shows each caller the same machine, so a survey can miss the others. Therefore
 *    we keep probing the addresses of linked peers. If two stores of different clusters meet, both report a fault.
 * 3. **The younger cluster gives way**: it closes its links, and fails its calls. A store does that only if it has just
 *    founded its cluster, and has found the older one at an address in its own `peers`. So no caller can make it stop.
 */
import { type FeedId, quoted, SojournError, Task } from '@sojourn/core/internal'
import type { Hello } from '@sojourn/wire'
import type { Link } from '../link.js'
import type { LinkContext } from '../link-host.js'
import type { SyncTracker } from '../sync/sync-tracker.js'
import type { AuthenticatedPeer } from './handshake.js'
import { feedsOf, type KnownStores, type StoreRun } from './known-stores.js'
import { hasBeenAccepted } from './link-history.js'
import { NEEDS_SERVER } from './refusals.js'

/** The most addresses of one name that a survey probes, and the most answers that are remembered for each region. */
const MAX_MACHINES = 16
/** A name with one address may be a load balancer, so it gets this many pairs of probes. */
const BALANCER_ROUNDS = 3
/** How long an answer counts. It outlasts several dials, so that one unlucky survey lets no store in. */
const ANSWER_LIFETIME_MS = 15_000
/** The pauses of the patrol. Only a cluster that has just been founded begins with the short one. */
const MIN_PATROL_MS = 2_000
const PATROL_MS = 30_000
const REPORT_INTERVAL_MS = 600_000
/** A cluster that is older than this never gives way. It has too many users, so an operator must decide. */
const MAX_YOUNG_AGE_MS = 3_600_000
/** How long we give way to an older cluster after it has last answered. */
const GIVE_WAY_MS = 600_000

/** The part of `Links` that is needed here. */
interface WatchedLinks extends Iterable<Link> {
  readonly knownStores: KnownStores
  readonly syncTracker: SyncTracker
  get(region: string): Link | undefined
  /** Dials one of the addresses of a region's host without linking. Resolves with the store that answers, if any. */
  probe(region: string, address: string): Promise<AuthenticatedPeer | undefined>
}

/** A store that has answered a survey. */
interface Answer {
  readonly run: StoreRun
  readonly at: number
  readonly isInCluster: boolean
}

const isSameStore = (a: StoreRun, b: StoreRun): boolean => feedsOf(a).some((feed) => feedsOf(b).includes(feed))

const youngerClusterError = () =>
  new SojournError('LINK_REGION_TAKEN', `an older cluster has our addresses. ${NEEDS_SERVER}`)

export class OtherClusters {
  readonly #context: LinkContext
  readonly #links: WatchedLinks
  readonly #task: Task
  /** The stores that have answered a survey of each region, oldest first. All times here are monotonic. */
  readonly #answers = new Map<string, Answer[]>()
  /** The regions whose links are being watched after a meeting with another cluster. */
  readonly #suspects = new Set<string>()
  #patrolCount = 0
  #reportedAt = Number.NEGATIVE_INFINITY
  /** The feeds of the cluster to which we give way, and when one of them has last answered. */
  #older: { readonly feeds: readonly FeedId[]; answeredAt: number } | undefined

  constructor(context: LinkContext, links: WatchedLinks) {
    this.#context = context
    this.#links = links
    this.#task = new Task(context.clock)
  }

  get #now(): number {
    return this.#context.clock.monotonic()
  }

  /** Surveys the peer's address before {@link admit}, while its connection waits. Returns undefined if that is needless. */
  prepare(peer: AuthenticatedPeer): Promise<void> | undefined {
    const { ports, linkTimeoutMs } = this.#context.settings
    if (!ports.transport.addressesOf || !this.#isNewcomer(peer) || this.#links.get(peer.region)) return undefined
    return Promise.race([this.#survey(peer), this.#task.sleep(linkTimeoutMs / 2)])
  }

  /** True if a store has no commits of other regions, and either we have none or its region had another store. */
  #isNewcomer({ region, hello }: AuthenticatedPeer): boolean {
    const { syncTracker, knownStores } = this.#links
    return hello.vector.length === 0 && (syncTracker.isEmpty || knownStores.isStranger(region, hello))
  }

  async #survey({ region, dialed }: AuthenticatedPeer): Promise<void> {
    const addresses = await this.#addressesOf(region)
    const probeAll = (targets: readonly string[]) =>
      Promise.all(targets.map((each) => this.#recordAnswerAt(region, each)))
    const [address, ...others] = addresses
    if (address === undefined) return
    const isName = !this.#context.settings.peers.get(region)?.includes(address)
    if (isName && others.length === 0)
      for (let round = 0; round < BALANCER_ROUNDS; round++) await probeAll([address, address])
    else if (isName || !dialed) await probeAll(addresses.slice(0, MAX_MACHINES))
  }

  async #addressesOf(region: string): Promise<readonly string[]> {
    const { peers, ports } = this.#context.settings
    const url = peers.get(region)
    // The dials report a name that cannot be resolved.
    return (url && (await ports.transport.addressesOf?.(url).catch(() => []))) || []
  }

  async #recordAnswerAt(region: string, address: string): Promise<void> {
    const found = await this.#links.probe(region, address)
    if (found === undefined || !this.#context.settings.peers.has(region)) return
    const answer = { run: found.hello, at: this.#now, isInCluster: Boolean(found.clusterAgeMs) }
    const others = (this.#answers.get(region) ?? []).filter(({ run }) => run.feed !== answer.run.feed)
    this.#answers.set(region, [...others, answer].slice(-MAX_MACHINES))
  }

  /**
   * Returns if the peer may link.
   * @throws LINK_CLUSTER if both stores are empty, and LINK_REGION_TAKEN if the peer is known to be the extra one
   */
  admit(peer: AuthenticatedPeer): void {
    const { region, hello } = peer
    const { syncTracker, knownStores } = this.#links
    this.#checkGivingWay(hello)
    if (!this.#isNewcomer(peer)) return
    const answers = (this.#answers.get(region) ?? []).filter(({ at }) => this.#now - at < ANSWER_LIFETIME_MS)
    const rivals = answers.filter(({ run }) => !isSameStore(run, hello))
    // A shard of a filled region may have had no commit yet.
    const isFilled = answers.some(({ run, isInCluster }) => isInCluster && isSameStore(run, hello))
    const text = `several stores answer as ${quoted(region)}. ${NEEDS_SERVER}`
    if (syncTracker.isEmpty && rivals.length > 0 && !isFilled) throw new SojournError('LINK_CLUSTER', text)
    // Of several empty successors of a lost machine, one may link, because it gets its sessions from us.
    if (!syncTracker.isEmpty && rivals.some(({ run }) => !knownStores.isStranger(region, run)))
      throw new SojournError('LINK_REGION_TAKEN', text)
  }

  /** While we give way, only the stores of the older cluster may link. That ends when one of them accepts us. */
  #checkGivingWay(run: StoreRun): void {
    const older = this.#older
    if (older === undefined) return
    const hasJoined = [...this.#links].some((link) => !link.isClosed && hasBeenAccepted(link))
    if (hasJoined || this.#now - older.answeredAt >= GIVE_WAY_MS) this.#older = undefined
    else if (feedsOf(run).some((feed) => older.feeds.includes(feed))) older.answeredAt = this.#now
    else throw youngerClusterError()
  }

  /** Starts the patrol. Call it when a link has opened. */
  onLinked(): void {
    const { ports, shard } = this.#context.settings
    if (!ports.transport.addressesOf) return
    if (this.#links.syncTracker.isEmpty) this.#patrolAfter(MIN_PATROL_MS)
    else if (this.#task.timer === undefined) this.#patrolAfter((shard + 1) * PATROL_MS)
  }

  /** A store that has lost its link may be gone, so it stops a successor only if it answers the next survey. */
  onLinkLost({ peer }: Link): void {
    const others = this.#answers.get(peer.region)?.filter(({ run }) => !isSameStore(run, peer))
    if (others) this.#answers.set(peer.region, others)
  }

  /**
   * Probes one machine of each linked peer, again and again. The addresses of a name take turns. So do the shards,
   * because one report is enough. Only in a young cluster does each shard have to find out for itself.
   */
  #patrolAfter(pauseMs: number): void {
    const { shard, shards } = this.#context.settings
    this.#task.after(pauseMs, () => {
      const turn = shard + this.#patrolCount++
      for (const { peer } of this.#links) void this.#visit(peer.region, turn)
      this.#patrolAfter(this.#isYoung ? Math.min(2 * pauseMs, PATROL_MS) : shards * PATROL_MS)
    })
  }

  /** True if this run is about to found a cluster, or has just done so. */
  get #isYoung(): boolean {
    const { firstSync, isEmpty } = this.#links.syncTracker
    return firstSync ? firstSync.isFounding && this.#now - firstSync.at < MAX_YOUNG_AGE_MS : isEmpty
  }

  async #visit(region: string, turn: number): Promise<void> {
    const addresses = (await this.#addressesOf(region)).toSorted()
    const found = addresses.length > 0 && (await this.#links.probe(region, addresses[turn % addresses.length]!))
    if (found) this.#compareAges(found)
  }

  /** True if a store has the name of a linked peer, and has links, but none with a store of our cluster. */
  isForeign(region: string, { feed, linked }: Hello): boolean {
    if (linked.length === 0 || !hasBeenAccepted(this.#links.get(region))) return false
    const ours = [this.#context.store.actor, ...[...this.#links].flatMap(({ peer }) => [...peer.directFeeds])]
    return ![feed, ...linked].some((each) => ours.includes(each))
  }

  /**
   * Handles a meeting with a store that claims a region's name in another cluster. It may only be the successor of the
   * linked store, whose link is dead and has yet to time out. So the linked store must first show that it runs.
   */
  async onMeeting(region: string): Promise<void> {
    const link = this.#links.get(region)
    if (!link || !hasBeenAccepted(link) || this.#suspects.has(region)) return
    const { linkTimeoutMs } = this.#context.settings
    const metAt = this.#now
    this.#suspects.add(region)
    await this.#task.sleep(2 * linkTimeoutMs)
    this.#suspects.delete(region)
    if (!link.isClosed && link.heartbeat.answeredSince(metAt + linkTimeoutMs)) this.#report(region)
  }

  /** Gives way if a store at a peer's address belongs to an older cluster, and ours has just been founded. */
  #compareAges({ region, hello, clusterAgeMs = 0 }: AuthenticatedPeer): void {
    const ownAgeMs = this.#links.syncTracker.clusterAgeMs
    if (!this.#isYoung || clusterAgeMs <= ownAgeMs || !this.isForeign(region, hello)) return
    this.#report(region)
    this.#older = { feeds: [hello.feed, ...hello.linked], answeredAt: this.#now }
    for (const link of [...this.#links]) link.close(youngerClusterError())
  }

  #report(region: string): void {
    if (this.#now - this.#reportedAt < REPORT_INTERVAL_MS) return
    this.#reportedAt = this.#now
    const text = `two clusters have this secret: a second store runs as ${quoted(region)}, and has links with other machines. Logins and logouts do not cross between the clusters. ${NEEDS_SERVER}, so stop the extra ones. Give staging its own \`secret\` and \`peers\``
    this.#context.reportFault(new SojournError('LINK_CLUSTER', text))
  }

  forget(region: string): void {
    this.#answers.delete(region)
  }

  close(): void {
    void this.#task.close()
  }
}
