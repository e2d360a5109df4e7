/** Keeps `session.maxPerSubject` over all shards, because each replica counts only its own sessions. */
import {
  type Call,
  type Clock,
  type EndHandleOptions,
  isSojournError,
  type SessionKey,
  SojournError,
  type SubjectSession,
  Task,
} from '@sojourn/core/internal'
import type { Replica, SessionEvent } from '@sojourn/replica'

/** The pause after a check has failed. Milliseconds. */
const RETRY_MS = 1_000
/** Subjects that are checked at the same time. Each check asks every shard. */
const MAX_CHECKS = 16

export interface SubjectLimitOptions {
  readonly max: number
  readonly atLimit: 'endOldest' | 'refuse'
  readonly clock: Clock
  /** The sessions of a subject in all shards, the oldest login first. */
  readonly sessionsOf: (subject: string) => AsyncIterable<SubjectSession>
  readonly end: (handle: SessionKey, options: EndHandleOptions) => Promise<unknown>
  readonly failed: (error: unknown) => void
}

export class SubjectLimit {
  readonly #options: SubjectLimitOptions
  readonly #task: Task
  /** Subjects that may have too many sessions. Their number is limited by that of the sessions. */
  readonly #due = new Set<string>()
  #checks = 0

  constructor(options: SubjectLimitOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Checks the limit after each login that reaches a replica, and after those that its previous owner may have left. */
  watch(replica: Replica): void {
    const loggedIn = ({ key }: Pick<SessionEvent, 'key'>) =>
      replica.inspect(key).then(({ subject }) => this.#look(subject), this.#failed)
    replica.on('created', loggedIn).on('elevated', loggedIn)
    replica.recent.subjects().then((subjects) => {
      for (const subject of subjects) this.#look(subject)
    }, this.#failed)
  }

  /** @throws SUBJECT_LIMIT if the login would be one too many */
  async check({ subject, key }: Call): Promise<void> {
    const { max } = this.#options
    const others = (await this.#listed(subject!)).filter((each) => each !== key)
    if (others.length >= max)
      throw new SojournError(
        'SUBJECT_LIMIT',
        `the subject has ${others.length} sessions, and session.atLimit refuses more. End one of them first`,
        { limit: max },
      )
  }

  /** The next owners of the shards check the subjects that are due. */
  close(): void {
    this.#task.close()
  }

  readonly #failed = (error: unknown): void => {
    if (!this.#task.isClosed && !isSojournError(error, 'REPLICA_CLOSED')) this.#options.failed(error)
  }

  #look(subject: string | undefined): void {
    if (subject !== undefined) this.#due.add(subject)
    this.#next()
  }

  #next(): void {
    for (const subject of this.#due) {
      if (this.#checks === MAX_CHECKS || this.#task.timer || this.#task.isClosed) return
      this.#due.delete(subject)
      void this.#displace(subject)
    }
  }

  async #displace(subject: string): Promise<void> {
    const { max, atLimit, end } = this.#options
    this.#checks++
    try {
      const listed = await this.#listed(subject)
      const extra = atLimit === 'endOldest' ? listed.slice(0, -max) : listed.slice(max)
      for (const handle of extra) await end(handle, { reason: 'displaced', write: 'local' })
    } catch (error) {
      this.#failed(error)
      this.#due.add(subject)
      this.#task.after(RETRY_MS, () => this.#next())
    }
    this.#checks--
    this.#next()
  }

  async #listed(subject: string): Promise<SessionKey[]> {
    const handles: SessionKey[] = []
    for await (const { handle } of this.#options.sessionsOf(subject)) handles.push(handle)
    return handles
  }
}
