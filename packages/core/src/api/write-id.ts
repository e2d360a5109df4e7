/** The id of a write that one process of a region sends to another, so that it is made once although it is repeated. */

export interface WriteId {
  /** The calling process: 16 hex digits. */
  readonly caller: string
  /** Counts the writes of that process to one shard, from 1. */
  readonly number: number
  /** The caller repeats no write with a lower number. */
  readonly settled: number
  /** True if an earlier attempt may have been made. */
  readonly isRepeated?: boolean | undefined
  /** For a login or rotation: the session's new id, or its new secret. The caller chooses it, because no store keeps it. */
  readonly newId?: string | undefined
  /** For an update with a function. It stays in the caller, whose attempts share it: the function's latest run. */
  readonly draft?: { run?: unknown } | undefined
}

export const CALLER_BYTES = 8

/** The option that carries the id. Not for applications. */
export const WRITE_ID: unique symbol = Symbol('sojourn.write-id')

export const writeIdOf = (options: object | undefined): WriteId | undefined =>
  (options as { readonly [WRITE_ID]?: WriteId } | undefined)?.[WRITE_ID]
