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

const loadingContext = captureContext()

/** Runs work in the context in which Sojourn was loaded. */
export const detached = <T>(work: () => T): T => loadingContext.runInAsyncScope(work)
