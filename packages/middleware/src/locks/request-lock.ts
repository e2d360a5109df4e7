/**
 * One request's lock on its session, so that requests of the same session run one at a time.
 *
 * 1. The request sends a random ticket to the process that runs the session's shard (the owner), which queues it.
 * 2. It polls until its ticket is first, and then keeps renewing the ticket, so the lock of a dead process expires.
 * 3. It confirms the lock before a write, because an abort, a streamed response or a stall may have let it expire. If
 *    another request may have had the lock meanwhile, the write is refused if one of its fields has changed.
 */
import type { IncomingMessage } from 'node:http'
import {
  type Clock,
  callAsPromise,
  DESTROYED,
  GRANTED,
  LOCK_GRACE_MS,
  LOCK_MAX_MS,
  LOCK_TICKET_TTL_MS,
  type MaybePromise,
  type Random,
  REASSERTED,
  type Session,
  type SessionKey,
  SojournError,
  Task,
  type TurnOptions,
  traceLockWait,
  WorkCounter,
} from '@sojourn/core/internal'
import type { RequestSessionState } from '../request/session-state.js'
import type { Sessions } from '../source/store-calls.js'
import { type Waiter, WaitingLine } from './waiting-line.js'

/** The interval between renewals, and the longest wait of one poll. It must be well below {@link LOCK_GRACE_MS}. */
const RENEW_MS = 250
/** How long a confirmation is valid. Even a new owner of the shard gives the lock to nobody else within this time. */
const CONFIRMATION_VALID_MS = LOCK_GRACE_MS / 2
const TICKET_BYTES = 16

export interface RequestLockSettings {
  readonly clock: Clock
  readonly random: Random
  /** The longest wait for the lock, in milliseconds. */
  readonly lockTimeout: number
}

/** A request of Node.js or of the Fetch standard. */
type AbortableRequest = Partial<IncomingMessage> & { readonly signal?: AbortSignal }

/**
 * Returns true if the browser has disconnected. `signal` is read only without a socket, because Node.js's getter throws
 * if the socket is the stub of a Lambda adapter.
 */
export const isAborted = (request: AbortableRequest): boolean =>
  (request.socket ? request.socket.destroyed : request.signal?.aborted) === true

/** Returns true if an abort has discarded the request's unread body. The handler would hang, or run without it. */
const hasLostBody = ({ readableAborted, headers }: AbortableRequest): boolean =>
  readableAborted === true && (Number(headers?.['content-length']) > 0 || headers?.['transfer-encoding'] !== undefined)

/** The state between acquiring the lock and releasing it. */
interface Acquisition {
  readonly ticket: string
  readonly renewals: Task
  /** The monotonic time at which the last confirmed call was sent. */
  confirmedAt: number
  /** The monotonic time at which renewals stop. */
  readonly renewsUntil: number
}

export class RequestLock {
  readonly handle: SessionKey
  readonly #sessions: Sessions
  readonly #settings: RequestLockSettings
  readonly #request: AbortableRequest
  readonly #hasSentHeaders: () => boolean
  readonly #writes = new WorkCounter()
  readonly #withLockCalls = new WorkCounter()
  #acquisition: Acquisition | undefined
  #releasing: Promise<void> | undefined
  /** True if another request may have had the lock since this request first acquired it. */
  #wasInterrupted = false
  /** True once writes bypass the lock and merge with those of other requests. */
  #mergesWrites = false
  #wasWriteRejected = false
  /** True if this request, or an earlier holder of the lock, has logged the session out. */
  #isDestroyed = false

  /** @param hasSentHeaders returns true once the headers have been sent, if that can happen before the save */
  constructor(
    sessions: Sessions,
    handle: SessionKey,
    settings: RequestLockSettings,
    request: object,
    hasSentHeaders = () => false,
  ) {
    this.handle = handle
    this.#sessions = sessions
    this.#settings = settings
    this.#request = request
    this.#hasSentHeaders = hasSentHeaders
  }

  /**
   * Waits for the lock, and reads the session again, because the request before this one may have changed or ended it.
   *
   * If it has ended, the handler still runs, but its changes are dropped unless it logs a user in. It sees the data of
   * the first read, which is right for a double click on "log in". After a `destroy`, it sees none, because a double
   * click on "pay, then log out" would pay twice.
   * @throws LOCK_TIMEOUT; LOCK_LOST if an abort discards the body of the request meanwhile; the errors of the sessions
   */
  async takeAndRead(firstRead: Session, read: () => MaybePromise<Session | undefined>): Promise<RequestSessionState> {
    await this.acquire(undefined, () => hasLostBody(this.#request))
    const stored = await callAsPromise(read).catch((error: unknown) => {
      void this.leave()
      throw error
    })
    if (stored) return { name: 'live', stored }
    const acquisition = this.#acquisition
    if (acquisition) await this.#confirm(acquisition).catch(() => this.destroyed())
    return { name: 'displaced', id: firstRead.id, ...(acquisition && !this.#isDestroyed && { last: firstRead }) }
  }

  /** Records that this request destroyed the session. Waiting requests learn that when the lock is released. */
  destroyed(): void {
    this.#isDestroyed = true
  }

  /**
   * Waits for the lock. Traces and metrics show that as one operation, however many polls it takes.
   * @param waitingSince the monotonic time from which `lockTimeout` counts. Default: now
   */
  acquire(waitingSince?: number, shouldGiveUp?: () => boolean): Promise<void> {
    const poll = () => this.#poll(shouldGiveUp, waitingSince)
    return traceLockWait(() => this.#sessions.timeLockWait?.(poll) ?? poll())
  }

  /** Polls the shard's owner until the lock is granted. @throws LOCK_TIMEOUT, LOCK_LOST */
  async #poll(shouldGiveUp = () => false, waitingSince = this.#settings.clock.monotonic()): Promise<void> {
    const { clock, random, lockTimeout } = this.#settings
    const ticket = random.bytes(TICKET_BYTES).toHex()
    const deadline = waitingSince + lockTimeout
    const maxPollMs = Math.min(RENEW_MS, (this.#sessions.answersWithinMs ?? Number.POSITIVE_INFINITY) / 2)
    const waiter: Waiter = {}
    const line = WaitingLine.join(this.#sessions, this.handle, waiter)
    try {
      for (;;) {
        const sentAt = clock.monotonic()
        if (sentAt >= deadline) throw lockTimeoutError(lockTimeout)
        // Only this process's first waiter long-polls. A first call returns at once, so the waiter learns its position.
        const pollMs = line.first === waiter ? Math.ceil(Math.min(maxPollMs, deadline - sentAt)) : 0
        const position = await this.#callOwner({ step: 'take', ticket, place: waiter.position, pollMs })
        if (shouldGiveUp()) throw new SojournError('LOCK_LOST', 'the request was aborted before its body was read')
        if (position === GRANTED) return this.#onAcquired(ticket, sentAt)
        waiter.position = position
        if (line.first !== waiter) await line.sleepUntilFirst(waiter, clock, RENEW_MS)
      }
    } catch (error) {
      void this.#returnTicket(ticket)
      throw error
    } finally {
      line.leave(waiter)
    }
  }

  /** Calls the shard's owner. On the wire, the lock call is named `turn`, and a queue position `place`. */
  async #callOwner(options: TurnOptions): Promise<number> {
    return this.#sessions.turn(this.handle, options)
  }

  /** Takes a ticket out of the queue. If this call fails, the ticket simply expires. */
  async #returnTicket(ticket: string): Promise<void> {
    await this.#callOwner({ step: 'leave', ticket, place: this.#isDestroyed ? DESTROYED : undefined }).catch(() => {})
  }

  #onAcquired(ticket: string, confirmedAt: number): void {
    const { clock } = this.#settings
    const renewsUntil = clock.monotonic() + LOCK_MAX_MS - LOCK_TICKET_TTL_MS
    this.#acquisition = { ticket, renewals: new Task(clock), confirmedAt, renewsUntil }
    this.#startRenewals(this.#acquisition)
  }

  /**
   * Renews the lock until the headers are sent or the request is aborted, and during any write or `withLock` call. The
   * handler of an aborted request keeps running, and can still save under the lock until that expires.
   */
  #startRenewals(acquisition: Acquisition): void {
    const { renewals, renewsUntil } = acquisition
    renewals.every(RENEW_MS, () => {
      const isStillNeeded = this.#withLockCalls.isBusy || (!isAborted(this.#request) && !this.#hasSentHeaders())
      const isInTime = this.#settings.clock.monotonic() < renewsUntil
      const mustRenew = this.#writes.isBusy || (isStillNeeded && isInTime)
      if (!mustRenew) renewals.cancel()
      // A failure is ignored here. The next renewal, or the write, finds out whether the lock was lost.
      else if (!renewals.isBusy) renewals.track(this.#confirm(acquisition)).catch(() => {})
    })
  }

  /**
   * Renews the ticket with the shard's owner, and records it if the lock was lost. Sending `REASSERTED` as the `place`
   * only tells the owner that we understand that reply.
   */
  async #confirm(acquisition: Acquisition): Promise<void> {
    const { clock } = this.#settings
    const sentAt = clock.monotonic()
    const reply = await this.#callOwner({ step: 'keep', ticket: acquisition.ticket, place: REASSERTED })
    if (acquisition !== this.#acquisition) return
    if (reply === DESTROYED) this.#isDestroyed = true
    else if (reply !== GRANTED && reply !== REASSERTED) return this.#dropAcquisition(acquisition)
    // The shard has moved, and its new owner has accepted this ticket unchecked. The previous owner may have let it
    // expire, and passed the lock on.
    if (reply === REASSERTED && clock.monotonic() - acquisition.confirmedAt >= LOCK_TICKET_TTL_MS)
      this.#wasInterrupted = true
    acquisition.confirmedAt = Math.max(acquisition.confirmedAt, sentAt)
  }

  /** Records that the lock is gone, so that other requests may get it from now on. */
  #dropAcquisition({ renewals }: Acquisition): void {
    void renewals.close()
    this.#acquisition = undefined
    this.#wasInterrupted = true
  }

  /**
   * Makes a write under the lock, and reacquires the lock if it was lost. Call it for one write at a time.
   * @param hasConflict returns true if another request has changed a field of this write since it was read
   * @throws LOCK_LOST, LOCK_TIMEOUT
   */
  write(hasConflict: () => MaybePromise<boolean>, write: () => MaybePromise<void>): MaybePromise<void> {
    return this.#mergesWrites ? write() : this.#writes.track(this.#write(hasConflict, write))
  }

  async #write(hasConflict: () => MaybePromise<boolean>, write: () => MaybePromise<void>): Promise<void> {
    const wasLost = !(await this.isOwned())
    if (wasLost) await this.acquire()
    try {
      this.#wasWriteRejected = this.#wasInterrupted && (await hasConflict())
      if (this.#wasWriteRejected) throw lockLostError()
      await write()
    } finally {
      if (wasLost) await this.#release()
    }
  }

  /** Rejects changes that were made without this lock, after it was lost, unless they may merge. @throws LOCK_LOST */
  rejectConflict(): void {
    this.#wasWriteRejected = !this.#mergesWrites
    if (this.#wasWriteRejected) throw lockLostError()
  }

  /** True if the request's unsaved changes have been rejected with LOCK_LOST. */
  get wasWriteRejected(): boolean {
    return this.#wasWriteRejected
  }

  /** Records that the request has given up its rejected changes. */
  forgetRejection(): void {
    this.#wasWriteRejected = false
  }

  /** Returns true if this request still holds the lock. It confirms that if necessary, and resumes the renewals. */
  async isOwned(): Promise<boolean> {
    const acquisition = this.#acquisition
    if (acquisition && !acquisition.renewals.timer) this.#startRenewals(acquisition)
    if (acquisition && this.#settings.clock.monotonic() - acquisition.confirmedAt >= CONFIRMATION_VALID_MS)
      await this.#confirm(acquisition)
    return this.#acquisition !== undefined
  }

  /** Runs a `withLock` call, during which no abort, save or response releases the lock. */
  during<T>(section: () => Promise<T>): Promise<T> {
    this.#withLockCalls.enter()
    return section().finally(() => this.#withLockCalls.leave())
  }

  /** Releases the lock, after any running write or `withLock` call. Never rejects. */
  async leave(): Promise<void> {
    while (this.#writes.isBusy || this.#withLockCalls.isBusy) await (this.#writes.idle() ?? this.#withLockCalls.idle())
    await this.#release()
  }

  /** Releases the lock because the app called `save`. Later writes merge, like those of a request without a lock. */
  pass(): void {
    if (this.#withLockCalls.isBusy) return
    this.#mergesWrites ||= this.#acquisition !== undefined
    void this.leave()
  }

  /**
   * Lets the save at the end of a streamed response bypass the lock and merge, because the app could not retry it after
   * LOCK_LOST. It has no effect during `withLock`, or once a write of this request has been rejected.
   */
  allowLateMerge(): void {
    this.#mergesWrites ||= !this.#wasWriteRejected && !this.#withLockCalls.isBusy
  }

  /** Gives the lock up at once. The result resolves when the shard's owner knows that. */
  #release(): MaybePromise<void> {
    const acquisition = this.#acquisition
    if (acquisition) {
      this.#dropAcquisition(acquisition)
      this.#releasing = this.#returnTicket(acquisition.ticket)
    }
    return this.#releasing
  }
}

export const lockTimeoutError = (limit: number): SojournError =>
  new SojournError(
    'LOCK_TIMEOUT',
    `earlier requests of this session kept its lock for ${limit} ms. Exempt slow requests from the lock, and those that the app sends to itself, or raise the lock's timeout`,
    { limit },
  )

const lockLostError = (): SojournError =>
  new SojournError(
    'LOCK_LOST',
    'this request had lost its lock, and another request has changed a field that it writes. Nothing was saved. To try again on the current data, call withLock',
  )
