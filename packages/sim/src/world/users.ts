/**
 * The simulated users. They carry out the calls of a plan against a replica or client, and record each call and its
 * answer as an `Operation` of the history, which the checkers test afterwards.
 */
import { createHash } from 'node:crypto'
import type { Level, Session } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { elementsOf } from '../arrays/edits.js'
import {
  type AnsweringServer,
  type CallTarget,
  type ClientState,
  create,
  end,
  needOf,
  outcomeOf,
  rotate,
  timeoutOf,
  use,
} from './calls.js'
import type { ListElement, Observation, Operation, SessionData, SessionName } from './history.js'
import type { OperationStep } from './plan.js'

export interface UsersOptions {
  /** Milliseconds since the start of the world. */
  readonly now: () => number
  readonly report: (region: string, what: string) => void
  readonly reportError: (what: string) => void
}

/** A call in progress. */
interface Pending {
  readonly target: CallTarget
  /**
   * For calls through a client: the range of each region's wall clock. `hits` and `pausedMs` are the client's counters
   * at the start.
   */
  readonly walls: Map<string, [low: number, high: number]>
  readonly hits: number
  readonly pausedMs: number
  /** The region in which a draft function read. */
  foundIn: string | undefined
}

/** The longest time between two creations under one id that a client chose, milliseconds. */
const SAME_ID_MS = 3_000

/** Returns the storage key of a session id, computed independently of the product. */
export const keyOf = (id: string): string =>
  createHash('sha256')
    .update(/^[\w-]{22}\.[\w-]{22}$/.test(id) ? id.slice(0, 22) : id)
    .digest('hex')
    .slice(0, 32)

export class Users {
  readonly #options: UsersOptions
  readonly #slots = new Map<number, { session: SessionName; madeAt: number }>()
  readonly #pending = new Map<Operation, Pending>()
  /** The last call that returned a session's data to a user, keyed by `user session`. */
  readonly #lastRead = new Map<string, Operation>()
  readonly #withArrays = new Set<SessionName>()
  readonly operations: Operation[] = []
  readonly sessions: SessionName[] = []

  constructor(options: UsersOptions) {
    this.#options = options
  }

  /** Makes the call of a step, and resolves when it has ended. Returns undefined if the step's slot has no session. */
  perform(step: OperationStep, target: CallTarget): Promise<void> | undefined {
    const now = this.#options.now()
    const slot = this.#slots.get(step.slot)
    if (step.do === 'create') {
      const reusesId = step.ownId && slot?.session.ownId && now - slot.madeAt < SAME_ID_MS
      const session = reusesId ? slot.session : this.#newSession(step.ownId ? `own-${step.n}` : undefined)
      if (step.elements !== undefined) this.#withArrays.add(session)
      const op = this.#begin(step, target, session)
      const made = this.#recordResult(op, target, create(target.api, op, step), ({ id }) => {
        op.madeId = id
        session.id ??= id
        const current = this.#slots.get(step.slot)
        if (current?.session !== session) this.#slots.set(step.slot, { session, madeAt: this.#options.now() })
      })
      if (step.ownId && !reusesId) this.#slots.set(step.slot, { session, madeAt: now })
      return made
    }
    const session = slot?.session
    const id = session?.id
    if (session === undefined || id === undefined) return undefined
    if (step.do === 'array' && !this.#withArrays.has(session)) return undefined
    const op = this.#begin(step, target, session)
    if (step.do === 'end')
      return this.#recordResult(op, target, end(target.api, id, step), (wasAlive) => {
        op.wasAlive = wasAlive
      })
    if (step.do === 'rotate')
      return this.#recordResult(op, target, rotate(target.api, id, step), (made) => {
        op.madeId = made.id
        if (!session.ownId) {
          session.id = made.id
          return
        }
        const successor = this.#newSession(made.id)
        successor.base = made.data as SessionData
        op.successor = successor
        if (this.#slots.get(step.slot)?.session === session)
          this.#slots.set(step.slot, { session: successor, madeAt: this.#options.now() })
      })
    const base = this.#lastRead.get(`${op.client} ${session.name}`)?.seen?.data
    return this.#recordResult(
      op,
      target,
      use(target.api, op, step, id, base, this.#draftReadRecorder(op, target)),
      () => {},
    )
  }

  /** Returns a callback that records the region in which a draft function reads. */
  #draftReadRecorder(op: Operation, { client }: CallTarget): () => void {
    const pending = this.#pending.get(op)!
    return () => {
      pending.foundIn = (client?.answerer() ?? client?.current())?.region
    }
  }

  /** Reads a session under its current id. */
  read(session: SessionName, step: OperationStep, target: CallTarget): Promise<void> | undefined {
    if (session.id === undefined) return undefined
    const op = this.#begin(step, target, session)
    return this.#recordResult(op, target, use(target.api, op, step, session.id, undefined), () => {})
  }

  #newSession(id: string | undefined): SessionName {
    const session: SessionName = {
      name: `s${this.sessions.length + 1}`,
      id,
      ownId: id?.startsWith('own-') ?? false,
      base: undefined,
    }
    this.sessions.push(session)
    return session
  }

  #begin(step: OperationStep, target: CallTarget, session: SessionName): Operation {
    const base = this.#lastRead.get(`${step.client} ${session.name}`)
    const kind = step.do === 'save' && !base ? 'get' : step.do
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
      need: needOf(level, target.members),
      timeoutMs: timeoutOf(step),
      members: target.members,
      app: target.client?.app,
      dueAt: target.client && this.#options.now() + target.client.timeLimitMs(timeoutOf(step)),
      field: kind === 'set' || kind === 'save' ? step.field : undefined,
      by: kind === 'increment' ? step.by : undefined,
      value: writtenValue(kind, step.n),
      array: arrayOf(step, base),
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
    this.#pending.set(op, newPending(target))
    return op
  }

  #recordResult<T>(
    op: Operation,
    target: CallTarget,
    call: Promise<T>,
    done: (value: NonNullable<T>) => void,
  ): Promise<void> {
    const { client } = target
    if (client && op.kind === 'get') op.isCached = client.hits() > this.#pending.get(op)!.hits
    const recordSession = (value: unknown) => {
      if (!isSession(value)) return
      op.seen = { data: value.data as SessionData, createdAt: value.createdAt, expiresAt: value.expiresAt }
      if (op.kind !== 'rotate') this.#lastRead.set(`${op.client} ${op.session.name}`, op)
    }
    const answered = (value: T | undefined, outcome: Operation['outcome']) => {
      recordSession(value)
      if (value !== undefined) done(value as NonNullable<T>)
      this.#settle(op, target, outcome)
    }
    return call.then(
      (value) => {
        if (op.outcome !== 'pending') return
        if (target.isSameProcess(op)) answered(value, value === undefined ? 'absent' : 'ok')
        else this.#settle(op, target, 'crashed')
      },
      (error: unknown) => {
        if (op.outcome !== 'pending') return
        const outcome = outcomeOf(error)
        if (outcome === undefined)
          this.#options.reportError(
            `${describe(op)} failed with ${error instanceof Error ? error.stack : String(error)}`,
          )
        const isFromSameProcess = target.isSameProcess(op)
        op.code = isFromSameProcess && isSojournError(error) ? error.code : undefined
        if (!isFromSameProcess) this.#settle(op, target, outcome === 'refused' ? 'refused' : 'crashed')
        else if (outcome === 'unmet' && isSojournError(error)) answered(error.session as T | undefined, 'unmet')
        else this.#settle(op, target, outcome ?? 'crashed')
      },
    )
  }

  #settle(op: Operation, target: CallTarget, outcome: Operation['outcome']): void {
    const pending = this.#pending.get(op)!
    this.#pending.delete(op)
    op.outcome = outcome
    op.returnedAt = this.#options.now()
    if (target.client) this.#recordServer(op, pending, target.client)
    else this.#widenClockRange(op, target)
    this.#options.report(op.app ?? op.region, `${describe(op)} → ${resultOf(op)}`)
  }

  /** Records which server answered a client's call, and that server's wall clock. */
  #recordServer(op: Operation, pending: Pending, client: ClientState): void {
    const server = op.isCached ? client.current() : client.answerer()
    op.dueAt! += client.pausedMs() - pending.pausedMs
    if (server === undefined) {
      if (op.outcome === 'ok' || op.outcome === 'unmet')
        this.#options.reportError(`${describe(op)} was answered by nobody`)
      return
    }
    answeredBy(op, server)
    op.foundElsewhere = pending.foundIn !== undefined && pending.foundIn !== server.region
    if (op.isCached) op.asOf = op.invokedAt - client.maxStaleMs
    widenWallRange(pending.walls, server.region, client.walls().get(server.region)!)
    const [low, high] = pending.walls.get(server.region)!
    op.wallLow = op.isCached ? low - client.clockSlackMs : low
    op.wallHigh = high
  }

  /** Widens the clock range of calls in progress. Call it before and after a wall clock steps. */
  clockMoved(region: string): void {
    for (const [op, { target, walls }] of this.#pending) {
      if (target.client) widenWallRange(walls, region, target.client.walls().get(region)!)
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
  gone(region: string, incarnation: number): void {
    for (const [op, { target }] of [...this.#pending])
      if (!target.client && op.region === region && op.incarnation === incarnation) this.#settle(op, target, 'crashed')
  }

  /** Marks the pending calls of a dead app as having an unknown result. */
  appGone(app: string): void {
    for (const [op, { target }] of [...this.#pending])
      if (target.client?.app === app) this.#settle(op, target, 'crashed')
  }
}

const newPending = (target: CallTarget): Pending => {
  const { client } = target
  return {
    target,
    walls: new Map([...(client?.walls() ?? [])].map(([region, wall]) => [region, [wall, wall]])),
    hits: client?.hits() ?? 0,
    pausedMs: client?.pausedMs() ?? 0,
    foundIn: undefined,
  }
}

const widenWallRange = (walls: Pending['walls'], region: string, wall: number): void => {
  const [low, high] = walls.get(region)!
  walls.set(region, [Math.min(low, wall), Math.max(high, wall)])
}

const answeredBy = (op: Operation, { region, incarnation, connection, members }: AnsweringServer): void => {
  op.region = region
  op.incarnation = incarnation
  op.connection = connection
  // Members may have changed during the call, so the lowest requirement counts.
  op.need = Math.min(op.need, needOf(op.level, members))
}

/** Returns the array part of a call's record. A creation counts as the insertion of its initial elements. */
const arrayOf = ({ do: kind, n, elements, edit, isSlow }: OperationStep, base?: Operation): Operation['array'] => {
  if (kind === 'array') return { edit: edit!, attempts: [], ...(isSlow && base && { base }) }
  if (kind !== 'create' || elements === undefined) return undefined
  return { edit: 'push', attempts: [{ read: [], removed: [], inserted: elementsOf(n, elements).map(({ id }) => id) }] }
}

/** Returns the value that a step writes. It contains the step's number, so that checkers can trace it to its writer. */
const writtenValue = (kind: Operation['kind'], n: number): string | undefined => {
  if (kind === 'set' || kind === 'save' || kind === 'create') return `v${n}`
  return kind === 'add' ? `i${n}` : undefined
}

const isSession = (value: unknown): value is Session =>
  typeof value === 'object' && value !== null && 'expiresAt' in value

const describe = (op: Operation): string => {
  const edit = op.kind === 'array' ? `${op.array!.base ? 'slow ' : ''}${op.array!.edit} #${op.n}` : ''
  const what = op.field ?? (op.by === undefined ? edit : `n +${op.by}`)
  const value = op.value === undefined || op.kind === 'create' ? '' : ` = ${op.value}`
  const level = op.level === 'local' ? '' : ` @${op.level}`
  const where = op.app && op.region ? ` at ${op.region}` : ''
  return `${op.client} ${op.kind} ${op.session.name}${what && ` ${what}`}${value}${level}${where}`
}

/** Values in a transcript are cut off after this many characters. */
const MAX_SHOWN = 24

const showElement = ({ id, note, count }: ListElement): string => [id, note, count].filter(Boolean).join(':')

export const showData = (data: SessionData): string => {
  const parts = Object.entries(data).map(([name, value]) => {
    if (name === 'list') return `list [${data.list!.map(showElement).join(' ')}]`
    if (name === 'cart') return `cart ${Object.keys(value as object).join('+') || 'empty'}`
    return `${name} ${String(value).slice(0, MAX_SHOWN)}`
  })
  return `{ ${parts.sort().join(', ')} }`
}

const showSeen = ({ data, expiresAt }: Observation, wall: number): string =>
  `${showData(data)}, ${((expiresAt - wall) / 1_000).toFixed(1)} s left`

const resultOf = (op: Operation): string => {
  if (op.outcome === 'refused') return op.code ?? 'refused'
  if (op.outcome === 'crashed') return op.code && op.app ? `${op.code}: nobody knows` : 'nobody knows'
  if (op.outcome === 'absent') return 'absent'
  const seen = op.seen ? ` ${showSeen(op.seen, op.wallHigh)}` : ''
  const alive = op.wasAlive === undefined ? '' : op.wasAlive ? ' was alive' : ' was not alive here'
  const successor = op.successor ? ` as ${op.successor.name}` : ''
  return `${op.outcome}${op.isCached ? ', cached' : ''}${successor}${alive}${seen}`
}
