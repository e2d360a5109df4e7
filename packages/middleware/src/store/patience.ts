/** Tells the region how long a store waits, so that no wait for other regions outlasts the store's `timeout`. */
import { andThen, CALLS, type CallName, MAX_PATIENCE_MS, patienceWithin, withContext } from '@sojourn/core/internal'
import type { Sessions } from '../source/store-calls.js'
import type { StoreSource } from './store-sync.js'

/** Returns a source whose calls have no more patience than the timeout allows. */
export const limitPatience = (source: StoreSource, timeoutMs: number | undefined): StoreSource => {
  const patienceMs = timeoutMs === undefined ? MAX_PATIENCE_MS : patienceWithin(timeoutMs)
  if (patienceMs >= MAX_PATIENCE_MS) return source
  const limited = new Proxy({} as Sessions, {
    get(_, name) {
      const sessions = source.store!
      const member = Reflect.get(sessions, name)
      if (typeof member !== 'function') return member
      const { fields, parameters } = CALLS[String(name).replace(/Now$/, '') as CallName] ?? {}
      if (!fields?.patienceMs) return member.bind(sessions)
      const { length } = parameters
      return (...args: object[]) =>
        member.call(sessions, ...args.slice(0, length), withContext(args[length], { patienceMs }))
    },
  })
  return {
    get: () => andThen(source.get(), () => limited),
    get store() {
      return source.store && limited
    },
  }
}
