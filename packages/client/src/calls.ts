/**
 * Tracks the pending calls of a WebSocket client: numbers them, matches answers to them, and times them out.
 *
 * After a lost connection, a call is resent with its old number if the same server is back, because that server
 * remembers its answers. Otherwise it is retried elsewhere only if that is safe, and fails if not. Calls for one
 * session keep their order throughout (call-queues.ts).
 */
import type { Clock, SojournError as Failure, Timer } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import {
  type Answer,
  type ClientRequest,
  callOf,
  dataBytes,
  type FailedAnswer,
  needsCapability,
  ROUTING,
} from '@sojourn/wire'
import { ByNumber } from './by-number.js'
import {
  callNameOf,
  connectionLostError,
  errorOf,
  featureOf,
  isRead,
  tooLargeError,
  uncertaintyOf,
  unsupportedCallError,
} from './call-errors.js'
import { CallQueues, type QueuedCall } from './call-queues.js'
import type { Channel } from './channel.js'
import type { Route } from './route.js'

/** The two steps of an update with a function: its read, then its write. Later calls for the session wait for both. */
export type UpdateStep = 'first' | 'last'

interface PendingCall extends QueuedCall<PendingCall> {
  number: number
  /** The order in which the calls were made: the call's original number, or that of its first step. */
  readonly position: number
  /** Used by `ByNumber` to chain the calls of one slot. */
  next: PendingCall | undefined
  readonly finish: Finish<unknown>
  readonly step: UpdateStep | undefined
  /** On the monotonic clock. For a long-running call, it is extended while the server is connected. */
  deadline: number
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
  /** The connection on which its answer is awaited. */
  channel: Channel | undefined
  /** The last connection that it was sent on, even if that has closed. */
  lastChannel: Channel | undefined
  /** True if another server may have applied it, even if the current one refuses it. */
  wasSentElsewhere: boolean
  /** How many connections that carried this call were closed because of an invalid frame. */
  frameFaults: number
}

export type SuccessAnswer = Exclude<Answer, FailedAnswer>

/** Converts an answer to the call's result. It runs before the server's next message is read. */
export type Finish<T> = (answer: SuccessAnswer, channel: Channel) => T

/** After this many invalid frames, the call itself is probably the cause, and fails. */
const MAX_FRAME_FAULTS = 3

/** The number of pending calls up to which the table is fast. */
const SLOTS = 1_024

export interface CallsOptions {
  readonly clock: Clock
  /** The time limit of a call, milliseconds. */
  readonly timeoutMs: number
  /** Builds the error for a call that has no server. `detail` says how long the call has waited. */
  readonly unavailableError: (detail: string) => Failure
  /** Returns the connection to use, or undefined while there is none. */
  readonly channelFor: (call: PendingCall) => Channel | undefined
  /** Returns the route of a connection that may have ended. Undefined if it is no longer used. */
  readonly routeOf: (channel: Channel) => Route | undefined
  /** Returns an error if a new call cannot be accepted for this connection now. */
  readonly admissionError: (channel: Channel | undefined) => Failure | undefined
}

export class Calls {
  readonly #options: CallsOptions
  readonly #clock: Clock
  readonly #calls = new ByNumber<PendingCall>(SLOTS)
  readonly #queues = new CallQueues<PendingCall>()
  #lastNumber = 0
  /** The highest number that was sent. A server treats a lower one as a retry. */
  #highestSent = 0
  /** The position of the call whose answer is being handled. */
  #answeredPosition: number | undefined
  #timer: Timer | undefined
  #firesAt = Number.POSITIVE_INFINITY
  #retryCount = 0

  constructor(options: CallsOptions) {
    this.#options = options
    this.#clock = options.clock
  }

  get size(): number {
    return this.#calls.size
  }

  /** The number of calls that were retried. */
  get retryCount(): number {
    return this.#retryCount
  }

  /** All calls with a lower number are finished. */
  get oldestPendingNumber(): number {
    return this.#calls.lowestNumber
  }

  /** True if a call for this session would have to wait for an earlier one. */
  isBlocked(id: string): boolean {
    return this.#queues.isBlocked(id)
  }

  /** Starts a call. It is sent once there is a server, and no earlier call for the session blocks it. */
  begin<T>(request: ClientRequest, deadline: number, finish: Finish<T>, step?: UpdateStep): Promise<T> {
    return new Promise((resolve, reject) => {
      const number = ++this.#lastNumber
      ;(request as { number: number }).number = number
      const call: PendingCall = {
        number,
        position: (step === 'last' ? this.#answeredPosition : undefined) ?? number,
        next: undefined,
        request,
        session: undefined,
        queue: undefined,
        finish,
        step,
        deadline,
        resolve: resolve as (value: unknown) => void,
        reject,
        channel: undefined,
        lastChannel: undefined,
        wasSentElsewhere: false,
        frameFaults: 0,
      }
      const refusal = this.#options.admissionError(this.#options.channelFor(call))
      if (refusal) {
        reject(refusal)
        return
      }
      this.#calls.add(call)
      if (deadline < this.#firesAt) this.#armTimer(deadline)
      // A pending call keeps the process alive.
      else if (this.#calls.size === 1) this.#timer?.hold()
      this.#start(call)
    })
  }

  #start(call: PendingCall): void {
    const channel = this.#options.channelFor(call)
    // Do not queue the call until `sendWaiting` runs. Otherwise, earlier calls that also lack a connection would end up
    // behind it.
    if (channel === undefined) return
    if (call.step !== 'last' && this.#queues.enqueueIfBlocked(call)) return
    if (call.step === 'first') this.#queues.block(call)
    this.#send(call, channel)
  }

  /** Starts the calls that waited for this one. */
  #startWaiters(call: PendingCall): void {
    for (const next of this.#queues.leave(call)) if (this.#calls.get(next.number) === next) this.#start(next)
  }

  /** @param keepsNumber the server may have received the request under this number */
  #send(call: PendingCall, channel: Channel, keepsNumber = false): void {
    if (!keepsNumber && call.number <= this.#highestSent) this.#renumber(call)
    const bytes = dataBytes(call.request)
    if (bytes > channel.maxDataBytes) {
      this.#fail(call, tooLargeError(call, bytes, channel.maxDataBytes))
      return
    }
    const { capability } = featureOf(call.request)
    if (!channel.can(capability) && needsCapability(call.request, capability)) {
      this.#fail(call, unsupportedCallError(call, channel.welcome))
      return
    }
    if (isRetriedWrite(call.request) && !channel.can(ROUTING)) {
      this.#fail(
        call,
        connectionLostError(call, 'and the next owner of the shard runs a version without ids of writes'),
      )
      return
    }
    call.channel = channel
    call.lastChannel = channel
    channel.pendingCalls++
    channel.send(call.request)
    this.#highestSent = Math.max(this.#highestSent, call.number)
    // The server handles requests in order, so later calls need not wait for the answer.
    if (call.step !== 'first') this.#startWaiters(call)
  }

  handleAnswer(channel: Channel, answer: Answer): void {
    const call = this.#calls.get(answer.number)
    // The call has failed in the meantime, or was retried elsewhere.
    if (call?.channel !== channel) return
    this.#remove(call)
    this.#answeredPosition = call.position
    try {
      if (answer.type === 'failed') call.reject(errorOf(answer, call.wasSentElsewhere && !isRead(call.request)))
      else call.resolve(call.finish(answer, channel))
    } catch (error) {
      call.reject(error)
    }
    this.#answeredPosition = undefined
    this.#startWaiters(call)
  }

  /** Sends the waiting calls in their order. Call it when a connection has opened or closed, or shards have moved. */
  sendWaiting(): void {
    const { channelFor } = this.#options
    const calls = this.#calls.all().sort((a, b) => a.position - b.position)
    // The region's router retries all calls in order. A call that was retried here would overtake the others.
    if (calls.some((call) => this.#wasProcessReplaced(call))) {
      this.#failAll(this.#options.unavailableError(' that knows its earlier calls'), 'and its process has ended')
      return
    }
    // An unanswered write on another server must finish first, or later calls on the new server could overtake it.
    for (const call of calls)
      if (
        call.channel &&
        call.channel !== channelFor(call) &&
        !isRead(call.request) &&
        !callOf(call.request).ignoresTimeout
      )
        this.#queues.block(call)
    const unsent = calls.filter((call) => !call.channel && !this.#queues.isWaiting(call))
    // Calls that the server may know keep their numbers. They go first, because it treats lower numbers as retries.
    for (const call of unsent) {
      const channel = this.#resumedChannelOf(call)
      if (channel) this.#retry(call, channel, true)
    }
    for (const call of unsent) {
      if (call.lastChannel === undefined) this.#start(call)
      else if (!this.#resumedChannelOf(call)) this.#retryElsewhere(call, call.lastChannel)
    }
  }

  /** True if the call was sent to a process of the region, and a different process now has that address. */
  #wasProcessReplaced(call: PendingCall): boolean {
    if (call.channel || !call.lastChannel || this.#resumedChannelOf(call)) return false
    return this.#options.channelFor(call)?.can(ROUTING) === true
  }

  /**
   * Returns the current connection to the server that may have received the call, if it still remembers this client.
   */
  #resumedChannelOf({ lastChannel }: PendingCall): Channel | undefined {
    const current = lastChannel && this.#options.routeOf(lastChannel)?.current
    return current?.canResume(lastChannel!) ? current : undefined
  }

  #retryElsewhere(call: PendingCall, lostChannel: Channel): void {
    const channel = this.#options.channelFor(call)
    if (channel === undefined) return
    // Its server is being redialed, and may have the answer. Later calls for the session must not overtake it.
    if (this.#options.routeOf(lostChannel)?.isRedialing) this.#queues.block(call)
    else if (mayRetryElsewhere(call)) {
      call.wasSentElsewhere = true
      this.#retry(call, channel, false)
    } else this.#fail(call, connectionLostError(call, 'and its server is unreachable or no longer has the answer'))
  }

  #retry(call: PendingCall, channel: Channel, keepsNumber: boolean): void {
    this.#retryCount++
    this.#send(call, channel, keepsNumber)
  }

  #renumber(call: PendingCall): void {
    this.#calls.delete(call)
    call.number = ++this.#lastNumber
    ;(call.request as { number: number }).number = call.number
    this.#calls.add(call)
  }

  /** Handles a closed connection. Its calls wait for the next one, unless they cannot be retried. */
  onChannelLost(channel: Channel, why: string): void {
    // One side refused a frame, and would refuse it again.
    const isFault = why.startsWith('FRAME_')
    for (const call of this.#calls.all()) {
      if (call.channel !== channel) continue
      call.channel = undefined
      if (callOf(call.request).ignoresTimeout) call.deadline = this.#clock.monotonic() + this.#options.timeoutMs
      if (isFault) call.frameFaults++
      if (callOf(call.request).repeat === 'never' || call.frameFaults === MAX_FRAME_FAULTS)
        this.#fail(call, connectionLostError(call, why))
    }
  }

  /**
   * Fails the calls that were never sent, because no server can be reached.
   * @param includesReads true to also fail reads that are waiting for a retry
   */
  failUnsent(error: Failure, includesReads: boolean): void {
    for (const call of this.#calls.all()) {
      if (call.lastChannel === undefined || (includesReads && call.channel === undefined && isRead(call.request)))
        this.#fail(call, error)
    }
  }

  close(error: Failure): void {
    this.#failAll(error, 'the client was closed')
    this.#timer?.cancel()
  }

  /** @param error for reads and unsent calls @param why for writes that may have been applied */
  #failAll(error: Failure, why: string): void {
    this.#queues.clear()
    for (const call of this.#calls.all())
      this.#fail(call, call.lastChannel === undefined || isRead(call.request) ? error : connectionLostError(call, why))
  }

  #fail(call: PendingCall, error: Failure): void {
    if (this.#calls.get(call.number) !== call) return
    this.#remove(call)
    call.reject(error)
    this.#startWaiters(call)
  }

  #remove(call: PendingCall): void {
    this.#calls.delete(call)
    if (call.channel) call.channel.pendingCalls--
    if (this.#calls.size === 0) this.#timer?.release()
  }

  #armTimer(at: number): void {
    this.#timer?.cancel()
    this.#firesAt = at
    this.#timer = this.#clock.after(Math.max(0, at - this.#clock.monotonic()), () => this.#expire())
    this.#timer.hold()
  }

  /** Fails the calls that are past their deadline. All calls share one timer, because few ever time out. */
  #expire(): void {
    const now = this.#clock.monotonic()
    let next = Number.POSITIVE_INFINITY
    for (const call of this.#calls.all()) {
      // The server is alive, or the connection would have ended.
      if (call.deadline <= now && call.channel && callOf(call.request).ignoresTimeout)
        call.deadline = now + this.#options.timeoutMs
      if (call.deadline <= now) this.#fail(call, this.#timeoutErrorOf(call))
      else next = Math.min(next, call.deadline)
    }
    this.#firesAt = Number.POSITIVE_INFINITY
    if (next < Number.POSITIVE_INFINITY) this.#armTimer(next)
  }

  #timeoutErrorOf(call: PendingCall): Failure {
    const type = callNameOf(call.request)
    if (this.#queues.isWaiting(call))
      return new SojournError('TIMEOUT', `${type}: an earlier call about the session was not over in time`)
    if (call.lastChannel === undefined || (call.channel === undefined && isRead(call.request)))
      return this.#options.unavailableError(` in time for ${type}`)
    if (call.channel === undefined) return connectionLostError(call, 'and the client reached no server in time')
    return new SojournError('TIMEOUT', `${type}: the server did not answer in time`, uncertaintyOf(call))
  }
}

const isRetriedWrite = (request: ClientRequest): boolean =>
  'choices' in request && 'writeId' in request.choices && request.choices.writeId?.isRepeated === true

const mayRetryElsewhere = ({ request }: PendingCall): boolean => {
  const { repeat } = callOf(request)
  return repeat === 'freely' || repeat === 'anywhere'
}
