/**
 * Turns the steps of a plan (the script of a simulated run) into calls of the session API, and classifies their errors.
 * The simulated users in users.ts make these calls, and so does the nemesis, which tests real processes.
 */
import type { Level, ReplaceOptions, Session, SessionApi } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { editArray, newElements } from '../arrays/edits.js'
import type { Operation, Outcome, SessionData } from './history.js'
import type { OperationStep } from './plan.js'

/** The server that gave an answer to a client. */
export interface AnsweringServer {
  readonly region: string
  /** The number of the server's start. It grows with each restart. */
  readonly incarnation: number
  /** Identifies the connection within the run. */
  readonly connection: number
  /** The number of regions that the server knows, including its own. */
  readonly members: number
}

/**
 * The state of an app's client. A client selects its server itself, so the region of a call is known only afterwards.
 */
export interface ClientState {
  readonly app: string
  /** Returns the server whose frame is being handled in the current event, if any. */
  readonly answeringServer: () => AnsweringServer | undefined
  /** The server to which the client is connected, and which keeps its near cache up to date. */
  readonly connectedServer: () => AnsweringServer | undefined
  /** Returns the number of near-cache hits so far. */
  readonly cacheHits: () => number
  /** Returns the current wall clock of each region. */
  readonly wallClocks: () => ReadonlyMap<string, number>
  /** The maximum age of near-cache data. */
  readonly maxStaleMs: number
  /** The largest error of the client's estimate of the server's clock, milliseconds. */
  readonly clockSlackMs: number
  /** Returns the longest time that a call with this timeout may take, in simulated milliseconds. */
  readonly timeLimitMs: (timeoutMs: number) => number
  /** Returns the total time for which the app's processes have been paused. */
  readonly pausedMs: () => number
}

/** The destination of a user's call: a simulated replica, or a server over the network. */
export interface CallTarget {
  readonly region: string
  /** Identifies the running process. It grows with each restart. */
  readonly incarnation: number
  /** The number of the process, if the region has several. */
  readonly process?: number | undefined
  /** The number of regions that the target knows, including its own. */
  readonly members: number
  /** The lowest and the highest current wall clock among the region's processes. */
  readonly wall: readonly [low: number, high: number]
  /** True if the region's clock differs by more than the regions tolerate. */
  readonly hasWrongClock?: boolean
  readonly api: SessionApi
  /** Returns true if an answer that arrives now certainly comes from the process at which `op` started. */
  isSameProcess(op: Operation): boolean
  /** Set if the call goes through an app's client. The region is then known only once a server has answered. */
  readonly client?: ClientState
}

/** The timeout of steps that do not give one, milliseconds. */
const DEFAULT_TIMEOUT_MS = 1_000

type SessionDraft = {
  cart?: Record<string, number>
  user?: Record<string, string>
  [register: string]: unknown
}

const writeOptionsOf = (step: OperationStep) => ({ write: step.write ?? 'local', timeout: timeoutOf(step) })

export const timeoutOf = ({ timeoutMs }: OperationStep): number => timeoutMs ?? DEFAULT_TIMEOUT_MS

/** Returns the number of regions that a consistency level requires. */
export const quorumSizeOf = (level: Level, members: number): number =>
  level === 'local' ? 1 : level === 'majority' ? Math.floor(members / 2) + 1 : level === 'all' ? members : level

/** Creates the session of a step. Its first values contain the step's number, so that checkers can trace them. */
export const createSession = (api: SessionApi, op: Operation, step: OperationStep): Promise<Session<SessionData>> =>
  api.create<SessionData>(
    {
      f0: op.value,
      cart: { [`i${op.n}`]: 1 },
      ...(step.elements !== undefined && { list: newElements(op.n, step.elements) }),
      ...(step.padBytes !== undefined && { pad: 'x'.repeat(step.padBytes) }),
    },
    {
      ...writeOptionsOf(step),
      ...(op.usedId !== undefined && { id: op.usedId }),
      ...(step.idleMs !== undefined && { idleTimeout: step.idleMs }),
      ...(step.lifeMs !== undefined && { maxLifetime: step.lifeMs }),
    },
  )

export const endSession = (api: SessionApi, id: string, step: OperationStep): Promise<boolean> =>
  api.end(id, writeOptionsOf(step))

export const rotateSession = (api: SessionApi, id: string, step: OperationStep): Promise<Session<SessionData>> =>
  api.rotate<SessionData>(id, writeOptionsOf(step))

/**
 * Makes a call that reads or edits an existing session.
 * @param base the last state of the session that this user has read
 * @param onDraftRead called whenever a draft function reads the session
 */
export const readOrEditSession = (
  api: SessionApi,
  op: Operation,
  step: OperationStep,
  id: string,
  base: SessionData | undefined,
  onDraftRead: () => void = () => {},
): Promise<Session<SessionData> | undefined> => {
  const options = writeOptionsOf(step)
  switch (op.kind) {
    case 'touch':
      return api.touch<SessionData>(id, options)
    case 'increment':
      return api.increment<SessionData>(id, '/n', op.by, options)
    case 'set':
      return api.update<SessionDraft>(
        id,
        (draft) => {
          onDraftRead()
          op.found = draft[op.field!]
          draft[op.field!] = op.value
          changeUser(draft, op)
        },
        options,
      )
    case 'add':
      return api.update<SessionDraft>(
        id,
        (draft) => {
          onDraftRead()
          draft.cart ??= {}
          draft.cart[op.value!] = 1
        },
        options,
      )
    case 'drop':
      return api.update<SessionDraft>(
        id,
        (draft) => {
          onDraftRead()
          const items = Object.keys(draft.cart ?? {}).sort()
          // The step's number selects the item, so that the choice needs no random number.
          op.found = items[op.n % Math.max(1, items.length)]
          if (op.found !== undefined) delete draft.cart![op.found as string]
        },
        options,
      )
    case 'save':
      return saveStaleCopy(api, id, op, { ...options, base: base! })
    case 'array':
      return editArray(api, op, step, id, op.array!.base && base, options, onDraftRead)
    default:
      return api.get<SessionData>(id, { read: step.read ?? 'local', timeout: timeoutOf(step) })
  }
}

/**
 * Changes `user` along with one of the fields `f0` to `f2`, so that whole objects are assigned and edited concurrently.
 * Writing `f1` assigns a new user, `f2` adds a field to the user, and `f0` sometimes deletes the user.
 */
const changeUser = (draft: SessionDraft, { field, value, n: stepNumber }: Operation): void => {
  if (field === 'f1') draft.user = { name: value!, [stepNumber % 2 === 0 ? 'badge' : 'role']: value! }
  else if (field === 'f2' && draft.user) draft.user.seen = draft.user.name!
  else if (field === 'f0' && stepNumber % 3 === 0) delete draft.user
}

/** Saves a changed copy of earlier data, like middleware whose request has read the session long ago. */
const saveStaleCopy = (api: SessionApi, id: string, op: Operation, options: ReplaceOptions) => {
  const changedCopy = structuredClone(options.base) as SessionDraft
  changedCopy[op.field!] = op.value
  changeUser(changedCopy, op)
  return api.replace<SessionData>(id, changedCopy, { ...options, ...(op.field === 'f1' && { assigned: ['/user'] }) })
}

/** Classifies a failed call. Returns undefined for an unexpected error. */
export const outcomeOf = (error: unknown): Outcome | undefined => {
  if (!isSojournError(error)) return undefined
  if (error.code === 'SESSION_NOT_FOUND' && !error.mayHaveApplied) return 'absent'
  if (error.code === 'QUORUM_UNMET' && error.mayHaveApplied) return 'unmet'
  // A call that was pending when the replica closed may have been applied.
  return error.mayHaveApplied || error.code === 'REPLICA_CLOSED' ? 'crashed' : 'refused'
}
