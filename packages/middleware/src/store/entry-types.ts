/**
 * Remembers the typed values, such as ObjectIds, that a save with `syncWith` must give back to the previous store. A
 * request passes on only plain data, and a login writes to a new id, which has no entry to take them from.
 */
import type { MaybePromise, Session } from '@sojourn/core/internal'
import { nonJsonTypeOf, type TypedValue, typedValuesIn } from '../adoption/typed-values.js'

export class EntryTypes {
  readonly #byResult = new WeakMap<Session, readonly TypedValue[]>()
  /** The running saves that have typed values. */
  readonly #saves = new Set<{ readonly id: string; readonly values: readonly TypedValue[] }>()

  /** Links the result of a read or a write to the typed values of its entry, and returns it. */
  remember<S extends Session | undefined>(found: S, values: readonly TypedValue[]): S {
    if (found) this.#byResult.set(found, values)
    return found
  }

  /** Returns the typed values of the entry behind a result, and those of the running saves of this id. */
  of(id: string, found?: Session): TypedValue[] {
    const saved = [...this.#saves].flatMap((save) => (save.id === id ? save.values : []))
    return [...((found && this.#byResult.get(found)) ?? []), ...saved]
  }

  /** Runs a save, with the typed values that its request has read in `found`, or has assigned to `session`. */
  async duringSave(id: string, session: object, found: Session | undefined, write: () => MaybePromise<void>) {
    const save = {
      id,
      values: [...((found && this.#byResult.get(found)) ?? []), ...typedValuesIn(session, nonJsonTypeOf)],
    }
    if (save.values.length > 0) this.#saves.add(save)
    try {
      await write()
    } finally {
      this.#saves.delete(save)
    }
  }
}
