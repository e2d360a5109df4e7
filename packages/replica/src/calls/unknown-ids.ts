/**
 * Asks the peers about an id or a handle that opens nothing here.
 *
 * A browser can be faster than a link. If an unknown id counted as invalid, a user who reaches this region just after a
 * login elsewhere would be treated as a visitor, and would lose the cookie. So the peers are asked first.
 *
 * A request's read is *patient*: it waits for several timeouts, because it must fail if a peer that is heard does not
 * answer. A peer that is silent at the end of that wait counts as absent, as in a partition, since most unknown ids are
 * expired cookies. Silence does not end the wait early, because a link that has just turned slow looks the same.
 *
 * Anybody can send made-up ids, so an id that no peer knows is not asked about again for a while. The questions have no
 * rate limit, because a user with a fresh login could be the one beyond it. Each costs less than its request, and
 * `limits.maxPendingQuorums` bounds those that are open.
 */
import type { Duration, ResolvedId } from '@sojourn/core/internal'
import { deferred, isVisible, lacksDataError, matchSecret, pause } from '@sojourn/core/internal'
import type { RecordRead } from '@sojourn/store'
import { callTimeoutMs, patienceMsOf } from '../options.js'
import type { Link } from '../peering/link.js'
import type { Runtime } from '../runtime.js'
import type { CatchUp } from './catch-up.js'

/** How long an id that the linked peers did not know is not asked about again, unless a link opens. */
const UNKNOWN_FOR_MS = 60_000
/** Beyond this number of remembered questions, the oldest is forgotten. */
const MAX_QUESTIONS = 4_096
const UNFILLED_TEXT =
  'this region is new, and has no link from which to get the sessions, so it cannot tell if this one exists. Check the links with `sojourn status`. The first region of a new cluster waits for the second, or starts with `peers: {}`'

type IdState = 'open' | 'ended' | 'unknown'
/** `unanswered`: the id is unknown here, and a linked peer has not said if it knows it. */
export type IdAnswer = IdState | 'unanswered'
/** `silence`: like `unanswered`, but none of the peers that owe an answer is heard. */
type Outcome = IdAnswer | 'silence'

interface Question {
  /** When the id was first asked about (monotonic). */
  readonly askedAt: number
  readonly isPatient: boolean
  /** The regions that have answered so far. */
  readonly answered: ReadonlySet<string>
  readonly answer: Promise<Outcome>
  /** Set once the answer has come. */
  outcome?: Outcome
}

const nameOf = ({ key, secret = '' }: ResolvedId): string => key + secret

export class UnknownIds {
  readonly #runtime: Runtime
  readonly #catchUp: CatchUp
  /** The recent questions by id, oldest first. One that has found its session does not stay. */
  readonly #questions = new Map<string, Question>()
  /** `LinkWaits.linksOpened` when the questions were last looked at. */
  #linksOpened = 0

  constructor(runtime: Runtime, catchUp: CatchUp) {
    this.#runtime = runtime
    this.#catchUp = catchUp
  }

  /**
   * Says if the id opens its session, which a peer may have to supply first.
   * @param timeout that of the call. After it, the question stays open for other calls
   * @param deadline that of the call's implicit waits, by the blame clock. The question outlasts it, too
   * @throws UNAVAILABLE if this region knows that it cannot tell
   */
  lookUp(id: ResolvedId, timeout?: Duration, deadline?: number): Promise<IdAnswer> {
    if (timeout === undefined) return this.#lookUp(id, deadline)
    const { clock, settings, links } = this.#runtime
    const { over, end } = pause(clock, callTimeoutMs(settings, timeout))
    const atTimeout = over.then((): IdAnswer => (links.size > 0 ? 'unanswered' : 'unknown'))
    return Promise.race([this.#lookUp(id), atTimeout]).finally(end)
  }

  /** Like {@link lookUp}, but waits for a slow peer, and then counts a silent one as absent. */
  lookUpPatiently(id: ResolvedId, deadline: number): Promise<IdAnswer> {
    return this.#lookUp(id, deadline, /* isPatient */ true)
  }

  async #lookUp(id: ResolvedId, deadline?: number, isPatient = false): Promise<IdAnswer> {
    const { links, reads, settings } = this.#runtime
    const mustAsk = (await this.#stateOf(id)) === 'unknown' && !links.syncTracker.isAlone
    const answer = mustAsk ? await this.#outcomeBy(this.#askOnce(id, isPatient), deadline) : 'unknown'
    const state = await this.#stateOf(id)
    if (state !== 'unknown') return state
    reads.checkStored(id.key)
    if (links.syncTracker.isEmptyAndAlone) throw lacksDataError(UNFILLED_TEXT, settings.peers.keys())
    return answer === 'unanswered' || (answer === 'silence' && !isPatient) ? 'unanswered' : state
  }

  /** Waits for the answer to a question. At the deadline, the answers that have come by then decide. */
  #outcomeBy({ answer, answered, outcome }: Question, deadline: number | undefined): Promise<Outcome> {
    if (deadline === undefined || outcome) return answer
    const { blameClock } = this.#runtime.settings
    const { over, end } = pause(blameClock, Math.max(0, deadline - blameClock.monotonic()))
    return Promise.race([answer, over.then(() => this.#outcomeOf(answered))]).finally(end)
  }

  /** Asks the peers, unless a recent question about the id has been answered, or is open and waits as long. */
  #askOnce(id: ResolvedId, isPatient: boolean): Question {
    const now = this.#runtime.clock.monotonic()
    const name = nameOf(id)
    const earlier = this.#recentQuestions(now).get(name)
    if (earlier && (earlier.outcome ? earlier.outcome === 'unknown' : earlier.isPatient === isPatient)) return earlier
    const askedAt = earlier?.askedAt ?? now
    // A peer that has sent us all that it had at the first question need not be asked again.
    const complete = askedAt < now ? [...this.#runtime.links].filter((link) => hasSentAllUntil(link, askedAt)) : []
    const answered = new Set(complete.map(({ peer }) => peer.region))
    const asking = this.#ask(id, now, answered, isPatient).catch(() => 'unanswered' as const)
    const question: Question = {
      askedAt,
      isPatient,
      answered,
      answer: asking.then((outcome) => {
        question.outcome = outcome
        if (outcome === 'open' || outcome === 'ended') this.#questions.delete(name)
        return outcome
      }),
    }
    this.#questions.set(name, question)
    return question
  }

  /** Returns true if every other region has answered that the id opens nothing. */
  async isUnknownToAll(id: ResolvedId): Promise<boolean> {
    const { links, settings } = this.#runtime
    if (settings.peers.size === 0) return true
    const areAllLinked = () => [...links].filter(this.#catchUp.isResponsive).length >= settings.peers.size
    return (
      areAllLinked() &&
      (await this.lookUp(id)) === 'unknown' &&
      this.#questions.get(nameOf(id))?.outcome === 'unknown' &&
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
      if (now - askedAt < UNKNOWN_FOR_MS && this.#questions.size < MAX_QUESTIONS) break
      this.#questions.delete(name)
    }
    return this.#questions
  }

  /**
   * Asks all linked peers, and stops at the first that knows the id. It also waits for a link that has just been lost,
   * for one timeout.
   * @param answered the regions that need not be asked. Each that answers is added
   */
  async #ask(id: ResolvedId, now: number, answered: Set<string>, isPatient: boolean): Promise<Outcome> {
    const { clock, links, settings } = this.#runtime
    const known = deferred()
    const mayAsk = (link: Link) => (isPatient ? !link.isClosed : this.#catchUp.isResponsive(link))
    await links.syncTracker.waits.askUntil(now + this.#catchUp.askTimeoutMs, async () => {
      const timeoutMs = isPatient ? Math.max(1, now + patienceMsOf(settings) - clock.monotonic()) : undefined
      const unasked = [...links].filter((link) => mayAsk(link) && !answered.has(link.peer.region))
      const asking = unasked.map(async (link) => {
        if (await this.#catchUp.ask(link, id.key, undefined, timeoutMs)) answered.add(link.peer.region)
        if ((await this.#stateOf(id)) !== 'unknown') known.resolve()
      })
      await Promise.race([known.promise, Promise.all(asking)])
      return answered.size >= settings.peers.size || (await this.#stateOf(id)) !== 'unknown'
    })
    const state = await this.#stateOf(id)
    return state === 'unknown' ? this.#outcomeOf(answered) : state
  }

  /** Returns the outcome for an id that is still unknown after the answers of these regions. */
  #outcomeOf(answered: ReadonlySet<string>): Outcome {
    const { links } = this.#runtime
    const owesAnswer = ({ peer: { region } }: Link) => !answered.has(region) && !links.syncTracker.isOutOfReach(region)
    const owing = [...links].filter(owesAnswer)
    if (owing.length === 0) return 'unknown'
    return owing.some(({ heartbeat }) => heartbeat.isHeard) ? 'unanswered' : 'silence'
  }
}

/**
 * Returns true if a peer's heartbeats show that we have all commits that it had at this time. On a link that is slower
 * than the whole wait, no answer ever arrives in time, and a user with an expired cookie could otherwise never log in.
 */
const hasSentAllUntil = ({ heartbeat, peerHead }: Link, time: number): boolean =>
  heartbeat.answeredSince(time) && peerHead.isCompleteAt(time + (heartbeat.rttMs ?? 0))
