/**
 * Chooses the sessions to end when a subject (a user) has more than `session.maxPerSubject`.
 *
 * A peer's login can arrive before the logout that made room for it, in an earlier frame or through another shard. So
 * an excess must still be there after a grace period. Only a local login with `endOldest` ends sessions at once.
 */
import type { Clock, SessionKey, SubjectSession, Task } from '@sojourn/core/internal'

const GRACE_MS = 1_000

type Login = Pick<SubjectSession, 'handle' | 'loggedInAt'>

export interface ExcessOptions {
  readonly maxPerSubject: number
  readonly atLimit: 'endOldest' | 'refuse'
  readonly clock: Clock
  readonly maxClockSkewMs: number
  readonly task: Task
  /** Asks for another call of {@link ExcessSessions.select}. */
  readonly recheck: (subject: string) => void
}

/**
 * @internal The limit of one replica, or of all shards of a region.
 * @example for (const key of await excess.select(subject, listSessions)) await end(key)
 */
export class ExcessSessions {
  readonly #options: ExcessOptions
  /** The subjects with an unchecked local login. The number of sessions bounds this set and the next map. */
  readonly #localLogins = new Set<string>()
  /** For each subject, the sessions that were in excess when its grace period began. */
  readonly #suspects = new Map<string, { readonly keys: ReadonlySet<SessionKey>; isDue: boolean }>()

  constructor(options: ExcessOptions) {
    this.#options = options
  }

  onLocalLogin(subject: string): void {
    if (this.#options.atLimit === 'endOldest') this.#localLogins.add(subject)
  }

  /** Returns the sessions to end now. @param list returns the subject's live sessions, the oldest login first */
  async select(subject: string, list: () => Promise<readonly Login[]>): Promise<readonly SessionKey[]> {
    const { maxPerSubject, atLimit, clock, maxClockSkewMs, task, recheck } = this.#options
    const isLocal = this.#localLogins.delete(subject)
    const logins = await list()
    // A login from a clock that was ahead counts as the oldest, or it would displace each new one.
    const latestTime = clock.now() + maxClockSkewMs
    const isFuture = ({ loggedInAt }: Login) => Number(loggedInAt !== undefined && loggedInAt > latestTime)
    const sessions = logins.toSorted((a, b) => isFuture(b) - isFuture(a)).map(({ handle }) => handle)
    const excess = atLimit === 'refuse' ? sessions.slice(maxPerSubject) : sessions.slice(0, -maxPerSubject)
    const suspects = this.#suspects.get(subject)
    if (suspects?.isDue) this.#suspects.delete(subject)
    const confirmed = excess.filter((key) => isLocal || (suspects?.isDue && suspects.keys.has(key)))
    if (confirmed.length === excess.length || this.#suspects.has(subject)) return confirmed
    const next = { keys: new Set(excess), isDue: false }
    this.#suspects.set(subject, next)
    void task.sleep(GRACE_MS).then(() => {
      next.isDue = true
      recheck(subject)
    })
    return confirmed
  }
}
