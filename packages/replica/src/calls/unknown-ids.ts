/**
 * Asks the peers about an id or a handle that opens nothing here.
 *
 * A browser can be faster than a link. If an unknown id counted as invalid, a user who reaches this region just after a
 * login elsewhere would be treated as a visitor, and would lose the cookie. So the peers are asked first.
 *
 * Anybody can send made-up ids, though. So an id that no peer knows is not asked about again for a while, and such
 * questions are limited per second. Writes have a separate allowance, so that a job that writes to many stale ids does
 * not use up that of the users' cookies.
 */
import type { Duration, ResolvedId } from '@sojourn/core/internal'
import {
  DEFAULT_LIMITS,
  deferred,
  isVisible,
  lacksDataError,
  matchSecret,
  pause,
  SojournError,
} from '@sojourn/core/internal'
import type { RecordRead } from '@sojourn/store'
import { callTimeoutMs } from '../options.js'
import type { Runtime } from '../runtime.js'
import type { CatchUp } from './catch-up.js'

/** How long an id that the linked peers did not know is not asked about again, unless a link opens. */
const UNKNOWN_FOR_MS = 60_000
const REPORT_INTERVAL_MS = 600_000
const FLOOD_TEXT =
  'too many requests have cookies that no region knows (limits.maxUnknownIdsPerSecond), so a user who changes the region just after a login may be taken for a guest. Sign the cookies, which keeps made-up ones away, or raise the limit'
const UNFILLED_TEXT =
  'this region is new, and has no link from which to get the sessions, so it cannot tell if this one exists. Check the links with `sojourn status`. The first region of a new cluster waits for the second, or starts without `peers`'

type IdState = 'open' | 'ended' | 'unknown'
type IdSource = 'cookie' | 'write'

const nameOf = ({ key, secret = '' }: ResolvedId): string => key + secret

export class UnknownIds {
  readonly #runtime: Runtime
  readonly #catchUp: CatchUp
  readonly #perSecond: number
  /**
   * The recent questions by id, oldest first. After its answer, a question stays only if no linked peer knew the id.
   * The limit per second and {@link UNKNOWN_FOR_MS} bound their number.
   */
  readonly #questions = new Map<string, { readonly askedAt: number; readonly isFound: Promise<boolean> }>()
  /** `LinkWaits.linksOpened` when the questions were last looked at. */
  #linksOpened = 0
  #reportedAt = Number.NEGATIVE_INFINITY
  /** The questions that may be asked now (a token bucket), and when that was computed. */
  readonly #allowances = {
    cookie: { questions: 0, at: Number.NEGATIVE_INFINITY },
    write: { questions: 0, at: Number.NEGATIVE_INFINITY },
  }

  constructor(runtime: Runtime, catchUp: CatchUp) {
    this.#runtime = runtime
    this.#catchUp = catchUp
    this.#perSecond = runtime.settings.limits.maxUnknownIdsPerSecond ?? DEFAULT_LIMITS.maxUnknownIdsPerSecond
  }

  /**
   * Returns true if the id opens its session, which a peer may have to supply first. A silent peer causes no error.
   * @throws UNAVAILABLE if this region knows that it cannot tell
   */
  async opensAfterAsking(id: ResolvedId, source: IdSource): Promise<boolean> {
    if (await this.#opens(id, source)) return true
    if ((await this.#stateOf(id)) !== 'unknown') return false
    this.#runtime.reads.checkStored(id.key)
    if (this.#runtime.links.syncTracker.isEmptyAndAlone)
      throw lacksDataError(UNFILLED_TEXT, this.#runtime.settings.peers.keys())
    return false
  }

  async #opens(id: ResolvedId, source: IdSource): Promise<boolean> {
    const state = await this.#stateOf(id)
    if (state !== 'unknown' || this.#runtime.links.syncTracker.isAlone) return state === 'open'
    const now = this.#runtime.clock.monotonic()
    const name = nameOf(id)
    const earlier = this.#recentQuestions(now).get(name)
    if (earlier) return earlier.isFound
    if (!this.#takeAllowance(source, now)) return false
    const asking = this.#ask(id, now).catch(() => 'unanswered' as const)
    this.#questions.set(name, { askedAt: now, isFound: asking.then((outcome) => outcome === 'open') })
    const outcome = await asking
    if (outcome !== 'unknown') this.#questions.delete(name)
    // A question that has found its session does not count toward the limit.
    if (outcome === 'open') this.#allowances[source].questions++
    return outcome === 'open'
  }

  /** Like {@link opensAfterAsking}, but returns false after a call's `timeout`. The question stays open for other calls. */
  opensWithin(id: ResolvedId, timeout: Duration | undefined, source: IdSource): Promise<boolean> {
    if (timeout === undefined) return this.opensAfterAsking(id, source)
    const { clock, settings } = this.#runtime
    const deadline = pause(clock, callTimeoutMs(settings, timeout))
    return Promise.race([this.opensAfterAsking(id, source), deadline.over.then(() => false)]).finally(deadline.end)
  }

  /** Returns true if every other region has answered that the id opens nothing. */
  async isUnknownToAll(id: ResolvedId): Promise<boolean> {
    const { links, settings } = this.#runtime
    if (settings.peers.size === 0) return true
    const areAllLinked = () => [...links].filter(this.#catchUp.isResponsive).length >= settings.peers.size
    return (
      areAllLinked() &&
      !(await this.opensAfterAsking(id, 'cookie')) &&
      this.#questions.has(nameOf(id)) &&
      areAllLinked()
    )
  }

  /** Returns true if the id opens nothing here, but may do so in another region. */
  mayOpenElsewhere(id: ResolvedId, reading: RecordRead): boolean {
    return this.#runtime.settings.peers.size > 0 && this.#stateIn(reading, id) === 'unknown'
  }

  async #stateOf(id: ResolvedId): Promise<IdState> {
    return this.#stateIn(await this.#runtime.store.read(id.key), id)
  }

  /**
   * Says what the local store knows of an id. An expired session is `unknown`, because another region may have renewed
   * it. A superseded secret is `ended`, because it never opens again.
   */
  #stateIn(reading: RecordRead, { key, secret }: ResolvedId): IdState {
    const { subjects, clock } = this.#runtime
    if (reading.state !== 'held') return 'unknown'
    const { record } = reading
    if (record.kind === 'ended' || subjects.cutoffFor(key, record)) return 'ended'
    const match = matchSecret(record.identity?.credentials, secret, clock.now())
    if (match === 'reused') return 'ended'
    return match === 'open' && isVisible(record, clock.now()) ? 'open' : 'unknown'
  }

  /** Returns the questions whose answers still hold. A new link voids all, because its peer was not asked. */
  #recentQuestions(now: number) {
    const { linksOpened } = this.#runtime.links.syncTracker.waits
    if (this.#linksOpened !== linksOpened) this.#questions.clear()
    this.#linksOpened = linksOpened
    for (const [name, { askedAt }] of this.#questions) {
      if (now - askedAt < UNKNOWN_FOR_MS) break
      this.#questions.delete(name)
    }
    return this.#questions
  }

  /** Counts a question toward the limit. Returns false at the limit, and for cookies reports that now and then. */
  #takeAllowance(source: IdSource, now: number): boolean {
    const { questions, at } = this.#allowances[source]
    const allowed = Math.min(this.#perSecond, questions + ((now - at) / 1_000) * this.#perSecond)
    this.#allowances[source] = { questions: allowed < 1 ? allowed : allowed - 1, at: now }
    if (allowed < 1 && source === 'cookie' && now - this.#reportedAt >= REPORT_INTERVAL_MS) {
      this.#reportedAt = now
      this.#runtime.reportFault(new SojournError('OVERLOADED', FLOOD_TEXT, { limit: this.#perSecond }))
    }
    return allowed >= 1
  }

  /**
   * Asks all linked peers, and stops at the first that knows the id. It also waits for a link that has just been lost,
   * for as long as it would wait for an answer.
   */
  async #ask(id: ResolvedId, now: number): Promise<IdState | 'unanswered'> {
    const { links, settings } = this.#runtime
    const answered = new Set<string>()
    const known = deferred()
    await links.syncTracker.waits.askUntil(now + this.#catchUp.askTimeoutMs, async () => {
      const unasked = [...links].filter((link) => this.#catchUp.isResponsive(link) && !answered.has(link.peer.region))
      const asking = unasked.map(async (link) => {
        if (await this.#catchUp.ask(link, id.key)) answered.add(link.peer.region)
        if ((await this.#stateOf(id)) !== 'unknown') known.resolve()
      })
      await Promise.race([known.promise, Promise.all(asking)])
      return answered.size >= settings.peers.size || (await this.#stateOf(id)) !== 'unknown'
    })
    const state = await this.#stateOf(id)
    return state === 'unknown' && [...links].some(({ peer }) => !answered.has(peer.region)) ? 'unanswered' : state
  }
}
