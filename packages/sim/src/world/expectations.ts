/**
 * The reference model that the checkers share. From the history of a simulated run, it derives which writes an answer
 * must show and which it may show.
 *
 * The model uses only the calls of users, their answers and the recorded data losses. It knows nothing of the product's
 * changes, actors, feeds or version vectors; it assumes only that an overwritten value never replaces its successor.
 */
import type { History, Loss, Observation, Operation, SessionData, TrackedSession, Violation } from './history.js'
import { keyOf, showData } from './users.js'

/** Returns true if the call was applied in its own region, whether or not it reached its quorum. */
export const isApplied = ({ outcome }: Operation): boolean => outcome === 'ok' || outcome === 'unmet'

const WRITES: ReadonlySet<string> = new Set(['create', 'set', 'save', 'add', 'drop', 'increment', 'array'])
const isWrite = ({ kind }: Operation): boolean => WRITES.has(kind)

/** Returns the regions that may have lost a call's write by the time `by`. */
const regionsThatLost = (losses: readonly Loss[], op: Operation, by: number): Set<string> => {
  const key = op.session.id && keyOf(op.session.id)
  const relevantLosses = losses.filter(
    (loss) =>
      (loss.key === undefined || loss.key === key) &&
      loss.at >= op.invokedAt &&
      loss.at <= by &&
      loss.from <= (op.returnedAt ?? loss.at) &&
      !isRecovered(loss, op, by),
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
const isRecovered = ({ replicatedBefore, recoveredAt }: Loss, { returnedAt }: Operation, by: number): boolean =>
  replicatedBefore !== undefined &&
  returnedAt !== undefined &&
  returnedAt < replicatedBefore &&
  (recoveredAt ?? Number.POSITIVE_INFINITY) <= by

/** Returns the number of regions that are known to hold an acknowledged write. */
const copiesOf = (op: Operation): number => (op.outcome === 'ok' ? op.need : 1)

/** True if an acknowledged write must be present once all regions have settled. */
export const mustRemain = (history: History, op: Operation): boolean => {
  if (!isApplied(op)) return false
  const lossyRegions = regionsThatLost(history.losses, op, Number.POSITIVE_INFINITY)
  return copiesOf(op) === 1 ? !lossyRegions.has(op.region) : lossyRegions.size < copiesOf(op)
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
  /** The latest value of the region's wall clock. */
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
    (op.connection !== undefined && op.connection === observer.connection ? observer.askedAt : observer.at) &&
  op.region === observer.region &&
  !regionsThatLost(history.losses, op, observer.lossesUntil).has(op.region)

/** Returns true if the quorums of the read and the write overlap, so that the observer must see the write. */
export const isSeenByQuorum = (history: History, observer: Observer, op: Operation): boolean =>
  op.outcome === 'ok' &&
  op.returnedAt! < observer.at &&
  op.need + observer.quorumSize > Math.max(op.members, observer.members) &&
  regionsThatLost(history.losses.filter(isUndetectable), op, observer.lossesUntil).size === 0 &&
  regionsThatLost(history.losses, op, observer.lossesUntil).size < op.need

/** A region detects a corrupt row, and then stays out of quorums for that session. It cannot detect other losses. */
const isUndetectable = ({ cause, key }: Loss): boolean => cause !== 'rot' || key === undefined

/**
 * Returns true if a write may have been purged with its expired session by the wall time `wall`. If another region
 * renews the session later, the write is lost unless it had replicated (ADR 7).
 */
export const mayBePurged = (history: History, op: Operation, wall: number): boolean => {
  const { maxClockErrorMs, purgeGraceMs } = history
  return op.seen === undefined || wall >= op.seen.expiresAt + purgeGraceMs - 2 * maxClockErrorMs
}

/** All calls on one session, with the queries that checkers make about them. */
class SessionLog {
  readonly session: TrackedSession
  readonly calls: readonly Operation[]
  readonly writes: readonly Operation[]
  readonly #byValue: ReadonlyMap<string, Operation>

  constructor(session: TrackedSession, calls: readonly Operation[]) {
    this.session = session
    this.calls = calls
    this.writes = calls.filter(isWrite)
    this.#byValue = new Map(
      this.calls.flatMap((op) => (op.value !== undefined && op.kind !== 'add' ? [[op.value, op] as const] : [])),
    )
  }

  /** Returns the ends and rotations that had started by the time `by`, and so may have ended the session or the id. */
  possibleEnds(by: number, id?: string): Operation[] {
    return this.calls.filter(
      (op) => (op.kind === 'end' || this.#isEndingRotation(op, id)) && op.invokedAt <= by && op.outcome !== 'absent',
    )
  }

  /** Returns the calls that had certainly ended the session by the time `by`. */
  certainEnds(by: number, id?: string): Operation[] {
    // An end that found no live session also counts, unless its id may have been superseded or reused.
    const hasOneId = !this.session.ownId && !this.calls.some(({ kind }) => kind === 'rotate')
    const ends = (op: Operation) => op.kind === 'end' && (op.wasAlive === true || hasOneId)
    return this.calls.filter(
      (op) => (ends(op) || this.#isEndingRotation(op, id)) && isApplied(op) && op.returnedAt! < by,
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

  /** Returns all values of a register that these writes replaced, directly or indirectly. */
  valuesReplacedBy(writes: readonly Operation[], field: string): Set<unknown> {
    const replaced = new Set<unknown>()
    for (const write of writes) {
      if (write.field !== field || write.foundElsewhere) continue
      for (let found = write.found; found !== undefined && !replaced.has(found); ) {
        replaced.add(found)
        const earlier = this.#byValue.get(found as string)
        found = earlier?.field === field && !earlier.foundElsewhere ? earlier.found : undefined
      }
    }
    return replaced
  }
}

/** Caches the calls of each session, because every checker asks for them. */
const indexes = new WeakMap<History, ReadonlyMap<TrackedSession, SessionLog>>()

const indexOf = (history: History): ReadonlyMap<TrackedSession, SessionLog> => {
  const cached = indexes.get(history)
  if (cached) return cached
  const bySession = new Map<TrackedSession, Operation[]>(history.sessions.map((session) => [session, []]))
  for (const op of history.operations) bySession.get(op.session)!.push(op)
  const index = new Map([...bySession].map(([session, calls]) => [session, new SessionLog(session, calls)]))
  indexes.set(history, index)
  return index
}

export const sessionLogOf = (history: History, session: TrackedSession): SessionLog => indexOf(history).get(session)!

/** The fields of session data that hold a single value. */
const REGISTERS = ['f0', 'f1', 'f2'] as const

/**
 * Compares session data with the writes. Reports values that are lost, values that nobody wrote, and counters that are
 * too high.
 * @param requiredWrites writes that must be visible
 * @param allowedWrites writes that may be visible
 */
export const dataMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
): Iterable<{ readonly kind: 'lost' | 'invented' | 'sum'; readonly what: string }> {
  const { name, base } = log.session
  const description = `${name} shows ${showData(data)}`
  for (const field of REGISTERS) {
    const sets = allowedWrites.filter((op) => (op.kind === 'create' ? field === 'f0' : op.field === field))
    const value = data[field]
    const required = requiredWrites.filter((op) => (op.kind === 'create' ? field === 'f0' : op.field === field))
    if (value === undefined) {
      if (required.length > 0)
        yield { kind: 'lost', what: `${description}: ${field} is missing, ${describeAck(required[0]!)}` }
      continue
    }
    if (base?.[field] !== value && !sets.some((op) => op.value === value))
      yield { kind: 'invented', what: `${description}: nobody wrote ${field} ${String(value)}` }
    if (log.valuesReplacedBy(required, field).has(value)) {
      const by = required.find((op) => log.valuesReplacedBy([op], field).has(value))!
      yield { kind: 'lost', what: `${description}: ${field} ${String(value)} was replaced, ${describeAck(by)}` }
    }
  }
  yield* cartMismatches(log, data, requiredWrites, allowedWrites, description)
  yield* counterMismatches(log, data, requiredWrites, allowedWrites, description)
}

const itemOf = (op: Operation): string | undefined =>
  op.kind === 'create' ? `i${op.n}` : op.kind === 'add' ? op.value : undefined

/** The cart must hold every item that was added and not removed, and no other. */
const cartMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
  description: string,
): Iterable<{ readonly kind: 'lost' | 'invented'; readonly what: string }> {
  const cart = new Set(Object.keys(data.cart ?? {}))
  const base = Object.keys(log.session.base?.cart ?? {})
  const added = new Set([...base, ...allowedWrites.flatMap((op) => itemOf(op) ?? [])])
  for (const item of cart)
    if (!added.has(item)) yield { kind: 'invented', what: `${description}: nobody added ${item}` }
  const dropped = new Set(allowedWrites.filter(({ kind }) => kind === 'drop').map(({ found }) => found))
  for (const item of base)
    if (!cart.has(item) && !dropped.has(item))
      yield { kind: 'lost', what: `${description}: ${item} was there from the start` }
  for (const op of requiredWrites) {
    const item = itemOf(op)
    if (item !== undefined && !cart.has(item) && !dropped.has(item))
      yield { kind: 'lost', what: `${description}: ${item} is missing, ${describeAck(op)}` }
    if (op.kind === 'drop' && !op.foundElsewhere && op.found !== undefined && cart.has(op.found as string))
      yield { kind: 'lost', what: `${description}: ${String(op.found)} is back, ${describeAck(op)}` }
  }
}

/** The counter must lie between the sum of the required increments and that of all possible ones. */
const counterMismatches = function* (
  log: SessionLog,
  data: SessionData,
  requiredWrites: readonly Operation[],
  allowedWrites: readonly Operation[],
  description: string,
): Iterable<{ readonly kind: 'sum' | 'lost'; readonly what: string }> {
  const base = log.session.base?.n ?? 0
  const sum = (ops: readonly Operation[]) =>
    ops.reduce((total, op) => total + (op.kind === 'increment' ? op.by! : 0), base)
  const [least, most] = [sum(requiredWrites), sum(allowedWrites)]
  const n = data.n ?? 0
  if (n < least) yield { kind: 'lost', what: `${description}: n is ${n}, acknowledged increments make it ${least}` }
  if (n > most) yield { kind: 'sum', what: `${description}: n is ${n}, all increments together make ${most}` }
}

const describeAck = (op: Operation): string =>
  `and ${op.client} was answered "${op.outcome}" for ${op.kind}${op.value ? ` ${op.value}` : ''} in ${op.region} at ${op.returnedAt!.toFixed(0)} ms (level ${op.level})`

/** Returns the writes that may be visible up to `until`. A refused write is never visible (ADR 6). */
export const possibleWrites = (log: SessionLog, until = Number.POSITIVE_INFINITY): Operation[] =>
  log.writes.filter(({ invokedAt, outcome }) => invokedAt <= until && outcome !== 'absent' && outcome !== 'refused')

/** Returns the calls that returned session data, each with that data. */
export const answersWithData = (history: History): { readonly op: Operation; readonly seen: Observation }[] =>
  history.operations.flatMap((op) =>
    op.seen && op.kind !== 'rotate' && op.returnedAt !== undefined ? [{ op, seen: op.seen }] : [],
  )

/** Describes each write that an answer should have included, but did not. */
export const missingWrites = function* (
  history: History,
  { op, seen }: { readonly op: Operation; readonly seen: Observation },
  isSeen: (history: History, observer: Observer, write: Operation) => boolean,
): Iterable<string> {
  const log = sessionLogOf(history, op.session)
  const observer = observerOf(op)
  const requiredWrites = log.writes.filter(
    (write) => isSeen(history, observer, write) && !mayBePurged(history, write, observer.wall),
  )
  for (const { kind, what } of dataMismatches(log, seen.data, requiredWrites, possibleWrites(log, op.returnedAt)))
    if (kind === 'lost') yield what
}

export const violation = (rule: string, what: string): Violation => ({ rule, what })
