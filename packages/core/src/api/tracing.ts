/**
 * Publishes the calls of an app on the `TracingChannel` named `sojourn`, from which tracers make spans.
 *
 * The channel's own `tracePromise` would publish results and errors, which contain ids and data. So this file emits the
 * same events itself, with only the name of the call and the code of its error.
 */
import { isSojournError } from '../errors/errors.js'
import { node } from '../ports/platform.js'
import { CALL_NAMES, CALLS, type CallName } from './calls.js'

/** All events of one call share this message. */
interface TracedCall {
  readonly operation: CallName
  error?: Error & { readonly code: string }
}

const channel = node?.getBuiltinModule?.('node:diagnostics_channel')?.tracingChannel?.<unknown, TracedCall>('sojourn')

/** Lists are not traced, because their consumer sets their pace. `recentEnds` is a poll that belongs to no request. */
const TRACED_CALLS = CALL_NAMES.filter((name) => CALLS[name].returns !== 'list' && name !== 'recentEnds')

export const hasTracer = (): boolean => channel?.hasSubscribers === true

/** Runs and traces a call. Check `hasTracer()` first. A synchronous call emits `asyncEnd` too, which ends its span. */
export const traceCall = (operation: CallName, perform: () => unknown): unknown => {
  if (!TRACED_CALLS.includes(operation)) return perform()
  const { start, end, asyncStart, asyncEnd, error: errorChannel } = channel!
  const message: TracedCall = { operation }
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
  return result instanceof Promise ? result.then(finish, fail) : finish(result)
}

/**
 * Traces the calls of one replica or client. It wraps the instance and not its class, because regions use the same
 * classes for internal calls.
 */
export const withTraces = <T extends object>(sessions: T): T => {
  const methods = Object.getPrototypeOf(sessions) as Record<string, (...args: unknown[]) => unknown>
  for (const operation of TRACED_CALLS) {
    // `get` calls `getNow` where that exists, so wrapping `getNow` traces both. Likewise for `touch` and `replace`.
    const name = `${operation}Now` in methods ? `${operation}Now` : operation
    const value = (...args: unknown[]) =>
      hasTracer()
        ? traceCall(operation, () => methods[name]!.apply(sessions, args))
        : methods[name]!.apply(sessions, args)
    Object.defineProperty(sessions, name, { value, writable: true, configurable: true })
  }
  return sessions
}
