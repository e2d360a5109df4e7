/**
 * Keeps work that all requests share out of the async context (`AsyncLocalStorage`) of the one that happened to start
 * it. Otherwise, logs and traces would attribute that work to a stranger. Edge runtimes have no such shared work.
 */
import { node } from './platform.js'

export interface AsyncContext {
  runInAsyncScope<T>(work: () => T): T
}

export const asyncHooks = node?.getBuiltinModule?.('node:async_hooks')

const { navigator } = globalThis as { readonly navigator?: { readonly userAgent?: string } }

/** Cloudflare Workers imitate Node.js, but allow timers and I/O only within the context of a request. */
export const isLongLived = asyncHooks !== undefined && navigator?.userAgent !== 'Cloudflare-Workers'

const ANY_CONTEXT: AsyncContext = { runInAsyncScope: (work) => work() }

/** Returns the caller's present context. */
export const captureContext = (): AsyncContext => (isLongLived ? new asyncHooks!.AsyncResource('sojourn') : ANY_CONTEXT)

/** The symbols under which an `AsyncResource` keeps the stores of its creator: since Node.js 24, and before. */
const STORE_SYMBOLS = ['context_frame', 'kResourceStore']

/**
 * Returns a context in which no `AsyncLocalStorage` has a store. The context in which this module loads would not do,
 * because Next.js loads it during a request. Node.js has no API for an empty context, so this clears a captured one. A
 * runtime without those symbols keeps the captured context.
 */
const createEmptyContext = (): AsyncContext => {
  const context = captureContext()
  for (const symbol of Object.getOwnPropertySymbols(context))
    if (STORE_SYMBOLS.includes(symbol.description!)) Reflect.set(context, symbol, undefined)
  return context
}

const emptyContext = createEmptyContext()

/** Runs work outside the context of any request. */
export const detached = <T>(work: () => T): T => emptyContext.runInAsyncScope(work)
