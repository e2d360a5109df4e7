/**
 * The real clock, with the context in which its timers run, and the real random source. Only this file may use them
 * directly, so that a simulator can replace them.
 */
import { tryOrUndefined } from '../errors/errors.js'
import { node } from './platform.js'
import type { Clock, Random } from './ports.js'

// Keeps work that all requests share out of the async context (`AsyncLocalStorage`) of the one that happened to start
// it. Otherwise, logs and traces would attribute that work to a stranger. Edge runtimes have no such shared work.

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

/** Describes the symbol under which an `AsyncResource` keeps the stores of its creator. */
const STORE_SYMBOL = 'context_frame'

/**
 * Returns a context in which no `AsyncLocalStorage` has a store. The context in which this module loads would not do,
 * because Next.js loads it during a request. Node.js has no API for an empty context, so this clears a captured one. A
 * runtime without that symbol keeps the captured context.
 */
const createEmptyContext = (): AsyncContext => {
  const context = captureContext()
  for (const symbol of Object.getOwnPropertySymbols(context))
    if (symbol.description === STORE_SYMBOL) Reflect.set(context, symbol, undefined)
  return context
}

const emptyContext = createEmptyContext()

/** Runs work outside the context of any request. */
export const detached = <T>(work: () => T): T => emptyContext.runInAsyncScope(work)

/** Edge runtimes have no Node.js modules, and their timers are plain numbers, so all of these are optional. */
const uptime = node?.getBuiltinModule?.('node:os')?.uptime
const randomBytes =
  node?.getBuiltinModule?.('node:crypto')?.randomBytes ??
  ((count: number) => crypto.getRandomValues(new Uint8Array(count)))
/**
 * The real timers and monotonic clock, taken before an app's test can fake them. The store's background work must go on
 * meanwhile, as that of a database server would. `Date` is not taken, so such a test can still let sessions expire.
 */
const realTimers = node?.getBuiltinModule?.('node:timers')
const { setTimeout: startTimer, clearTimeout: cancelTimer } = realTimers ?? globalThis
const immediately = realTimers?.setImmediate ?? ((callback: () => void) => setImmediate(callback))
const stopwatch = node?.getBuiltinModule?.('node:perf_hooks')?.performance
const nextTick = node?.nextTick ?? queueMicrotask

/** Its callbacks serve many requests, such as a batch of writes, so they run in the async context of none. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => (stopwatch ?? performance).now(),
  uptime() {
    // Some sandboxes hide it.
    return uptime && tryOrUndefined(() => 1_000 * uptime())
  },
  idleTime: () => stopwatch?.nodeTiming?.idleTime,
  after(delayMs, callback) {
    // Node.js changes longer delays to 1 ms, and warns about negative ones.
    const timer = detached(() => startTimer(callback, Math.max(0, Math.min(delayMs, 2 ** 31 - 1))))
    timer.unref?.()
    return {
      cancel: () => cancelTimer(timer),
      hold: () => void timer.ref?.(),
      release: () => void timer.unref?.(),
    }
  },
  soon: (callback) => void detached(() => immediately(callback)),
  endOfTurn: (callback) => detached(() => nextTick(callback)),
}

/** Sleeps and keeps the process alive meanwhile, unlike the clock's timers. Meant for CLI commands. */
export const systemPause = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms))

/** Each system call takes microseconds regardless of its size, so the bytes for many ids are fetched at once. */
const POOL_BYTES = 4_096
let pool = new Uint8Array()
let usedBytes = 0

/** Randomness from the operating system. Each byte is used once, and then removed from the pool. */
export const systemRandom: Random = {
  bytes(count) {
    if (count > POOL_BYTES) return randomBytes(count)
    if (pool.length < usedBytes + count) {
      pool = randomBytes(POOL_BYTES)
      usedBytes = 0
    }
    const bytes = new Uint8Array(count)
    for (let index = 0; index < count; index++) {
      bytes[index] = pool[usedBytes]!
      pool[usedBytes++] = 0
    }
    return bytes
  },
}
