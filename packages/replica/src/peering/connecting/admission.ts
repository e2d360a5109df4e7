/**
 * Decides which store may link as a region. The secret cannot decide that, because a *clone* of a region, such
 * as staging, inherits it. A clone does not inherit the region's address in our `peers`, so there are three rules:
 *
 * 1. Of two stores that claim a name, the one that answers at the address wins. Otherwise, the one that linked first.
 *    But a linked store may still have users, so the winner waits until it has closed, unless it is a dump of the winner.
 * 2. A store that has run beside the real one stays refused, until it answers at the address.
 * 3. An empty store need not answer there, because an orchestrator's name leads only to ready instances. It links if no
 *    other store is linked or answers. If it has run beside the old machine, that must have closed its link, and not crashed.
 *
 * Every restart and handover also brings a new feed, often while the previous link is still open. So a store counts as a
 * clone only if the other one keeps running for longer than a former owner of the shard would.
 */
import type { FeedId } from '@sojourn/core/internal'
import { quoted, SojournError, Task, tryOrUndefined } from '@sojourn/core/internal'
import type { Link } from '../link.js'
import type { LinkContext } from '../link-host.js'
import type { AuthenticatedPeer } from './handshake.js'
import { feedsOf, type KnownStores, type StoreRun } from './known-stores.js'
import { AWAITS_PREVIOUS_STORE } from './refusals.js'

/** How long a linked process may take to show that it runs, in addition to the heartbeat interval. */
const ANSWER_MARGIN_MS = 1_000
/** A store is a clone if another one answers at the address this long after its claim. */
const OVERLAP_AT_ADDRESS_MS = 3_000
/** The same if only the link shows that the other one runs. It is longer, because no address would undo a mistake. */
const OVERLAP_ON_LINK_MS = 60_000
/** How long an answer at the address counts. An address that leads to two stores in turn then decides for neither. */
const ANSWER_LIFETIME_MS = 60_000
/** The longest wait of an outdated store for a probe. It is below the time for which its calls wait for a link. */
const OUTDATED_WAIT_MS = 1_000
/** The pauses between further probes of an address that has not answered when a store linked. */
const STRAY_RECHECKS_MS = [500, 2_000, 8_000]
/** The maximum number of claims, and of answers, that are remembered for each region. */
const MAX_CLAIMANTS = 16

/** The attempts of one store to link, while another store has the link. */
interface Claim {
  readonly linkedFeed: FeedId
  /** The time of the first attempt (monotonic). */
  readonly since: number
  isAddressChecked: boolean
}

/** The evidence about the stores that currently claim one region's name. */
interface Evidence {
  readonly claims: Map<FeedId, Claim>
  /** When each feed last answered at the address (monotonic). */
  readonly answeredAt: Map<FeedId, number>
  /** The store that last answered at the address. Undefined if a probe has failed since. */
  atAddress?: StoreRun | undefined
  probing?: Promise<void> | undefined
  /** A store that has dialed us while nobody answered at the address, as staging does if its region is down. */
  stray?: { readonly feed: FeedId; readonly isHandover: boolean } | undefined
  /** When the last link has ended (monotonic). */
  closedAt?: number
  /** True if the region has closed that link itself, as a machine does when it is stopped. */
  hasLeft?: boolean
}

/** Dials a region without linking. Resolves with the store that answers, if any. */
type AddressProbe = (region: string) => Promise<StoreRun | undefined>

const setBounded = <T>(map: Map<FeedId, T>, feed: FeedId, value: T): void => {
  map.delete(feed)
  if (map.set(feed, value).size > MAX_CLAIMANTS) map.delete(map.keys().next().value!)
}

const nameTakenError = (region: string) =>
  new SojournError(
    'LINK_REGION_TAKEN',
    `another process runs as region ${quoted(region)}. Stop one of them, or rename it`,
  )

const previousStoreError = () => new SojournError('LINK_REGION_TAKEN', AWAITS_PREVIOUS_STORE)

/** Makes the other side dial again, and counts as no failure. */
const undecidedError = (region: string) =>
  new SojournError('LINK_DUPLICATE', `a link with ${region} is open, and its process was asked for a sign of life`)

export class LinkAdmission {
  readonly #context: LinkContext
  readonly #probe: AddressProbe
  readonly #known: KnownStores
  readonly #evidence = new Map<string, Evidence>()
  readonly #task: Task
  readonly #openedAt: number

  constructor(context: LinkContext, known: KnownStores, probe: AddressProbe) {
    this.#context = context
    this.#probe = probe
    this.#known = known
    this.#task = new Task(context.clock)
    this.#openedAt = context.clock.monotonic()
  }

  /**
   * Checks the address before {@link admit}, if an empty or outdated store has dialed us. Its connection waits meanwhile,
   * so a region that has lost its disk, or was restored, sees no refusal. Returns undefined if no check is needed.
   */
  prepare(peer: AuthenticatedPeer): Promise<void> | undefined {
    const { region, hello } = peer
    if (!this.#isDoubtful(peer) || this.#isBarred(region, hello)) return undefined
    const waitMs = Math.min(this.#context.settings.linkTimeoutMs / 2, OUTDATED_WAIT_MS)
    // An earlier answer may be from a run that has ended since.
    this.#evidenceOf(region).atAddress = undefined
    return Promise.race([this.#checkAddress(region), this.#task.sleep(waitMs)])
  }

  /**
   * Returns if the peer may link, and replace the current link. Call it before creating the link, which retires feeds.
   * @param checkLast may still refuse the peer. It comes last, because the rules here must note each clone
   * @throws LINK_REGION_TAKEN; LINK_DUPLICATE until it is known whether the linked process still runs
   */
  admit(peer: AuthenticatedPeer, current: Link | undefined, checkLast: () => void): void {
    const { region, hello, dialed } = peer
    const evidence = this.#evidenceOf(region)
    if (dialed) this.#recordAnswer(evidence, hello)
    if (this.#isBarred(region, hello)) this.#refuseClone(region, hello)
    if (current && !current.isClosed && current.peer.feed !== hello.feed) this.#contest(current, hello)
    else if (this.#known.isClone(region, hello)) this.#awaitHandover(region, current)
    if (this.#isDoubtful(peer) && evidence.atAddress) throw nameTakenError(region)
    checkLast()
    const isHandover = this.#isHandover(region, hello, current)
    this.#known.addLinked(region, hello)
    evidence.hasLeft = false
    if (!evidence.answeredAt.has(hello.feed)) void this.#checkStray(region, hello, isHandover)
  }

  /** True for a clone that has not answered at the address, unless it is empty and the old machine has left. */
  #isBarred(region: string, run: StoreRun): boolean {
    if (!this.#known.isClone(region, run) || this.#hasAnswered(region, run.feed)) return false
    return !(this.#evidenceOf(region).hasLeft && this.#known.isStranger(region, run))
  }

  /** True if a store continues one that was linked a moment ago, and that was no stray. */
  #isHandover(region: string, run: StoreRun, current: Link | undefined): boolean {
    const { closedAt = -Infinity, stray } = this.#evidenceOf(region)
    const followsStray = stray?.isHandover === false && feedsOf(run).includes(stray.feed)
    const wasLinked = current !== undefined || this.#isRecent(closedAt)
    return wasLinked && !followsStray && !this.#known.isOutdated(region, run)
  }

  /** True while the old machine may still link again. A busy handover can exceed one timeout, and so can its backoff. */
  #isRecent(time: number): boolean {
    const { linkTimeoutMs, maxReconnectDelayMs } = this.#context.settings
    return this.#context.clock.monotonic() - time < linkTimeoutMs + Math.max(linkTimeoutMs, maxReconnectDelayMs)
  }

  /**
   * Checks the address now, because it no longer leads to the linked store once a new machine claims the name. A failure
   * is checked again: nobody listens there while one instance hands the port to another.
   */
  async #checkStray(region: string, { feed }: StoreRun, isHandover: boolean): Promise<void> {
    const evidence = this.#evidenceOf(region)
    if ((await this.#probe(region)) !== undefined) return
    const stray = { feed, isHandover }
    evidence.stray = stray
    for (const delayMs of STRAY_RECHECKS_MS) {
      if (evidence.stray !== stray || !this.#context.settings.peers.get(region)) return
      await this.#task.sleep(delayMs)
      if ((await this.#probe(region))?.feed === feed && evidence.stray === stray) evidence.stray = undefined
    }
  }

  onLinkLost(region: string, hasLeft: boolean): void {
    Object.assign(this.#evidenceOf(region), { closedAt: this.#context.clock.monotonic(), hasLeft })
  }

  /** How long a process that runs may be silent, or take to answer. */
  get #maxSilentMs(): number {
    return this.#context.settings.heartbeatMs + ANSWER_MARGIN_MS
  }

  /**
   * Keeps a new machine, which has run beside the old one, waiting for a while after that one's link has ended. Either
   * side may only be handing its shard over, and the old machine would then be refused with its last writes.
   */
  #awaitHandover(region: string, closingLink: Link | undefined): void {
    const { closedAt = this.#openedAt } = this.#evidenceOf(region)
    if (closingLink || this.#isRecent(closedAt)) throw previousStoreError()
  }

  /** True if a store does not simply continue its region, and has yet to answer at the region's address. */
  #isDoubtful({ region, hello, dialed }: AuthenticatedPeer): boolean {
    if (dialed || !this.#context.settings.peers.get(region) || this.#hasAnswered(region, hello.feed)) return false
    return this.#known.isOutdated(region, hello)
  }

  #refuseClone(region: string, run: StoreRun): never {
    // Note each run of the clone, because its lineage drops the oldest.
    this.#known.addClone(region, run)
    // The address may lead to this store by now, which then links at its next attempt.
    void this.#checkAddress(region)
    throw new SojournError(
      'LINK_REGION_TAKEN',
      'this store is a clone. Give it its own `secret` and `peers`, or point the address to this new machine',
    )
  }

  /**
   * Decides between the linked store and another one. Returns if the other one wins. Usually the linked process is dead:
   * its region has restarted, and the link has not timed out yet.
   */
  #contest(link: Link, run: StoreRun): void {
    const { clock, settings } = this.#context
    const { peer, heartbeat } = link
    const { region } = peer
    const isAtAddress = this.#evidenceOf(region).atAddress?.feed === run.feed
    const isLinkAtAddress = this.#hasAnswered(region, peer.feed)
    const isLinkDump = this.#isDump(peer, run)
    // A new machine that has been waiting can wait for the link's timeout, too.
    const isLinkSilent = heartbeat.silentMs > this.#maxSilentMs && !this.#known.isClone(region, run)
    if (isAtAddress && !isLinkAtAddress && (isLinkDump || isLinkSilent)) return

    const claim = this.#claimOf(link, run)
    void this.#checkClaim(region, run, claim)
    const isReplacement = isAtAddress && !isLinkDump
    if (!heartbeat.answeredSince(claim.since)) {
      if (Math.min(clock.monotonic() - claim.since, heartbeat.ageMs) <= this.#maxSilentMs) throw undecidedError(region)
      // A full link can delay the answer of a process that runs.
      const isRunning = this.#hasAnswered(region, peer.feed, claim.since) || (isReplacement && !isLinkSilent)
      if (!isRunning) return
    }
    if (!claim.isAddressChecked) throw undecidedError(region)

    const isTie = isLinkAtAddress === this.#hasAnswered(region, run.feed)
    // A machine that was replaced while it hung has answered there, too, but the address has moved on.
    const isLatestAnswer = this.#evidenceOf(region).atAddress?.feed === peer.feed
    if (isTie && !isLatestAnswer && this.#known.hasLinkedBefore(region, run.feed, peer.feed)) return
    if (isReplacement) {
      if (clock.monotonic() - claim.since >= OVERLAP_AT_ADDRESS_MS && !isLinkSilent) this.#known.addClone(region, run)
      throw previousStoreError()
    }
    // An empty store may be the real region, whose address has yet to follow. As a clone, it would wait for the dump to close.
    const mayBeReal = isLinkDump && settings.peers.get(region) && this.#known.isStranger(region, run)
    const hasOverlapped = heartbeat.answeredSince(claim.since + OVERLAP_ON_LINK_MS)
    if (hasOverlapped && !mayBeReal && this.#known.hasBranchedOff(region, run, peer))
      this.#recordClone(region, run, peer)
    throw nameTakenError(region)
  }

  /** True if the linked store is staging or the like, and not the machine that `claimant` replaces. */
  #isDump(linked: Link['peer'], claimant: StoreRun): boolean {
    const { region, feed } = linked
    if (this.#known.hasBranchedOff(region, linked, claimant)) return true
    const { stray, answeredAt } = this.#evidenceOf(region)
    if (stray?.feed !== feed || answeredAt.has(feed)) return false
    // The address may have led to an empty new machine, which had yet to start at a handover, or restarted while it waited.
    return !(this.#known.isStranger(region, claimant) && (stray.isHandover || this.#known.isClone(region, claimant)))
  }

  /** Returns a store's claim. A new claim asks the linked process for a sign of life. */
  #claimOf(link: Link, run: StoreRun): Claim {
    const { region, feed: linkedFeed } = link.peer
    const { claims } = this.#evidenceOf(region)
    const earlier = claims.get(run.feed)
    if (earlier?.linkedFeed === linkedFeed) return earlier
    const claim = { linkedFeed, since: this.#context.clock.monotonic(), isAddressChecked: false }
    setBounded(claims, run.feed, claim)
    link.sendHeartbeat()
    void this.#recheckClaim(link, run, claim)
    return claim
  }

  /** Notes a clone without its next attempt, which its backoff may delay until the real region, or we, are down. */
  async #recheckClaim(link: Link, run: StoreRun, claim: Claim): Promise<void> {
    const { region } = link.peer
    await this.#task.sleep(OVERLAP_AT_ADDRESS_MS)
    if (link.isClosed) return
    await this.#checkClaim(region, run, claim)
    // The contest notes a new machine. Nobody waits for its verdict.
    if (!link.isClosed && this.#evidenceOf(region).atAddress?.feed === run.feed)
      tryOrUndefined(() => this.#contest(link, run))
  }

  /** Checks the address, and notes the claimant as a clone if the linked store keeps answering there. */
  async #checkClaim(region: string, run: StoreRun, claim: Claim): Promise<void> {
    await this.#checkAddress(region)
    claim.isAddressChecked = true
    const { atAddress } = this.#evidenceOf(region)
    if (atAddress && this.#hasAnswered(region, claim.linkedFeed, claim.since + OVERLAP_AT_ADDRESS_MS))
      this.#recordClone(region, run, atAddress)
  }

  #recordClone(region: string, run: StoreRun, real: StoreRun): void {
    // Recording an earlier run of the real store would also refuse all its later runs.
    if (this.#task.isClosed || this.#hasAnswered(region, run.feed) || feedsOf(real).includes(run.feed)) return
    this.#known.addClone(region, run)
  }

  /** Finds out which store answers at a region's address. Concurrent calls share one probe. */
  #checkAddress(region: string): Promise<void> {
    const evidence = this.#evidenceOf(region)
    evidence.probing ??= this.#probe(region).then((run) => {
      evidence.probing = undefined
      this.#recordAnswer(evidence, run)
    })
    return evidence.probing
  }

  #recordAnswer(evidence: Evidence, run: StoreRun | undefined): void {
    evidence.atAddress = run
    if (run) setBounded(evidence.answeredAt, run.feed, this.#context.clock.monotonic())
  }

  /** True if a feed has answered at its region's address since a time (monotonic). */
  #hasAnswered(region: string, feed: FeedId, since = this.#context.clock.monotonic() - ANSWER_LIFETIME_MS): boolean {
    return (this.#evidenceOf(region).answeredAt.get(feed) ?? Number.NEGATIVE_INFINITY) >= since
  }

  #evidenceOf(region: string): Evidence {
    const evidence = this.#evidence.get(region) ?? { claims: new Map(), answeredAt: new Map() }
    // The link and the probes of a removed region end after it has been forgotten.
    if (this.#context.settings.peers.has(region)) this.#evidence.set(region, evidence)
    return evidence
  }

  onAddressChanged(region: string): void {
    this.#evidence.delete(region)
  }

  /** Forgets a removed region. If it is added again, any store may link under its name. */
  forget(region: string): void {
    this.#evidence.delete(region)
    this.#known.forget(region)
  }

  close(): Promise<void> {
    void this.#task.close()
    return this.#known.flush()
  }
}
