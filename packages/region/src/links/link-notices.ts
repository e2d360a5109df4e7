/**
 * Tells an app's operator about a link that is refused, or stays down or lagging. A region keeps serving then, so
 * nothing else would show it. Each such period is printed once, after a minute, and so is its end. A refusal does not
 * end by itself, so it is printed earlier, and once for each cause.
 */
import { type Clock, quoted, Task } from '@sojourn/core/internal'
import { isRefusal, isWrongAnswer, type LinkChange } from '@sojourn/replica'
import { conditionOf, conditionText, isKeepingUp, isLinkOpen, type LinkFailure, type LinkStatus } from '@sojourn/wire'

const NOTICE_AFTER_MS = 60_000
/** A peer that restarts with new options refuses links for a moment, which is not worth a notice. */
const REFUSAL_AFTER_MS = 10_000
const CHECK_INTERVAL_MS = 5_000

export interface LinkNoticeOptions {
  readonly clock: Clock
  /** Returns the links of this process by peer, those of all its shards combined. */
  readonly links: () => { readonly [peer: string]: LinkStatus }
  readonly print: (text: string) => void
}

/** A period in which a link needs attention. */
interface Trouble {
  /** Its beginning (monotonic). */
  readonly since: number
  /** The notices so far: the reason of each refusal, and `delay` for the notice after a minute. */
  readonly printed: Set<string>
}

/** A period in which a second store keeps claiming a peer's name. Its times are monotonic. */
interface RefusedClaims {
  readonly since: number
  lastAt: number
  isJudged: boolean
}

export class LinkNotices {
  readonly #options: LinkNoticeOptions
  readonly #task: Task
  readonly #troubles = new Map<string, Trouble>()
  readonly #claims = new Map<string, RefusedClaims>()

  constructor(options: LinkNoticeOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Call it when a link or a shard has changed. The links are then checked until all are live. */
  readonly watch = (change?: LinkChange): void => {
    if (change?.state === 'refused' && change.code === 'LINK_REGION_TAKEN') this.#noteClaim(change.region)
    if (this.#task.timer === undefined) this.#task.after(CHECK_INTERVAL_MS, () => this.#check())
  }

  /**
   * Prints a notice if we keep refusing a clone of a peer. The real peer's link stays live, so no check would see it.
   */
  #noteClaim(peer: string): void {
    const { clock, links, print } = this.#options
    const now = clock.monotonic()
    for (const [name, { lastAt }] of this.#claims) if (now - lastAt > NOTICE_AFTER_MS) this.#claims.delete(name)
    const claims = this.#claims.getOrInsert(peer, { since: now, lastAt: now, isJudged: false })
    claims.lastAt = now
    if (claims.isJudged || now - claims.since < REFUSAL_AFTER_MS) return
    claims.isJudged = true
    const areWeRefused = links()[peer]?.lastError?.code === 'LINK_REGION_TAKEN'
    if (!areWeRefused) print(describeClone(peer))
  }

  #check(): void {
    const links = this.#options.links()
    for (const peer of this.#troubles.keys()) if (!Object.hasOwn(links, peer)) this.#troubles.delete(peer)
    for (const [peer, link] of Object.entries(links)) this.#checkLink(peer, link)
    // No event reports the end of a relay, or the stall of a catch-up.
    const mayChange = (link: LinkStatus) => conditionOf(link) !== 'live' || link.standing === 'behind'
    if (Object.values(links).some(mayChange)) this.watch()
  }

  /** Prints a notice if a link has been in trouble for long enough, or has recovered after such a notice. */
  #checkLink(peer: string, link: LinkStatus): void {
    const { clock, print } = this.#options
    const now = clock.monotonic()
    const trouble = this.#troubles.get(peer) ?? { since: now - CHECK_INTERVAL_MS, printed: new Set() }
    const lastedMs = now - trouble.since
    const lasted = `${Math.round(lastedMs / 1_000)} s`
    const refusal = this.#refusalOf(link)
    const subject = `the link to ${quoted(peer)}`
    if (isKeepingUp(link) && refusal === undefined) {
      this.#troubles.delete(peer)
      if (trouble.printed.size > 0) print(`${subject} has recovered after ${lasted}, and is ${conditionText(link)}`)
      return
    }
    this.#troubles.set(peer, trouble)
    const printOnce = (kind: string, text: string) => {
      if (!trouble.printed.has(kind)) print(`${subject} ${text}`)
      trouble.printed.add(kind)
    }
    if (refusal && lastedMs >= REFUSAL_AFTER_MS) printOnce(refusal.reason, describeRefusal(refusal, link))
    if (!isKeepingUp(link) && lastedMs >= NOTICE_AFTER_MS)
      printOnce(
        'delay',
        `has been down or lagging for ${lasted}. ${describe(refusal && isLinkOpen(link) ? { ...link, state: 'down' } : link)}`,
      )
  }

  /** Returns the failure of a link whose peer answers, but does not link. */
  #refusalOf(link: LinkStatus): LinkFailure | undefined {
    const { lastError } = link
    // A clone's link opens briefly at each attempt before it is refused, so it counts as working only after a round
    // trip.
    if (lastError?.code === 'LINK_REGION_TAKEN' && link.rtt === undefined) return lastError
    if (lastError === undefined || isLinkOpen(link)) return undefined
    // If neither side dials any more, the last failure stays in the status for good.
    if (link.state === 'relayed' && this.#options.clock.now() - lastError.at > NOTICE_AFTER_MS) return undefined
    return [isRefusal, isWrongAnswer].some((matches) => matches(lastError)) ? lastError : undefined
  }

  close(): void {
    void this.#task.close()
  }
}

const describeClone = (peer: string): string =>
  `a second deployment claims to be ${quoted(peer)}, and is refused. It has this region's secret. If it is a new machine, point the address to it, and then stop the previous one. If it is a clone, such as staging, give it its own \`secret\` and \`peers\``

/** Names the cause of a refusal, and its consequence. */
const describeRefusal = (failure: LinkFailure, { via }: LinkStatus): string => {
  const { code } = failure
  // The other side chooses this text, so it may contain control characters.
  const why = failure.why.replace(`${code}: `, '').replace(/\p{C}/gu, '?')
  const cause = isWrongAnswer(failure)
    ? `its address answers, but not with a WebSocket (${why}). Check the address. A proxy must allow this region, and pass on the headers Upgrade and Connection`
    : `${code}: ${why}`
  return `is refused: ${cause}. ${via === undefined ? 'Logouts do not cross it' : `Writes are relayed through ${via} meanwhile`}`
}

/** Says how much waits on a link, and what the operator can do. */
const describe = (link: LinkStatus): string => {
  const { via, lastError, unackedBytes = 0, toReceiveBytes = 0 } = link
  const condition = conditionOf(link)
  const megabytes = (bytes: number) => `${(bytes / 1e6).toFixed(1)} MB`
  const toSend = `${megabytes(unackedBytes)} wait to be sent`
  const cause = lastError === undefined ? 'the peer has not dialed' : lastError.reason
  if (condition === 'down')
    return `It is down (${cause}), and ${toSend}. Logouts do not cross it. Run \`sojourn status\``
  if (condition === 'stalled')
    return "It is stalled: it is open, but its catch-up makes no progress. Check the peer's storage, and whether the network drops large packets"
  if (via !== undefined) return `It is ${conditionText(link)}, and ${toSend}. Check the links of ${via}`
  return `${toSend}, and ${megabytes(toReceiveBytes)} to be received. Logouts go first. If these do not fall, the link needs more bandwidth`
}
