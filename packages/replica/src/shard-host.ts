/** The link between a replica and the process that runs it as a shard of a region. */

/** A command runs the shard in place of an app. It leaves expiries, purges and the choice of the key to the app. */
export interface Visit {
  /** False if the command lacks the app's key for subjects. With another one, a logout would miss its sessions. */
  readonly knowsSubjects: boolean
}

export interface ShardHost {
  readonly visit?: Visit | undefined
  /** @param isNew true if the store was never opened before */
  opened(isNew: boolean): void
  /** A read has found no record at all, not even of an ended or expired session. */
  missed(id: string): void
}
