/**
 * Finds the *read set* of an update's function: the top-level fields that it reads or writes (ADR 41).
 *
 * An update first requires that its whole session is unchanged, which costs nothing. But if another field changes during
 * every round trip, such as a counter of views, it would never succeed. So a rerun requires that only of its read set.
 */
import { childOf, pointerFault, runDraft } from '@sojourn/core/edge'
import type { Data } from '@sojourn/core/internal'

/** A larger read set would not fit a request, and counts as the whole session. */
const MAX_FIELDS = 64

const FIELD_TRAPS = ['get', 'set', 'has', 'deleteProperty', 'defineProperty', 'getOwnPropertyDescriptor'] as const

export interface TrackedResult extends ReturnType<typeof runDraft> {
  /** JSON pointers. Undefined if the result may depend on any field. */
  readonly readSet?: readonly string[]
}

/** Like `runDraft`, but also returns the read set. */
export const runTracked = <T extends object>(data: Data, edit: (draft: T) => unknown): TrackedResult => {
  const names = new Set<string>()
  let hasListedKeys = false
  const traps: ProxyHandler<T> = {
    ownKeys(draft) {
      hasListedKeys = true
      return Reflect.ownKeys(draft)
    },
  }
  for (const trap of FIELD_TRAPS)
    traps[trap] = (...args: unknown[]) => {
      if (typeof args[1] === 'string') names.add(args[1])
      return Reflect.apply(Reflect[trap], undefined, args)
    }
  try {
    const result = runDraft(data, edit, traps)
    const readSet = [...names].map((name) => childOf('', name))
    const fits = readSet.length <= MAX_FIELDS && readSet.every((pointer) => pointerFault(pointer) === undefined)
    return fits && result.isDraft && !hasListedKeys ? { ...result, readSet } : result
  } catch (error) {
    // `structuredClone` refuses a proxy.
    if ((error as Error | undefined)?.name === 'DataCloneError') return runDraft(data, edit)
    throw error
  }
}
