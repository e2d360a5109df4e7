/**
 * Checks the events that sinks received in a simulated run against the calls that users made. A *transition* is a
 * change in the life of a session, such as its creation, an update or its end. Each one must produce an event.
 * - Every acknowledged transition is delivered [EVENT-1], none is invented [EVENT-2], and an end is final [EVENT-3].
 * - If a region falls silent, another one delivers its events [EVENT-4].
 * - Expiries and revivals are reported [EVENT-5], and events carry only the allowed data [EVENT-7].
 */
import type { Violation } from '../world/history.js'

/**
 * The sink that all regions share. Each region also has its own sink, which gets every transition that it learns of.
 */
export const SHARED_SINK = 'shared'

/** An event as a sink received it. */
export interface ReceivedEvent {
  readonly sink: string
  /** The region that delivered the event. */
  readonly region: string
  /** The wall clock of that region at the delivery. */
  readonly at: number
  /** The event's id, without the suffix of a partial end. */
  readonly id: string
  /** True for an `ended` event that lacks the session's details, as its id's suffix announces. */
  readonly isPartial: boolean
  readonly kind: string
  /** The public identifier of the session. */
  readonly handle: string
  readonly data: {
    readonly expiresAt?: string
    readonly state?: string
    readonly session?: { readonly [field: string]: unknown }
  }
}

/** A call that may have caused a transition of a session, such as its creation or end. */
export interface TransitionAttempt {
  readonly kind: string
  readonly region: string
  /** Undefined for a creation that was not answered. */
  handle: string | undefined
  /** The number of the step, which creations and updates write into the session. */
  readonly step: number
  /** The simulated time of the call. */
  readonly at: number
  isAcknowledged: boolean
}

export interface EventHistory {
  readonly attempts: readonly TransitionAttempt[]
  readonly received: readonly ReceivedEvent[]
  /** The one region that may have lost its data. */
  readonly victim: string | undefined
  /** True if the run had no faults, so that no event may be repeated. */
  readonly isCalm: boolean
  /** The sessions that were live after all repairs, with their deadlines. */
  readonly survivors: ReadonlyMap<string, number>
}

/** Of two concurrent renewals, the later one wins, and its deadline may be earlier by this much. */
const DEADLINE_TOLERANCE_MS = 1_250

const KINDS_CAUSED_BY_CALLS = ['created', 'updated', 'elevated', 'rotated', 'ended']

const transitionOf = ({ kind, handle }: TransitionAttempt | ReceivedEvent): string => `${kind} of ${handle}`
/** Counts events without their repeated deliveries. */
const countDistinct = (events: readonly ReceivedEvent[] = []): number => new Set(events.map(({ id }) => id)).size
const sharedSinkEvents = ({ received }: EventHistory): ReceivedEvent[] =>
  received.filter(({ sink }) => sink === SHARED_SINK)
const deadlineOf = ({ data }: ReceivedEvent): number => Date.parse(data.expiresAt ?? '')

/** Groups the events by session, region and sink, without the region that may have lost data. */
const streamsOf = ({ received, victim }: EventHistory) =>
  Map.groupBy(
    received.filter(({ region }) => region !== victim),
    ({ sink, region, handle }) => `${handle} from ${region} to ${sink}`,
  )

/** [EVENT-1] Every acknowledged transition reaches the shared sink, and an update does so with its data. */
const checkAtLeastOnce = function* (history: EventHistory): Iterable<Violation> {
  const eventsByTransition = Map.groupBy(sharedSinkEvents(history), transitionOf)
  const durableAttempts = history.attempts.filter(
    ({ isAcknowledged, region }) => isAcknowledged && region !== history.victim,
  )
  for (const [transition, calls] of Map.groupBy(durableAttempts, transitionOf)) {
    const count = countDistinct(eventsByTransition.get(transition))
    if (count < calls.length)
      yield { rule: 'EVENT-1', what: `${transition}: ${calls.length} were acknowledged, ${count} delivered` }
    for (const { kind, step } of calls)
      if (kind === 'updated' && !eventsByTransition.get(transition)?.some(({ data }) => data.session?.step === step))
        yield { rule: 'EVENT-1', what: `${transition}: no event has the data of step ${step}` }
  }
}

/** [EVENT-2] [EVENT-7] Every event has a cause, comes no earlier than it, and carries only the allowed data. */
const checkNothingInvented = function* ({ attempts, received }: EventHistory): Iterable<Violation> {
  const calls = Map.groupBy(attempts, transitionOf)
  const unansweredSteps = attempts.filter(({ handle }) => handle === undefined).map(({ step }) => step)
  for (const [transition, events] of Map.groupBy(received, transitionOf)) {
    const { kind, data } = events[0]!
    // A creation that was not answered has no known handle, so its event is matched by the step in its data.
    const callCount = calls.get(transition)?.length ?? Number(unansweredSteps.includes(data.session?.step as number))
    if ((KINDS_CAUSED_BY_CALLS.includes(kind) || kind === 'gap') && countDistinct(events) > callCount)
      yield { rule: 'EVENT-2', what: `${transition}: ${callCount} calls, but ${countDistinct(events)} ids` }
  }
  for (const event of received) {
    if (event.kind === 'expired' && event.at < deadlineOf(event))
      yield { rule: 'EVENT-2', what: `${transitionOf(event)} came early` }
    if (event.isPartial !== (event.kind === 'ended' && event.data.expiresAt === undefined))
      yield { rule: 'EVENT-2', what: `${transitionOf(event)} has an id that misstates whether it has details` }
    if (event.data.session?.secret !== undefined)
      yield { rule: 'EVENT-7', what: `${transitionOf(event)} has data that is not allowed` }
  }
}

/** [EVENT-3] No new event of a session follows its last `ended` event. */
const checkEndIsFinal = function* (history: EventHistory): Iterable<Violation> {
  for (const [stream, events] of streamsOf(history)) {
    const lastEndIndex = events.findLastIndex(({ kind }) => kind === 'ended')
    if (lastEndIndex >= 0 && countDistinct(events) > countDistinct(events.slice(0, lastEndIndex + 1)))
      yield { rule: 'EVENT-3', what: `${stream}: a new event follows the last end` }
  }
}

/** No write is on its way for longer than this in a world without faults. */
const MAX_TRANSIT_MS = 1_000

/**
 * True if a session's change may have overtaken the one of another region that it builds on. Its receiver then fetches
 * the whole record, and repeats the events as after a repair (ADR 30).
 */
const mayBeFetched = ({ attempts }: EventHistory, handle: string): boolean => {
  const updates = attempts.filter((attempt) => attempt.handle === handle && attempt.kind === 'updated')
  return updates.some((a) => updates.some((b) => a.region !== b.region && Math.abs(a.at - b.at) < MAX_TRANSIT_MS))
}

/** [EVENT-4] Every transition that any region saw reaches the shared sink, and without faults only once. */
const checkTakeover = function* (history: EventHistory): Iterable<Violation> {
  const sharedEvents = sharedSinkEvents(history)
  const deliveredIds = new Set(sharedEvents.map(({ id }) => id))
  // A region that first learned of a session in a catch-up delivers one `state` event instead of its transitions.
  const handlesWithState = new Set(sharedEvents.filter(({ kind }) => kind === 'state').map(({ handle }) => handle))
  for (const event of history.received) {
    const { id, kind, region, handle } = event
    if (region === history.victim || !KINDS_CAUSED_BY_CALLS.includes(kind) || deliveredIds.has(id)) continue
    if (kind === 'created' || kind === 'ended' || !handlesWithState.has(handle))
      yield { rule: 'EVENT-4', what: `${region} has ${transitionOf(event)}, but no region delivered it` }
  }
  // Two kinds may be repeated even without faults: `ended`, see [EVENT-3], and `revived`, which comes from each region
  // whose clock passed the deadline before a renewal arrived, see [EVENT-5].
  const repeats = [...Map.groupBy(sharedEvents, ({ id }) => id).values()].filter(
    ([first, second]) =>
      second && first!.kind !== 'ended' && first!.kind !== 'revived' && !mayBeFetched(history, first!.handle),
  )
  if (history.isCalm && repeats.length > 0)
    yield { rule: 'EVENT-4', what: `${transitionOf(repeats[0]![0]!)} came twice without a fault` }
}

/**
 * [EVENT-5] Every session ends with an `ended` or `expired` event, and one that lives on after an expiry is revived.
 */
const checkExpiries = function* (history: EventHistory): Iterable<Violation> {
  const eventsByTransition = Map.groupBy(sharedSinkEvents(history), transitionOf)
  for (const [stream, events] of streamsOf(history)) {
    const { handle } = events[0]!
    const deadline = history.survivors.get(handle)
    const lastDeadline = deadline ?? Math.max(...events.map(deadlineOf).filter(Number.isFinite))
    if (
      !eventsByTransition.has(`ended of ${handle}`) &&
      !eventsByTransition
        .get(`expired of ${handle}`)
        ?.some((event) => deadlineOf(event) >= lastDeadline - DEADLINE_TOLERANCE_MS)
    )
      yield { rule: 'EVENT-5', what: `${stream}: the session is over, but no event says so` }
    const prematureExpiry = events.findLast((event) => event.kind === 'expired' && deadlineOf(event) < (deadline ?? 0))
    const isRevival = (event: ReceivedEvent) => event.kind === 'revived' || event.data.state === 'live'
    if (prematureExpiry && !events.some((event) => isRevival(event) && deadlineOf(event) > deadlineOf(prematureExpiry)))
      yield { rule: 'EVENT-5', what: `${stream}: it expired and lived on, but was not revived` }
  }
}

/** Runs all checks of events, and returns their violations. */
export const checkEvents = (history: EventHistory): Violation[] =>
  [checkAtLeastOnce, checkNothingInvented, checkEndIsFinal, checkTakeover, checkExpiries].flatMap((check) => [
    ...check(history),
  ])
