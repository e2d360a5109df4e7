/** The hooks through which a region's process controls a replica that runs one of its shards. */

/**
 * Set when a CLI command runs the shard instead of an app. The command leaves expiries, purges and the choice of the
 * encryption key to the app.
 */
export interface Visit {
  /** False if the command lacks the app's subject key. With a different key, a logout would miss its sessions. */
  readonly knowsSubjects: boolean
}

export interface ShardHost {
  readonly visit?: Visit | undefined
  /** Called when the store has opened. `isNew` is true if it was never opened before. */
  opened(isNew: boolean): void
  /** Called when a read finds no record at all, not even of an ended or expired session. */
  missed(id: string): void
}
