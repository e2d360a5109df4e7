/**
 * Enforces `session.maxPerSubject`, the number of sessions per user, in a region with several shards. A replica cannot
 * do that alone, because it counts only the sessions of its own shard.
 *
 * After each login in one of this process's shards, the user's sessions are listed in all shards, and the excess ones
 * are ended. With `atLimit: 'refuse'`, {@link SubjectLimit.check} also counts them before the login.
 */
import {
  Call,
  countOtherDevices,
  isSojournError,
  messageOf,
  SojournError,
  type SubjectSession,
  Task,
} from '@sojourn/core/internal'
import { ExcessSessions, type Replica, type SessionEvent } from '@sojourn/replica'
import type { RegionSettings } from '../options.js'
import { isOwnerGone } from './retry-choice.js'

/** The pause after a failed check. */
const RETRY_MS = 1_000
/** How many subjects are checked at once. Each check asks every shard. */
const MAX_CONCURRENT_CHECKS = 16

/**
 * Rewords the error of a check for the app's log. The app did not make the failed call, so the text names the option.
 */
const faultOf = (error: unknown): unknown =>
  isOwnerGone(error) || isSojournError(error, 'TIMEOUT')
    ? new SojournError('UNAVAILABLE', `session.maxPerSubject will be checked again: ${messageOf(error)}`, {
        cause: error,
      })
    : error

export class SubjectLimit {
  /** True to refuse further logins, and false to end the oldest ones. */
  readonly isRefusing: boolean
  readonly #maxSessions: number
  readonly #perform: (call: Call) => unknown
  readonly #reportError: (error: unknown) => void
  readonly #task: Task
  readonly #excess: ExcessSessions
  /** The subjects that may have too many sessions. The set is bounded by the number of sessions. */
  readonly #subjectsToCheck = new Set<string>()
  #runningChecks = 0

  constructor(settings: RegionSettings, perform: (call: Call) => unknown, onError: (error: unknown) => void) {
    const maxPerSubject = settings.session.maxPerSubject!
    const { atLimit } = settings.session
    this.isRefusing = atLimit === 'refuse'
    this.#maxSessions = maxPerSubject
    this.#perform = perform
    this.#reportError = onError
    this.#task = new Task(settings.clock)
    const recheck = (subject: string) => this.#enqueue(subject)
    this.#excess = new ExcessSessions({ ...settings, maxPerSubject, atLimit, task: this.#task, recheck })
  }

  /** Checks the limit after each login in a replica, and for recent logins that its previous owner may have missed. */
  watch(replica: Replica): void {
    const onLogin = ({ handle, origin }: SessionEvent) =>
      replica.inspect(handle).then(({ subject }) => this.#enqueue(subject, origin === 'local'), this.#onError)
    replica.on('created', onLogin).on('elevated', onLogin)
    replica.onRecount((key) => replica.inspect(key).then(({ subject }) => this.#enqueue(subject), this.#onError))
    replica.recent.subjects().then((subjects) => {
      for (const subject of subjects) this.#enqueue(subject)
    }, this.#onError)
  }

  /**
   * Counts a subject's sessions before a login.
   * @throws SUBJECT_LIMIT if the login would exceed the limit
   */
  async check({ subject, key, context }: Call): Promise<void> {
    // A new session whose id the store will choose has no handle yet.
    const login = { handle: key ?? '', firstHandle: context.firstHandle }
    const otherDevices = countOtherDevices(await this.#sessionsOf(subject!), login)
    if (otherDevices >= this.#maxSessions)
      throw new SojournError(
        'SUBJECT_LIMIT',
        `the subject has ${otherDevices} sessions, and session.atLimit refuses more. End one of them first`,
        { limit: this.#maxSessions },
      )
  }

  /** Stops checking. The shards' next owners check the remaining subjects. */
  close(): void {
    this.#task.close()
  }

  readonly #onError = (error: unknown): void => {
    if (!this.#task.isClosed && !isSojournError(error, 'REPLICA_CLOSED')) this.#reportError(faultOf(error))
  }

  /** Plans a check of a subject. An anonymous session has none, and needs no check. */
  #enqueue(subject: string | undefined, isLocalLogin = false): void {
    if (subject !== undefined && isLocalLogin) this.#excess.onLocalLogin(subject)
    if (subject !== undefined) this.#subjectsToCheck.add(subject)
    this.#startChecks()
  }

  /** Starts as many checks as the limit allows, except in the pause after a failure. */
  #startChecks(): void {
    for (const subject of this.#subjectsToCheck) {
      if (this.#runningChecks === MAX_CONCURRENT_CHECKS || this.#task.timer || this.#task.isClosed) return
      this.#subjectsToCheck.delete(subject)
      void this.#endExcessSessions(subject)
    }
  }

  /** Checks one subject, and ends its sessions beyond the limit. A failed check is planned again. */
  async #endExcessSessions(subject: string): Promise<void> {
    this.#runningChecks++
    try {
      for (const handle of await this.#excess.select(subject, () => this.#sessionsOf(subject)))
        await this.#perform(new Call('endHandle', [handle, { reason: 'displaced', write: 'local' }]))
    } catch (error) {
      this.#onError(error)
      this.#subjectsToCheck.add(subject)
      this.#task.after(RETRY_MS, () => this.#startChecks())
    }
    this.#runningChecks--
    this.#startChecks()
  }

  async #sessionsOf(subject: string): Promise<SubjectSession[]> {
    return Array.fromAsync(this.#perform(new Call('sessionsOf', [subject])) as AsyncIterable<SubjectSession>)
  }
}
