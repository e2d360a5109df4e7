/**
 * Chooses the sessions to end when a subject (a user) has more than `session.maxPerSubject`.
 *
 * A peer's login can arrive before the logout that made room for it, in an earlier frame or through another shard. So
 * an excess must still be there after a grace period. Only a local login with `endOldest` ends sessions at once.
 *
 * A step-up that copies its session has two for a moment. They are one *device*, and never displace another one. If
 * both are still there after the grace period, and exceed the limit, the earlier one is ended.
 */
import {
  type Clock,
  deviceHandleOf,
  type SessionHandles,
  type SessionKey,
  type SubjectSession,
  type Task,
} from '@sojourn/core/internal'

const GRACE_MS = 1_000

type Login = SessionHandles & Pick<SubjectSession, 'loggedInAt'>

/**
 * Returns the sessions above the limit: all those of the devices in excess, and then earlier sessions of the others.
 * @param logins the oldest first
 */
const excessAmong = (logins: readonly Login[], { maxPerSubject, atLimit }: ExcessOptions) => {
  const latestByDevice = new Map(logins.map((login) => [deviceHandleOf(login), login]))
  const isLatest = (login: Login) => latestByDevice.get(deviceHandleOf(login)) === login
  const devices = logins.filter(isLatest).map(deviceHandleOf)
  const keptDevices = new Set(atLimit === 'refuse' ? devices.slice(0, maxPerSubject) : devices.slice(-maxPerSubject))
  const isKept = (login: Login) => keptDevices.has(deviceHandleOf(login))
  const earlier = logins.filter((login) => isKept(login) && !isLatest(login))
  const earlierInExcess = Math.max(0, keptDevices.size + earlier.length - maxPerSubject)
  return {
    ofExcessDevices: new Set(logins.filter((login) => !isKept(login)).map(({ handle }) => handle)),
    superseded: earlier.slice(0, earlierInExcess).map(({ handle }) => handle),
  }
}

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
    const { clock, maxClockSkewMs, task, recheck } = this.#options
    const isLocal = this.#localLogins.delete(subject)
    const logins = await list()
    // A login from a clock that was ahead counts as the oldest, or it would displace each new one.
    const latestTime = clock.now() + maxClockSkewMs
    const isFuture = ({ loggedInAt }: Login) => Number(loggedInAt !== undefined && loggedInAt > latestTime)
    const sessions = logins.toSorted((a, b) => isFuture(b) - isFuture(a))
    const { ofExcessDevices, superseded } = excessAmong(sessions, this.#options)
    const excess = [...ofExcessDevices, ...superseded]
    const endsAtOnce = (key: SessionKey) => isLocal && ofExcessDevices.has(key)
    const suspects = this.#suspects.get(subject)
    if (suspects?.isDue) this.#suspects.delete(subject)
    const confirmed = excess.filter((key) => endsAtOnce(key) || (suspects?.isDue && suspects.keys.has(key)))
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
