/**
 * The simulated users. They make the calls of a plan (the script of a simulated run) on a replica or client, and record
 * each call and its answer as an `Operation` of the history, which the checkers test afterwards.
 *
 * A plan cannot contain session ids, which exist only at run time. So each step names a numbered *slot*: `create` puts
 * its session into the slot, and the other calls use the session that is there.
 */
import { createHash } from 'node:crypto'
import type { Level, Session } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { newElements } from '../arrays/edits.js'
import {
  type AnsweringServer,
  type CallTarget,
  type ClientState,
  createSession,
  endSession,
  outcomeOf,
  quorumSizeOf,
  readOrEditSession,
  rotateSession,
  timeoutOf,
} from './calls.js'
import type { ListElement, Observation, ObservedSession, Operation, SessionData } from './history.js'
import type { OperationStep } from './plan.js'

export interface UsersOptions {
  /** Milliseconds since the start of the world. */
  readonly now: () => number
  readonly report: (region: string, message: string) => void
  readonly reportError: (message: string) => void
}

/** A call in progress. */
interface PendingCall {
  readonly target: CallTarget
  /** For calls through a client: the range of each region's wall clock during the call. */
  readonly wallRanges: Map<string, [low: number, high: number]>
  /** The near-cache hits of the client when the call began. */
  readonly cacheHits: number
  /** The total time for which the app had been paused when the call began. */
  readonly pausedMs: number
  /** The region in which the draft function (the callback of `update`) read the session. */
  draftReadIn: string | undefined
}

/** The longest time between two creations under one id that a client chose, milliseconds. */
const ID_REUSE_WINDOW_MS = 3_000

/**
 * Returns the storage key of a session id, computed independently of the product. A generated id has the form
 * `locator.secret`, and only its locator is hashed, so that a rotation keeps the key.
 */
export const keyOf = (id: string): string =>
  createHash('sha256')
    .update(/^[\w-]{22}\.[\w-]{22}$/.test(id) ? id.slice(0, 22) : id)
    .digest('hex')
    .slice(0, 32)

export class Users {
  readonly #options: UsersOptions
  /** The session that was last created in each slot, and the time at which it was put there. */
  readonly #slots = new Map<number, { session: ObservedSession; madeAt: number }>()
  readonly #pending = new Map<Operation, PendingCall>()
  /** The last call that returned a session's data to a user, keyed by `user session`. */
  readonly #lastRead = new Map<string, Operation>()
  readonly #sessionsWithArray = new Set<ObservedSession>()
  readonly operations: Operation[] = []
  readonly sessions: ObservedSession[] = []

  constructor(options: UsersOptions) {
    this.#options = options
  }

  /** Makes the call of a step, and resolves when it has ended. Returns undefined if the step's slot has no session. */
  perform(step: OperationStep, target: CallTarget): Promise<void> | undefined {
    const now = this.#options.now()
    const slot = this.#slots.get(step.slot)
    if (step.do === 'create') {
      // Two creations under one chosen id, close in time, are concurrent creations of the same session.
      const reusesId = step.ownId && slot?.session.ownId && now - slot.madeAt < ID_REUSE_WINDOW_MS
      const session = reusesId ? slot.session : this.#trackNewSession(step.ownId ? `own-${step.n}` : undefined)
      if (step.elements !== undefined) this.#sessionsWithArray.add(session)
      const op = this.#startOperation(step, target, session)
      const creation = this.#recordResult(op, target, createSession(target.api, op, step), ({ id }) => {
        op.madeId = id
        session.id ??= id
        const currentSlot = this.#slots.get(step.slot)
        if (currentSlot?.session !== session) this.#slots.set(step.slot, { session, madeAt: this.#options.now() })
      })
      // A chosen id is known before the answer, so a concurrent creation can find it in the slot.
      if (step.ownId && !reusesId) this.#slots.set(step.slot, { session, madeAt: now })
      return creation
    }
    const session = slot?.session
    const id = session?.id
    if (session === undefined || id === undefined) return undefined
    if (step.do === 'array' && !this.#sessionsWithArray.has(session)) return undefined
    const op = this.#startOperation(step, target, session)
    if (step.do === 'end')
      return this.#recordResult(op, target, endSession(target.api, id, step), (wasAlive) => {
        op.wasAlive = wasAlive
      })
    if (step.do === 'rotate')
      return this.#recordResult(op, target, rotateSession(target.api, id, step), (rotatedSession) => {
        op.madeId = rotatedSession.id
        if (!session.ownId) {
          session.id = rotatedSession.id
          return
        }
        // Rotating an id that the client chose ends the session, and creates another one with the same data.
        const successor = this.#trackNewSession(rotatedSession.id)
        successor.base = rotatedSession.data as SessionData
        op.successor = successor
        if (this.#slots.get(step.slot)?.session === session)
          this.#slots.set(step.slot, { session: successor, madeAt: this.#options.now() })
      })
    const base = this.#lastRead.get(`${op.client} ${session.name}`)?.seen?.data
    return this.#recordResult(
      op,
      target,
      readOrEditSession(target.api, op, step, id, base, this.#createDraftReadRecorder(op, target)),
      () => {},
    )
  }

  /** Returns a callback that records the region in which a draft function reads. */
  #createDraftReadRecorder(op: Operation, { client }: CallTarget): () => void {
    const pending = this.#pending.get(op)!
    return () => {
      pending.draftReadIn = (client?.answeringServer() ?? client?.connectedServer())?.region
    }
  }

  /** Reads a session under its current id. */
  read(session: ObservedSession, step: OperationStep, target: CallTarget): Promise<void> | undefined {
    if (session.id === undefined) return undefined
    const op = this.#startOperation(step, target, session)
    return this.#recordResult(op, target, readOrEditSession(target.api, op, step, session.id, undefined), () => {})
  }

  #trackNewSession(id: string | undefined): ObservedSession {
    const session: ObservedSession = {
      name: `s${this.sessions.length + 1}`,
      id,
      ownId: id?.startsWith('own-') ?? false,
      base: undefined,
    }
    this.sessions.push(session)
    return session
  }

  #startOperation(step: OperationStep, target: CallTarget, session: ObservedSession): Operation {
    const lastRead = this.#lastRead.get(`${step.client} ${session.name}`)
    // A user who has not read the session has nothing to save, and reads it instead.
    const kind = step.do === 'save' && !lastRead ? 'get' : step.do
    const level: Level = (kind === 'get' ? step.read : step.write) ?? 'local'
    const [wallLow, wallHigh] = target.wall
    const op: Operation = {
      n: step.n,
      kind,
      client: step.client,
      region: target.region,
      incarnation: target.incarnation,
      process: target.process,
      session,
      usedId: session.id,
      level,
      need: quorumSizeOf(level, target.members),
      timeoutMs: timeoutOf(step),
      members: target.members,
      app: target.client?.app,
      dueAt: target.client && this.#options.now() + target.client.timeLimitMs(timeoutOf(step)),
      field: kind === 'set' || kind === 'save' ? step.field : undefined,
      by: kind === 'increment' ? step.by : undefined,
      value: writtenValueOf(kind, step.n),
      array: arrayOf(step, lastRead),
      idleMs: step.idleMs,
      invokedAt: this.#options.now(),
      returnedAt: undefined,
      wallLow,
      wallHigh,
      hadWrongClock: target.hasWrongClock ?? false,
      outcome: 'pending',
      code: undefined,
      found: undefined,
      seen: undefined,
      wasAlive: undefined,
      successor: undefined,
      madeId: undefined,
    }
    this.operations.push(op)
    this.#pending.set(op, createPendingCall(target))
    return op
  }

  /** Waits for a call, and records its result in `op`. Calls `onValue` if the call returned a value. */
  #recordResult<T>(
    op: Operation,
    target: CallTarget,
    call: Promise<T>,
    onValue: (value: NonNullable<T>) => void,
  ): Promise<void> {
    const { client } = target
    // The near cache counts a hit synchronously, so a higher count means that it answered this call.
    if (client && op.kind === 'get') op.isCached = client.cacheHits() > this.#pending.get(op)!.cacheHits
    const recordSession = (value: unknown) => {
      if (!isSession(value)) return
      op.seen = { data: value.data as SessionData, createdAt: value.createdAt, expiresAt: value.expiresAt }
      if (op.kind !== 'rotate') this.#lastRead.set(`${op.client} ${op.session.name}`, op)
    }
    const recordAnswer = (value: T | undefined, outcome: Operation['outcome']) => {
      recordSession(value)
      if (value !== undefined) onValue(value as NonNullable<T>)
      this.#finishOperation(op, target, outcome)
    }
    return call.then(
      (value) => {
        // The call may already have been recorded as `crashed`, when its process ended.
        if (op.outcome !== 'pending') return
        if (target.isSameProcess(op)) recordAnswer(value, value === undefined ? 'absent' : 'ok')
        else this.#finishOperation(op, target, 'crashed')
      },
      (error: unknown) => {
        if (op.outcome !== 'pending') return
        const outcome = outcomeOf(error)
        if (outcome === undefined)
          this.#options.reportError(
            `${describeCall(op)} failed with ${error instanceof Error ? error.stack : String(error)}`,
          )
        const isFromSameProcess = target.isSameProcess(op)
        op.code = isFromSameProcess && isSojournError(error) ? error.code : undefined
        if (!isFromSameProcess) this.#finishOperation(op, target, outcome === 'refused' ? 'refused' : 'crashed')
        else if (outcome === 'unmet' && isSojournError(error)) recordAnswer(error.session as T | undefined, 'unmet')
        else this.#finishOperation(op, target, outcome ?? 'crashed')
      },
    )
  }

  #finishOperation(op: Operation, target: CallTarget, outcome: Operation['outcome']): void {
    const pending = this.#pending.get(op)!
    this.#pending.delete(op)
    op.outcome = outcome
    op.returnedAt = this.#options.now()
    if (target.client) this.#recordServer(op, pending, target.client)
    else this.#widenClockRange(op, target)
    this.#options.report(op.app ?? op.region, `${describeCall(op)} → ${describeResult(op)}`)
  }

  /** Records which server answered a client's call, and that server's wall clock. */
  #recordServer(op: Operation, pending: PendingCall, client: ClientState): void {
    const server = op.isCached ? client.connectedServer() : client.answeringServer()
    op.dueAt! += client.pausedMs() - pending.pausedMs
    if (server === undefined) {
      if (op.outcome === 'ok' || op.outcome === 'unmet')
        this.#options.reportError(`${describeCall(op)} was answered by nobody`)
      return
    }
    attributeToServer(op, server)
    op.foundElsewhere = pending.draftReadIn !== undefined && pending.draftReadIn !== server.region
    if (op.isCached) op.asOf = op.invokedAt - client.maxStaleMs
    widenWallRange(pending.wallRanges, server.region, client.wallClocks().get(server.region)!)
    const [low, high] = pending.wallRanges.get(server.region)!
    op.wallLow = op.isCached ? low - client.clockSlackMs : low
    op.wallHigh = high
  }

  /** Adds the current wall clock to the clock range of each pending call. Call it before and after a clock jumps. */
  recordClockStep(region: string): void {
    for (const [op, { target, wallRanges }] of this.#pending) {
      if (target.client) widenWallRange(wallRanges, region, target.client.wallClocks().get(region)!)
      else if (op.region === region) this.#widenClockRange(op, target)
    }
  }

  #widenClockRange(op: Operation, target: CallTarget): void {
    const [low, high] = target.wall
    op.wallLow = Math.min(op.wallLow, low)
    op.wallHigh = Math.max(op.wallHigh, high)
    op.hadWrongClock ||= target.hasWrongClock ?? false
  }

  /** Marks the pending calls of a dead process as having an unknown result. */
  onProcessExit(region: string, incarnation: number): void {
    for (const [op, { target }] of [...this.#pending])
      if (!target.client && op.region === region && op.incarnation === incarnation)
        this.#finishOperation(op, target, 'crashed')
  }

  /** Marks the pending calls of a dead app as having an unknown result. */
  onAppExit(app: string): void {
    for (const [op, { target }] of [...this.#pending])
      if (target.client?.app === app) this.#finishOperation(op, target, 'crashed')
  }
}

const createPendingCall = (target: CallTarget): PendingCall => {
  const { client } = target
  return {
    target,
    wallRanges: new Map([...(client?.wallClocks() ?? [])].map(([region, wall]) => [region, [wall, wall]])),
    cacheHits: client?.cacheHits() ?? 0,
    pausedMs: client?.pausedMs() ?? 0,
    draftReadIn: undefined,
  }
}

const widenWallRange = (wallRanges: PendingCall['wallRanges'], region: string, wall: number): void => {
  const [low, high] = wallRanges.get(region)!
  wallRanges.set(region, [Math.min(low, wall), Math.max(high, wall)])
}

const attributeToServer = (op: Operation, { region, incarnation, connection, members }: AnsweringServer): void => {
  op.region = region
  op.incarnation = incarnation
  op.connection = connection
  // Members may have changed during the call, so the lowest requirement counts.
  op.need = Math.min(op.need, quorumSizeOf(op.level, members))
}

/** Returns the array part of a call's record. A creation counts as the insertion of its initial elements. */
const arrayOf = (
  { do: kind, n: stepNumber, elements, edit, isSlow }: OperationStep,
  lastRead?: Operation,
): Operation['array'] => {
  if (kind === 'array') return { edit: edit!, attempts: [], ...(isSlow && lastRead && { base: lastRead }) }
  if (kind !== 'create' || elements === undefined) return undefined
  return {
    edit: 'push',
    attempts: [{ read: [], removed: [], inserted: newElements(stepNumber, elements).map(({ id }) => id) }],
  }
}

/** Returns the value that a step writes. It contains the step's number, so that checkers can trace it to its writer. */
const writtenValueOf = (kind: Operation['kind'], stepNumber: number): string | undefined => {
  if (kind === 'set' || kind === 'save' || kind === 'create') return `v${stepNumber}`
  return kind === 'add' ? `i${stepNumber}` : undefined
}

const isSession = (value: unknown): value is Session =>
  typeof value === 'object' && value !== null && 'expiresAt' in value

const describeCall = (op: Operation): string => {
  const edit = op.kind === 'array' ? `${op.array!.base ? 'slow ' : ''}${op.array!.edit} #${op.n}` : ''
  const subject = op.field ?? (op.by === undefined ? edit : `n +${op.by}`)
  const value = op.value === undefined || op.kind === 'create' ? '' : ` = ${op.value}`
  const level = op.level === 'local' ? '' : ` @${op.level}`
  const where = op.app && op.region ? ` at ${op.region}` : ''
  return `${op.client} ${op.kind} ${op.session.name}${subject && ` ${subject}`}${value}${level}${where}`
}

/** Values in a transcript are cut off after this many characters. */
const MAX_VALUE_LENGTH = 24

const formatElement = ({ id, note, count }: ListElement): string => [id, note, count].filter(Boolean).join(':')

export const formatData = (data: SessionData): string => {
  const parts = Object.entries(data).map(([name, value]) => {
    if (name === 'list') return `list [${data.list!.map(formatElement).join(' ')}]`
    if (name === 'cart') return `cart ${Object.keys(value as object).join('+') || 'empty'}`
    return `${name} ${String(value).slice(0, MAX_VALUE_LENGTH)}`
  })
  return `{ ${parts.sort().join(', ')} }`
}

const formatObservation = ({ data, expiresAt }: Observation, wall: number): string =>
  `${formatData(data)}, ${((expiresAt - wall) / 1_000).toFixed(1)} s left`

const describeResult = (op: Operation): string => {
  if (op.outcome === 'refused') return op.code ?? 'refused'
  if (op.outcome === 'crashed') return op.code && op.app ? `${op.code}: nobody knows` : 'nobody knows'
  if (op.outcome === 'absent') return 'absent'
  const seenText = op.seen ? ` ${formatObservation(op.seen, op.wallHigh)}` : ''
  const aliveText = op.wasAlive === undefined ? '' : op.wasAlive ? ' was alive' : ' was not alive here'
  const successorText = op.successor ? ` as ${op.successor.name}` : ''
  return `${op.outcome}${op.isCached ? ', cached' : ''}${successorText}${aliveText}${seenText}`
}
