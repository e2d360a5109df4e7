/**
 * The simulated users. They carry out the calls of a plan against a replica or client, and record each call and its
 * answer as an `Operation` of the history, which the checkers test afterwards.
 */
import { createHash } from 'node:crypto'
import type { Level, Session } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { elementsOf } from '../arrays/edits.js'
import {
  type Answerer,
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
  readonly complain: (what: string) => void
}

/** A call in progress. */
interface Pending {
  readonly door: CallTarget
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
  readonly #read = new Map<string, Operation>()
  readonly #withArrays = new Set<SessionName>()
  readonly operations: Operation[] = []
  readonly sessions: SessionName[] = []

  constructor(options: UsersOptions) {
    this.#options = options
  }

  /** Makes the call of a step, and resolves when it has ended. Returns undefined if the step's slot has no session. */
  perform(step: OperationStep, door: CallTarget): Promise<void> | undefined {
    const now = this.#options.now()
    const slot = this.#slots.get(step.slot)
    if (step.do === 'create') {
      const meets = step.ownId && slot?.session.ownId && now - slot.madeAt < SAME_ID_MS
      const session = meets ? slot.session : this.#name(step.ownId ? `own-${step.n}` : undefined)
      if (step.elements !== undefined) this.#withArrays.add(session)
      const op = this.#begin(step, door, session)
      const made = this.#follow(op, door, create(door.api, op, step), ({ id }) => {
        op.madeId = id
        session.id ??= id
        const current = this.#slots.get(step.slot)
        if (current?.session !== session) this.#slots.set(step.slot, { session, madeAt: this.#options.now() })
      })
      if (step.ownId && !meets) this.#slots.set(step.slot, { session, madeAt: now })
      return made
    }
    const session = slot?.session
    const id = session?.id
    if (session === undefined || id === undefined) return undefined
    if (step.do === 'array' && !this.#withArrays.has(session)) return undefined
    const op = this.#begin(step, door, session)
    if (step.do === 'end')
      return this.#follow(op, door, end(door.api, id, step), (wasAlive) => {
        op.wasAlive = wasAlive
      })
    if (step.do === 'rotate')
      return this.#follow(op, door, rotate(door.api, id, step), (made) => {
        op.madeId = made.id
        if (!session.ownId) {
          session.id = made.id
          return
        }
        const successor = this.#name(made.id)
        successor.base = made.data as SessionData
        op.successor = successor
        if (this.#slots.get(step.slot)?.session === session)
          this.#slots.set(step.slot, { session: successor, madeAt: this.#options.now() })
      })
    const base = this.#read.get(`${op.client} ${session.name}`)?.seen?.data
    return this.#follow(op, door, use(door.api, op, step, id, base, this.#finding(op, door)), () => {})
  }

  /** Returns a callback that records the region in which a draft function reads. */
  #finding(op: Operation, { client }: CallTarget): () => void {
    const pending = this.#pending.get(op)!
    return () => {
      pending.foundIn = (client?.answerer() ?? client?.current())?.region
    }
  }

  /** Reads a session under its current id. */
  look(session: SessionName, step: OperationStep, door: CallTarget): Promise<void> | undefined {
    if (session.id === undefined) return undefined
    const op = this.#begin(step, door, session)
    return this.#follow(op, door, use(door.api, op, step, session.id, undefined), () => {})
  }

  #name(id: string | undefined): SessionName {
    const session: SessionName = {
      name: `s${this.sessions.length + 1}`,
      id,
      ownId: id?.startsWith('own-') ?? false,
      base: undefined,
    }
    this.sessions.push(session)
    return session
  }

  #begin(step: OperationStep, door: CallTarget, session: SessionName): Operation {
    const base = this.#read.get(`${step.client} ${session.name}`)
    const kind = step.do === 'save' && !base ? 'get' : step.do
    const level: Level = (kind === 'get' ? step.read : step.write) ?? 'local'
    const [wallLow, wallHigh] = door.wall
    const op: Operation = {
      n: step.n,
      kind,
      client: step.client,
      region: door.region,
      incarnation: door.incarnation,
      process: door.process,
      session,
      usedId: session.id,
      level,
      need: needOf(level, door.members),
      timeoutMs: timeoutOf(step),
      members: door.members,
      app: door.client?.app,
      dueAt: door.client && this.#options.now() + door.client.patienceMs(timeoutOf(step)),
      field: kind === 'set' || kind === 'save' ? step.field : undefined,
      by: kind === 'increment' ? step.by : undefined,
      value: writtenValue(kind, step.n),
      array: arrayOf(step, base),
      idleMs: step.idleMs,
      invokedAt: this.#options.now(),
      returnedAt: undefined,
      wallLow,
      wallHigh,
      hadWrongClock: door.hasWrongClock ?? false,
      outcome: 'pending',
      code: undefined,
      found: undefined,
      seen: undefined,
      wasAlive: undefined,
      successor: undefined,
      madeId: undefined,
    }
    this.operations.push(op)
    this.#pending.set(op, pendingAt(door))
    return op
  }

  #follow<T>(op: Operation, door: CallTarget, call: Promise<T>, done: (value: NonNullable<T>) => void): Promise<void> {
    const { client } = door
    if (client && op.kind === 'get') op.isCached = client.hits() > this.#pending.get(op)!.hits
    const take = (value: unknown) => {
      if (!isSession(value)) return
      op.seen = { data: value.data as SessionData, createdAt: value.createdAt, expiresAt: value.expiresAt }
      if (op.kind !== 'rotate') this.#read.set(`${op.client} ${op.session.name}`, op)
    }
    const answered = (value: T | undefined, outcome: Operation['outcome']) => {
      take(value)
      if (value !== undefined) done(value as NonNullable<T>)
      this.#settle(op, door, outcome)
    }
    return call.then(
      (value) => {
        if (op.outcome !== 'pending') return
        if (door.vouches(op)) answered(value, value === undefined ? 'absent' : 'ok')
        else this.#settle(op, door, 'crashed')
      },
      (error: unknown) => {
        if (op.outcome !== 'pending') return
        const outcome = outcomeOf(error)
        if (outcome === undefined)
          this.#options.complain(`${describe(op)} failed with ${error instanceof Error ? error.stack : String(error)}`)
        const vouched = door.vouches(op)
        op.code = vouched && isSojournError(error) ? error.code : undefined
        if (!vouched) this.#settle(op, door, outcome === 'refused' ? 'refused' : 'crashed')
        else if (outcome === 'unmet' && isSojournError(error)) answered(error.session as T | undefined, 'unmet')
        else this.#settle(op, door, outcome ?? 'crashed')
      },
    )
  }

  #settle(op: Operation, door: CallTarget, outcome: Operation['outcome']): void {
    const pending = this.#pending.get(op)!
    this.#pending.delete(op)
    op.outcome = outcome
    op.returnedAt = this.#options.now()
    if (door.client) this.#place(op, pending, door.client)
    else this.#sawClock(op, door)
    this.#options.report(op.app ?? op.region, `${describe(op)} → ${resultOf(op)}`)
  }

  /** Records which server answered a client's call, and that server's wall clock. */
  #place(op: Operation, pending: Pending, client: ClientState): void {
    const by = op.isCached ? client.current() : client.answerer()
    op.dueAt! += client.pausedMs() - pending.pausedMs
    if (by === undefined) {
      if (op.outcome === 'ok' || op.outcome === 'unmet')
        this.#options.complain(`${describe(op)} was answered by nobody`)
      return
    }
    answeredBy(op, by)
    op.foundElsewhere = pending.foundIn !== undefined && pending.foundIn !== by.region
    if (op.isCached) op.asOf = op.invokedAt - client.maxStaleMs
    sawWall(pending.walls, by.region, client.walls().get(by.region)!)
    const [low, high] = pending.walls.get(by.region)!
    op.wallLow = op.isCached ? low - client.clockSlackMs : low
    op.wallHigh = high
  }

  /** Widens the clock range of calls in progress. Call it before and after a wall clock steps. */
  clockMoved(region: string): void {
    for (const [op, { door, walls }] of this.#pending) {
      if (door.client) sawWall(walls, region, door.client.walls().get(region)!)
      else if (op.region === region) this.#sawClock(op, door)
    }
  }

  #sawClock(op: Operation, door: CallTarget): void {
    const [low, high] = door.wall
    op.wallLow = Math.min(op.wallLow, low)
    op.wallHigh = Math.max(op.wallHigh, high)
    op.hadWrongClock ||= door.hasWrongClock ?? false
  }

  /** Marks the pending calls of a dead process as having an unknown result. */
  gone(region: string, incarnation: number): void {
    for (const [op, { door }] of [...this.#pending])
      if (!door.client && op.region === region && op.incarnation === incarnation) this.#settle(op, door, 'crashed')
  }

  /** Marks the pending calls of a dead app as having an unknown result. */
  appGone(app: string): void {
    for (const [op, { door }] of [...this.#pending]) if (door.client?.app === app) this.#settle(op, door, 'crashed')
  }
}

const pendingAt = (door: CallTarget): Pending => {
  const { client } = door
  return {
    door,
    walls: new Map([...(client?.walls() ?? [])].map(([region, wall]) => [region, [wall, wall]])),
    hits: client?.hits() ?? 0,
    pausedMs: client?.pausedMs() ?? 0,
    foundIn: undefined,
  }
}

const sawWall = (walls: Pending['walls'], region: string, wall: number): void => {
  const [low, high] = walls.get(region)!
  walls.set(region, [Math.min(low, wall), Math.max(high, wall)])
}

const answeredBy = (op: Operation, { region, incarnation, connection, members }: Answerer): void => {
  op.region = region
  op.incarnation = incarnation
  op.connection = connection
  // Members may have changed during the call, so the lowest requirement counts.
  op.need = Math.min(op.need, needOf(op.level, members))
}

const arrayOf = ({ do: kind, n, elements, edit, isSlow }: OperationStep, base?: Operation): Operation['array'] => {
  if (kind === 'array') return { edit: edit!, attempts: [], ...(isSlow && base && { base }) }
  if (kind !== 'create' || elements === undefined) return undefined
  return { edit: 'push', attempts: [{ read: [], removed: [], inserted: elementsOf(n, elements).map(({ id }) => id) }] }
}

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
