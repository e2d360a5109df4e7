/** Keeps `session.maxPerSubject` over all shards, because each replica counts only its own sessions. */
import { type EndHandleOptions, type SessionKey, SojournError, type SubjectSession } from '@sojourn/core/internal'
import type { Replica, SessionEvent } from '@sojourn/replica'

export interface SubjectLimitOptions {
  readonly max: number
  readonly atLimit: 'endOldest' | 'refuse'
  /** The sessions of a subject in all shards, the oldest login first. */
  readonly sessionsOf: (subject: string) => AsyncIterable<SubjectSession>
  readonly end: (handle: SessionKey, options: EndHandleOptions) => Promise<unknown>
  readonly failed: (error: unknown) => void
}

export class SubjectLimit {
  readonly #options: SubjectLimitOptions

  constructor(options: SubjectLimitOptions) {
    this.#options = options
  }

  /** Checks the limit after each login that reaches a replica, also one in another region. */
  watch(replica: Replica): void {
    const loggedIn = ({ key }: SessionEvent) => this.#hold(replica, key).catch(this.#options.failed)
    replica.on('created', loggedIn)
    replica.on('elevated', loggedIn)
  }

  /** @param handle the session of the login, if it exists already. @throws SUBJECT_LIMIT if it would be one too many */
  async check(subject: string, handle: SessionKey | undefined): Promise<void> {
    const { max, atLimit } = this.#options
    if (atLimit !== 'refuse') return
    const others = (await this.#listed(subject)).filter((each) => each !== handle)
    if (others.length >= max)
      throw new SojournError(
        'SUBJECT_LIMIT',
        `the subject has ${others.length} sessions, and session.atLimit refuses more. End one of them first`,
        { limit: max },
      )
  }

  async #hold(replica: Replica, key: SessionKey): Promise<void> {
    const { subject } = await replica.inspect(key)
    if (subject === undefined) return
    const { max, atLimit, end } = this.#options
    const listed = await this.#listed(subject)
    const extra = atLimit === 'endOldest' ? listed.slice(0, -max) : listed.slice(max)
    for (const handle of extra) await end(handle, { reason: 'displaced', write: 'local' })
  }

  async #listed(subject: string): Promise<SessionKey[]> {
    const handles: SessionKey[] = []
    for await (const { handle } of this.#options.sessionsOf(subject)) handles.push(handle)
    return handles
  }
}
