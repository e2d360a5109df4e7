/**
 * Identifies a write that one process of a region forwards to the process that runs the shard. The receiver stores the
 * id, so that a write which is retried after a failure or a handover is applied only once.
 */

export interface WriteId {
  /** The calling process: 16 hex digits. */
  readonly caller: string
  /** The sequence number of this write among the caller's writes to one shard, from 1. */
  readonly number: number
  /** The caller's oldest pending write number. It will not retry any write with a lower one. */
  readonly settled: number
  /** True if an earlier attempt may have been applied. */
  readonly isRepeated?: boolean | undefined
  /** For a login or rotation: the new id or secret. The caller chooses it, because stores do not keep secrets. */
  readonly newId?: string | undefined
  /** For `update` with a draft function: the function's latest run, shared by all retries. It is never sent. */
  readonly draft?: { run?: unknown } | undefined
}

export const CALLER_BYTES = 8
