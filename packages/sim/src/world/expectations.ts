/**
 * The reference model that the checkers share. For each answer in the history of a simulated run, it derives two sets:
 * - The *required* writes, which the answer must show: they were acknowledged earlier, in the same region or by an
 *   overlapping quorum, and no fault has destroyed them since.
 * - The *allowed* writes, which the answer may show: they had begun, and were not refused.
 *
 * The model uses only the calls of users, their answers, and the *losses*: data that the simulator's own faults
 * destroyed. It knows nothing of the product's internals, and assumes only that an overwritten value never returns.
 */
import type { History, Loss, Observation, ObservedSession, Operation, SessionData, Violation } from './history.js'
import { formatData, keyOf } from './users.js'

/** Returns true if the call was applied in its own region, whether or not it reached its quorum. */
export const isApplied = ({ outcome }: Operation): boolean => outcome === 'ok' || outcome === 'unmet'

const WRITE_KINDS: ReadonlySet<string> = new Set(['create', 'set', 'save', 'add', 'drop', 'increment', 'array'])
const isWrite = ({ kind }: Operation): boolean => WRITE_KINDS.has(kind)

/** Returns the regions that may have lost a call's write by `byTime`, and have not recovered it. */
const regionsThatLost = (losses: readonly Loss[], op: Operation, byTime: number): Set<string> => {
  const key = op.session.id && keyOf(op.session.id)
  const relevantLosses = losses.filter(
    (loss) =>
      (loss.key === undefined || loss.key === key) &&
      loss.at >= op.invokedAt &&
      loss.at <= byTime &&
      loss.from <= (op.returnedAt ?? loss.at) &&
      !isRecovered(loss, op, byTime),
  )
  return new Set(relevantLosses.map(({ region }) => region))
}

/**
 * Returns true if a region may have lost the data of one answer before a later answer. The former owner of a shard may
 * still return that data until it notices the loss.
 */
export const isLostBetween = ({ losses }: History, { region, returnedAt, session }: Operation, later: Operation) =>
  losses.some(
    ({ key, ...loss }) =>
      loss.region === region &&
      (key === undefined || key === (session.id && keyOf(session.id))) &&
      loss.from <= returnedAt! &&
      loss.at <= later.returnedAt!,
  )

/** Returns true if a lost write is back: every region held it before the loss, and this region has caught up since. */
const isRecovered = ({ replicatedBefore, recoveredAt }: Loss, { returnedAt }: Operation, byTime: number): boolean =>
  replicatedBefore !== undefined &&
  returnedAt !== undefined &&
  returnedAt < replicatedBefore &&
  (recoveredAt ?? Number.POSITIVE_INFINITY) <= byTime

/** Returns the number of regions that are known to hold an applied write. */
const knownCopiesOf = (op: Operation): number => (op.outcome === 'ok' ? op.need : 1)

/** Returns true if a write must be present at the end of the run, because at least one of its copies survived. */
export const mustRemain = (history: Pick<History, 'losses'>, op: Operation): boolean => {
  if (!isApplied(op)) return false
  const lossyRegions = regionsThatLost(history.losses, op, Number.POSITIVE_INFINITY)
  return knownCopiesOf(op) === 1 ? !lossyRegions.has(op.region) : lossyRegions.size < knownCopiesOf(op)
}

/** Describes where and when a call read a session, which determines the writes that it must see. */
export interface Observer {
  readonly region: string
  /** The number of regions that the read consulted. */
  readonly quorumSize: number
  /** The number of regions that the reading region knew. */
  readonly members: number
  /** The answer must reflect writes that were acknowledged before this time. */
  readonly at: number
  /** Data losses up to this time may explain the answer. */
  readonly lossesUntil: number
  /**
   * The connection that carried the answer. The answer must reflect all answers that arrived on this connection before
   * the request was made at `askedAt`.
   */
  readonly connection?: number | undefined
  readonly askedAt: number
  /** The highest value of the region's wall clock during the call. */
  readonly wall: number
}

export const observerOf = (op: Operation): Observer => ({
  region: op.region,
  quorumSize: op.need,
  members: op.members,
  at: op.asOf ?? op.invokedAt,
  // A call through a client, or in a region of several processes, can outlast a restart that loses data.
  lossesUntil: op.process === undefined && op.connection === undefined ? op.invokedAt : (op.returnedAt ?? op.invokedAt),
  connection: op.connection,
  askedAt: op.invokedAt,
  wall: op.wallHigh,
})

/**
 * Returns true if the observer must see a write of its own region, because it was acknowledged earlier and not lost
 * since. The comparison is strict: appends may take no time, and simultaneous events have no order.
 */
export const isSeenLocally = (history: History, observer: Observer, op: Operation): boolean =>
  isApplied(op) &&
  op.returnedAt! <
    // A cached answer may be stale, but not about the writes that were answered on its own connection.
    (op.connection !== undefined && op.connection === observer.connection ? observer.askedAt : observer.at) &&
  op.region === observer.region &&
  !regionsThatLost(history.losses, op, observer.lossesUntil).has(op.region)

/** Returns true if the quorums of the read and the write overlap, so that the observer must see the write. */
export const isSeenByQuorum = (history: History, observer: Observer, op: Operation): boolean =>
  op.outcome === 'ok' &&
  op.returnedAt! < observer.at &&
  op.need + observer.quorumSize > Math.max(op.members, observer.members) &&
  // A region that does not know of its loss could answer in the quorum with old data.
  regionsThatLost(history.losses.filter(isUndetectable), op, observer.lossesUntil).size === 0 &&
  regionsThatLost(history.losses, op, observer.lossesUntil).size < op.need

/** A region detects a corrupt row, and then stays out of quorums for that session. It cannot detect other losses. */
const isUndetectable = ({ cause, key }: Loss): boolean => cause !== 'rot' || key === undefined

/**
 * Returns true if, by the wall time `wall`, a region may have purged the write's session as expired. If another region
 * renews the session later, the write is lost unless it had replicated (ADR 7). Two clocks differ by at most `2 *
 * maxClockErrorMs`.
 */
export const mayBePurged = (history: History, op: Operation, wall: number): boolean => {
  const { maxClockErrorMs, purgeGraceMs } = history
  return op.seen === undefined || wall >= op.seen.expiresAt + purgeGraceMs - 2 * maxClockErrorMs
}

/** All calls on one session, with the queries that checkers make about them. */
class SessionLog {
  readonly session: ObservedSession
  readonly calls: readonly Operation[]
  readonly writes: readonly Operation[]
  /** The call that wrote each field value. Values are unique within a run. */
  readonly #writeByValue: ReadonlyMap<string, Operation>

  constructor(session: ObservedSession, calls: readonly Operation[]) {
    this.session = session
    this.calls = calls
    this.writes = calls.filter(isWrite)
    this.#writeByValue = new Map(
      this.calls.flatMap((op) => (op.value !== undefined && op.kind !== 'add' ? [[op.value, op] as const] : [])),
    )
  }

  /** Returns the ends and rotations that had started by `byTime`, and so may have ended the session or the id. */
  possibleEnds(byTime: number, id?: string): Operation[] {
    return this.calls.filter(
      (op) =>
        (op.kind === 'end' || this.#isEndingRotation(op, id)) && op.invokedAt <= byTime && op.outcome !== 'absent',
    )
  }

  /** Returns the calls that had certainly ended the session, or invalidated the id, by `byTime`. */
  certainEnds(byTime: number, id?: string): Operation[] {
    // An end that found no live session also counts, unless its id may have been superseded or reused.
    const hasOneId = !this.session.ownId && !this.calls.some(({ kind }) => kind === 'rotate')
    const isCertainEnd = (op: Operation) => op.kind === 'end' && (op.wasAlive === true || hasOneId)
    return this.calls.filter(
      (op) => (isCertainEnd(op) || this.#isEndingRotation(op, id)) && isApplied(op) && op.returnedAt! < byTime,
    )
  }

  /** A rotation ends the whole session if the client chose its id. Otherwise, it ends only the id that was used. */
  #isEndingRotation({ kind, usedId }: Operation, id: string | undefined): boolean {
    return kind === 'rotate' && (this.session.ownId || (id !== undefined && usedId === id))
  }

  /** Returns the rotation that created an id, or undefined if the session was created with that id. */
  rotationThatCreated(id: string | undefined): Operation | undefined {
    return this.calls.find(({ kind, madeId }) => kind === 'rotate' && madeId !== undefined && madeId === id)
  }

  /**
   * Returns all values of a field that these writes replaced. It follows the chain: if v3 replaced v2, and v2 replaced
   * v1, the write of v3 has replaced both.
   */
  valuesReplacedBy(writes: readonly Operation[], field: string): Set<unknown> {
    const replaced = new Set<unknown>()
    for (const write of writes) {
      if (write.field !== field || write.foundElsewhere) continue
      for (let replacedValue = write.found; replacedValue !== undefined && !replaced.has(replacedValue);) {
        replaced.add(replacedValue)
        const earlierWrite = this.#writeByValue.get(replacedValue as string)
        replacedValue = earlierWrite?.field === field && !earlierWrite.foundElsewhere ? earlierWrite.found : undefined
      }
    }
    return replaced
  }
}

/** Caches the log of each session, because every checker asks for it. */
const logsByHistory = new WeakMap<History, ReadonlyMap<ObservedSession, SessionLog>>()

const sessionLogsOf = (history: History): ReadonlyMap<ObservedSession, SessionLog> => {
  const cached = logsByHistory.get(history)
  if (cached) return cached
  const bySession = new Map<ObservedSession, Operation[]>(history.sessions.map((session) => [session, []]))
  for (const op of history.operations) bySession.get(op.session)!.push(op)
  const logs = new Map([...bySession].map(([session, calls]) => [session, new SessionLog(session, calls)]))
  logsByHistory.set(history, logs)
  return logs
}

export const sessionLogOf = (history: History, session: ObservedSession): SessionLog =>
  sessionLogsOf(history).get(session)!

/** The registers: the fields of session data that hold a single value. */
const REGISTERS = ['f0', 'f1', 'f2'] as const

/**
 * Compares session data with the writes. Reports required values that are missing (`lost`), values that nobody wrote
 * (`invented`), and counters that are too high (`sum`).
 * @param requiredWrites writes that must be visible
 * @param allowedWrites writes that may be visible
 */
export const findDataMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
): Iterable<{ readonly kind: 'lost' | 'invented' | 'sum'; readonly what: string }> {
  const { name, base } = log.session
  const description = `${name} shows ${formatData(data)}`
  for (const field of REGISTERS) {
    const allowedFieldWrites = allowedWrites.filter((op) =>
      op.kind === 'create' ? field === 'f0' : op.field === field,
    )
    const value = data[field]
    const requiredFieldWrites = requiredWrites.filter((op) =>
      op.kind === 'create' ? field === 'f0' : op.field === field,
    )
    if (value === undefined) {
      if (requiredFieldWrites.length > 0)
        yield { kind: 'lost', what: `${description}: ${field} is missing, ${describeAck(requiredFieldWrites[0]!)}` }
      continue
    }
    if (base?.[field] !== value && !allowedFieldWrites.some((op) => op.value === value))
      yield { kind: 'invented', what: `${description}: nobody wrote ${field} ${String(value)}` }
    if (log.valuesReplacedBy(requiredFieldWrites, field).has(value)) {
      const replacingWrite = requiredFieldWrites.find((op) => log.valuesReplacedBy([op], field).has(value))!
      yield {
        kind: 'lost',
        what: `${description}: ${field} ${String(value)} was replaced, ${describeAck(replacingWrite)}`,
      }
    }
  }
  yield* findCartMismatches(log, data, requiredWrites, allowedWrites, description)
  yield* findCounterMismatches(log, data, requiredWrites, allowedWrites, description)
}

/** Returns the cart item that a call adds. A creation adds the first one. */
const itemOf = (op: Operation): string | undefined =>
  op.kind === 'create' ? `i${op.n}` : op.kind === 'add' ? op.value : undefined

/** The cart must hold every item that was added and not removed, and no other. */
const findCartMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
  description: string,
): Iterable<{ readonly kind: 'lost' | 'invented'; readonly what: string }> {
  const cart = new Set(Object.keys(data.cart ?? {}))
  const inheritedItems = Object.keys(log.session.base?.cart ?? {})
  const addedItems = new Set([...inheritedItems, ...allowedWrites.flatMap((op) => itemOf(op) ?? [])])
  for (const item of cart)
    if (!addedItems.has(item)) yield { kind: 'invented', what: `${description}: nobody added ${item}` }
  const droppedItems = new Set(allowedWrites.filter(({ kind }) => kind === 'drop').map(({ found }) => found))
  for (const item of inheritedItems)
    if (!cart.has(item) && !droppedItems.has(item))
      yield { kind: 'lost', what: `${description}: ${item} was there from the start` }
  for (const op of requiredWrites) {
    const item = itemOf(op)
    if (item !== undefined && !cart.has(item) && !droppedItems.has(item))
      yield { kind: 'lost', what: `${description}: ${item} is missing, ${describeAck(op)}` }
    if (op.kind === 'drop' && !op.foundElsewhere && op.found !== undefined && cart.has(op.found as string))
      yield { kind: 'lost', what: `${description}: ${String(op.found)} is back, ${describeAck(op)}` }
  }
}

/** The counter must lie between the sum of the required increments and that of all possible ones. */
const findCounterMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
  description: string,
): Iterable<{ readonly kind: 'sum' | 'lost'; readonly what: string }> {
  const inheritedCount = log.session.base?.n ?? 0
  const sumIncrements = (writes: readonly Operation[]) =>
    writes.reduce((total, op) => total + (op.kind === 'increment' ? op.by! : 0), inheritedCount)
  const minCount = sumIncrements(requiredWrites)
  const maxCount = sumIncrements(allowedWrites)
  const count = data.n ?? 0
  if (count < minCount)
    yield { kind: 'lost', what: `${description}: n is ${count}, acknowledged increments make it ${minCount}` }
  if (count > maxCount)
    yield { kind: 'sum', what: `${description}: n is ${count}, all increments together make ${maxCount}` }
}

const describeAck = (op: Operation): string =>
  `and ${op.client} was answered "${op.outcome}" for ${op.kind}${op.value ? ` ${op.value}` : ''} in ${op.region} at ${op.returnedAt!.toFixed(0)} ms (level ${op.level})`

/** Returns the writes that may be visible up to `until`. A refused write is never visible. */
export const possibleWrites = (log: SessionLog, until = Number.POSITIVE_INFINITY): Operation[] =>
  log.writes.filter(({ invokedAt, outcome }) => invokedAt <= until && outcome !== 'absent' && outcome !== 'refused')

/** Returns the calls that returned session data, each with that data. */
export const answersWithData = (history: History): { readonly op: Operation; readonly seen: Observation }[] =>
  history.operations.flatMap((op) =>
    op.seen && op.kind !== 'rotate' && op.returnedAt !== undefined ? [{ op, seen: op.seen }] : [],
  )

/** Describes each write that an answer should have included, but did not. `mustSee` selects the required writes. */
export const findMissingWrites = function* (
  history: History,
  { op, seen }: { readonly op: Operation; readonly seen: Observation },
  mustSee: (history: History, observer: Observer, write: Operation) => boolean,
): Iterable<string> {
  const log = sessionLogOf(history, op.session)
  const observer = observerOf(op)
  const requiredWrites = log.writes.filter(
    (write) => mustSee(history, observer, write) && !mayBePurged(history, write, observer.wall),
  )
  for (const { kind, what } of findDataMismatches(log, seen.data, requiredWrites, possibleWrites(log, op.returnedAt)))
    if (kind === 'lost') yield what
}

export const violation = (rule: string, what: string): Violation => ({ rule, what })
