/**
 * Publishes the calls of an app on the `TracingChannel` named `sojourn`, from which tracers make spans.
 *
 * The channel's own `tracePromise` would publish results and errors, which contain ids and data. So this file emits the
 * same events itself, with only the name of the call, its consistency level, and the code of its error.
 */

import { isSojournError } from '../base/errors/errors.js'
import { node } from '../base/ports/platform.js'
import { isThenable } from '../base/task.js'
import { Call } from './call.js'
import { type DefaultLevels, LOCK_WAIT_LABELS, levelLabel } from './call-labels.js'
import { CALL_NAMES, CALLS, type CallName, operationOf } from './calls.js'

/** All events of one call share this message. */
interface TracedCall {
  readonly operation: CallName | 'lock'
  readonly level: string
  error?: Error & { readonly code: string }
}

const channel = node?.getBuiltinModule?.('node:diagnostics_channel')?.tracingChannel?.<TracedCall>('sojourn')

/**
 * Lists are not traced, because their consumer sets their pace. `recentEnds` is a poll that belongs to no request.
 * `turn` polls and renews a lock, and {@link traceLockWait} shows the whole wait instead.
 */
const TRACED_CALLS: readonly CallName[] = CALL_NAMES.filter(
  (name) => CALLS[name].returns !== 'list' && name !== 'recentEnds' && name !== 'turn',
)

export const hasTracer = (): boolean => channel?.hasSubscribers === true

/** Runs and traces a call. Check `hasTracer()` first. */
export const traceCall = (call: Call, defaults: DefaultLevels | undefined, perform: () => unknown): unknown =>
  TRACED_CALLS.includes(call.name)
    ? trace({ operation: operationOf(call.declaration), level: levelLabel(call, defaults) }, perform)
    : perform()

/** Runs a request's wait for its session's lock, and traces it as one operation. */
export const traceLockWait = (wait: () => Promise<void>): Promise<void> =>
  hasTracer() ? (trace({ ...LOCK_WAIT_LABELS }, wait) as Promise<void>) : wait()

/** Publishes the events of an operation. A synchronous one emits `asyncEnd` too, which ends its span. */
const trace = (message: TracedCall, perform: () => unknown): unknown => {
  const { start, end, asyncStart, asyncEnd, error: errorChannel } = channel!
  const finish = <T>(result: T): T => {
    asyncStart.publish(message)
    asyncEnd.publish(message)
    return result
  }
  const fail = (error: unknown): never => {
    const code = isSojournError(error) ? error.code : 'OTHER'
    message.error = Object.assign(new Error(code), { code })
    errorChannel.publish(message)
    throw finish(error)
  }
  const run = () => {
    try {
      return perform()
    } finally {
      end.publish(message)
    }
  }
  let result: unknown
  try {
    result = start.runStores(message, run)
  } catch (error) {
    return fail(error)
  }
  return isThenable(result) ? result.then(finish, fail) : finish(result)
}

/** Traces the calls of one client. It wraps the instance and not its class, which regions use for internal calls. */
export const withTraces = <T extends object>(sessions: T): T => {
  const methods = Object.getPrototypeOf(sessions) as Record<string, (...args: unknown[]) => unknown>
  // A client's `open` calls its `get`.
  for (const name of TRACED_CALLS.filter((name) => name !== 'open')) {
    const value = (...args: unknown[]) =>
      hasTracer()
        ? traceCall(new Call(name, args), undefined, () => methods[name]!.apply(sessions, args))
        : methods[name]!.apply(sessions, args)
    Object.defineProperty(sessions, name, { value, writable: true, configurable: true })
  }
  return sessions
}
