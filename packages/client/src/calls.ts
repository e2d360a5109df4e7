/**
 * Tracks the pending calls of a WebSocket client: numbers them, matches answers to them, and times them out.
 *
 * After a lost connection, a call is resent with its old number if the same server is back, because that server
 * remembers its answers. Otherwise it is retried elsewhere only if that is safe, and fails if not. Calls for one
 * session keep their order throughout (session-lines.ts).
 */
import type { Clock, SojournError as Failure, Timer } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { type Answer, type ClientRequest, callOf, dataBytes, type FailedAnswer, needs, ROUTING } from '@sojourn/wire'
import { ByNumber } from './by-number.js'
import {
  connectionLostError,
  errorOf,
  featureOf,
  indeterminate,
  isRead,
  nameOf,
  tooLarge,
  unsupportedCallError,
} from './call-errors.js'
import type { Channel } from './channel.js'
import type { Route } from './route.js'
import { type LinedCall, SessionLines } from './session-lines.js'

/** The two steps of an update with a function: its read, then its write. Later calls for the session wait for both. */
export type UpdateStep = 'first' | 'last'

interface PendingCall extends LinedCall<PendingCall> {
  number: number
  /** The order in which the calls were made: the call's original number, or that of its first step. */
  readonly position: number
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
  sentOn: Channel | undefined
  /** True if another server may have applied it, even if the current one refuses it. */
  wasElsewhere: boolean
  /** How many connections that carried this call were closed because of an invalid frame. */
  faults: number
}

export type SuccessAnswer = Exclude<Answer, FailedAnswer>

/** Converts an answer to the call's result. It runs before the server's next message is read. */
export type Finish<T> = (answer: SuccessAnswer, channel: Channel) => T

/** After so many refused frames, the call itself is probably the cause, and fails. */
const MAX_FAULTS = 3

/** The number of pending calls up to which the table is fast. */
const SLOTS = 1_024

export interface CallsOptions {
  readonly clock: Clock
  /** The time limit of a call, milliseconds. */
  readonly timeoutMs: number
  /** Builds the error for a call that has no server. */
  readonly unavailable: (how: string) => Failure
  /** Returns the connection to use, or undefined while there is none. */
  readonly channelFor: (call: PendingCall) => Channel | undefined
  /** Returns the route of a connection that may have ended. Undefined if it is no longer used. */
  readonly routeOf: (channel: Channel) => Route | undefined
  /** Returns an error if a new call cannot be accepted for this connection now. */
  readonly refusal: (channel: Channel | undefined) => Failure | undefined
}

export class Calls {
  readonly #options: CallsOptions
  readonly #clock: Clock
  readonly #calls = new ByNumber<PendingCall>(SLOTS)
  readonly #lines = new SessionLines<PendingCall>()
  #number = 0
  /** The highest number that was sent. A server treats a lower one as a retry. */
  #highestSent = 0
  /** The position of the call whose answer is being handled. */
  #answeredPosition: number | undefined
  #timer: Timer | undefined
  #firesAt = Number.POSITIVE_INFINITY
  #repeated = 0

  constructor(options: CallsOptions) {
    this.#options = options
    this.#clock = options.clock
  }

  get size(): number {
    return this.#calls.size
  }

  /** The number of calls that were retried. */
  get repeated(): number {
    return this.#repeated
  }

  /** All calls with a lower number are finished. */
  get settled(): number {
    return this.#calls.oldest
  }

  /** True if a call for this session would have to wait for an earlier one. */
  isBlocked(id: string): boolean {
    return this.#lines.isBlocked(id)
  }

  /** Starts a call. It is sent once there is a server, and no earlier call for the session blocks it. */
  begin<T>(request: ClientRequest, deadline: number, finish: Finish<T>, step?: UpdateStep): Promise<T> {
    return new Promise((resolve, reject) => {
      const number = ++this.#number
      ;(request as { number: number }).number = number
      const call: PendingCall = {
        number,
        position: (step === 'last' ? this.#answeredPosition : undefined) ?? number,
        next: undefined,
        request,
        session: undefined,
        line: undefined,
        finish,
        step,
        deadline,
        resolve: resolve as (value: unknown) => void,
        reject,
        channel: undefined,
        sentOn: undefined,
        wasElsewhere: false,
        faults: 0,
      }
      const refusal = this.#options.refusal(this.#options.channelFor(call))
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
    // Do not queue it until `resume`. Otherwise, earlier calls that also lack a connection would end up behind it.
    if (channel === undefined) return
    if (call.step !== 'last' && this.#lines.wait(call)) return
    if (call.step === 'first') this.#lines.block(call)
    this.#send(call, channel)
  }

  /** Starts the calls that waited for this one. */
  #startWaiters(call: PendingCall): void {
    for (const next of this.#lines.leave(call)) if (this.#calls.get(next.number) === next) this.#start(next)
  }

  /** @param isKnown the server may have received the request under this number */
  #send(call: PendingCall, channel: Channel, isKnown = false): void {
    if (!isKnown && call.number <= this.#highestSent) this.#renumber(call)
    const bytes = dataBytes(call.request)
    if (bytes > channel.maxDataBytes) {
      this.#fail(call, tooLarge(call, bytes, channel.maxDataBytes))
      return
    }
    const { capability } = featureOf(call.request)
    if (!channel.can(capability) && needs(call.request, capability)) {
      this.#fail(call, unsupportedCallError(call, channel.welcome))
      return
    }
    if (isRepeatedWrite(call.request) && !channel.can(ROUTING)) {
      this.#fail(
        call,
        connectionLostError(call, 'and the next owner of the shard runs a version without ids of writes'),
      )
      return
    }
    call.channel = channel
    call.sentOn = channel
    channel.waiting++
    channel.send(call.request)
    this.#highestSent = Math.max(this.#highestSent, call.number)
    // The server handles requests in order, so later calls need not wait for the answer.
    if (call.step !== 'first') this.#startWaiters(call)
  }

  answered(channel: Channel, answer: Answer): void {
    const call = this.#calls.get(answer.number)
    // The call has failed in the meantime, or was retried elsewhere.
    if (call?.channel !== channel) return
    this.#remove(call)
    this.#answeredPosition = call.position
    try {
      if (answer.type === 'failed') call.reject(errorOf(answer, call.wasElsewhere && !isRead(call.request)))
      else call.resolve(call.finish(answer, channel))
    } catch (error) {
      call.reject(error)
    }
    this.#answeredPosition = undefined
    this.#startWaiters(call)
  }

  /** Sends the waiting calls in their order. Call it when a connection has opened or closed, or shards have moved. */
  resume(): void {
    const { channelFor } = this.#options
    const calls = this.#calls.all().sort((a, b) => a.position - b.position)
    // The region's router retries all calls in order. A call that was retried here would overtake the others.
    if (calls.some((call) => this.#hasLostItsProcess(call))) {
      this.#failAll(this.#options.unavailable(' that knows its earlier calls'), 'and its process has ended')
      return
    }
    // An unanswered write on another server must finish first, or later calls on the new server could overtake it.
    for (const call of calls)
      if (call.channel && call.channel !== channelFor(call) && !isRead(call.request) && !callOf(call.request).lasts)
        this.#lines.block(call)
    const unsent = calls.filter((call) => !call.channel && !this.#lines.isWaiting(call))
    // Calls that the server may know keep their numbers. They go first, because it treats lower numbers as retries.
    for (const call of unsent) {
      const channel = this.#channelThatKnows(call)
      if (channel) this.#repeat(call, channel, true)
    }
    for (const call of unsent) {
      if (call.sentOn === undefined) this.#start(call)
      else if (!this.#channelThatKnows(call)) this.#repeatElsewhere(call, call.sentOn)
    }
  }

  /** True if the call was sent to a process of the region, and a different process now has that address. */
  #hasLostItsProcess(call: PendingCall): boolean {
    if (call.channel || !call.sentOn || this.#channelThatKnows(call)) return false
    return this.#options.channelFor(call)?.can(ROUTING) === true
  }

  /**
   * Returns the current connection to the server that may have received the call, if it still remembers this client.
   */
  #channelThatKnows({ sentOn }: PendingCall): Channel | undefined {
    const current = sentOn && this.#options.routeOf(sentOn)?.current
    return current?.remembers(sentOn!) ? current : undefined
  }

  #repeatElsewhere(call: PendingCall, lost: Channel): void {
    const channel = this.#options.channelFor(call)
    if (channel === undefined) return
    // Its server is being redialed, and may have the answer. Later calls for the session must not overtake it.
    if (this.#options.routeOf(lost)?.isSeeking) this.#lines.block(call)
    else if (isRepeatedAnywhere(call)) {
      call.wasElsewhere = true
      this.#repeat(call, channel, false)
    } else this.#fail(call, connectionLostError(call, 'and its server is unreachable or no longer has the answer'))
  }

  #repeat(call: PendingCall, channel: Channel, isKnown: boolean): void {
    this.#repeated++
    this.#send(call, channel, isKnown)
  }

  #renumber(call: PendingCall): void {
    this.#calls.delete(call)
    call.number = ++this.#number
    ;(call.request as { number: number }).number = call.number
    this.#calls.add(call)
  }

  /** Handles a closed connection. Its calls wait for the next one, unless they cannot be retried. */
  lost(channel: Channel, why: string): void {
    // One side refused a frame, and would refuse it again.
    const isFault = why.startsWith('FRAME_')
    for (const call of this.#calls.all()) {
      if (call.channel !== channel) continue
      call.channel = undefined
      if (callOf(call.request).lasts) call.deadline = this.#clock.monotonic() + this.#options.timeoutMs
      if (isFault) call.faults++
      if (callOf(call.request).repeat === 'never' || call.faults === MAX_FAULTS)
        this.#fail(call, connectionLostError(call, why))
    }
  }

  /**
   * Fails the calls that were never sent, because no server can be reached.
   * @param reads true to also fail reads that are waiting for a retry
   */
  refuse(error: Failure, reads: boolean): void {
    for (const call of this.#calls.all()) {
      if (call.sentOn === undefined || (reads && call.channel === undefined && isRead(call.request)))
        this.#fail(call, error)
    }
  }

  close(error: Failure): void {
    this.#failAll(error, 'the client was closed')
    this.#timer?.cancel()
  }

  /** @param error for reads and unsent calls @param why for writes that may have been applied */
  #failAll(error: Failure, why: string): void {
    this.#lines.clear()
    for (const call of this.#calls.all())
      this.#fail(call, call.sentOn === undefined || isRead(call.request) ? error : connectionLostError(call, why))
  }

  #fail(call: PendingCall, error: Failure): void {
    if (this.#calls.get(call.number) !== call) return
    this.#remove(call)
    call.reject(error)
    this.#startWaiters(call)
  }

  #remove(call: PendingCall): void {
    this.#calls.delete(call)
    if (call.channel) call.channel.waiting--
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
      if (call.deadline <= now && call.channel && callOf(call.request).lasts)
        call.deadline = now + this.#options.timeoutMs
      if (call.deadline <= now) this.#fail(call, this.#timeoutErrorOf(call))
      else next = Math.min(next, call.deadline)
    }
    this.#firesAt = Number.POSITIVE_INFINITY
    if (next < Number.POSITIVE_INFINITY) this.#armTimer(next)
  }

  #timeoutErrorOf(call: PendingCall): Failure {
    const type = nameOf(call.request)
    if (this.#lines.isWaiting(call))
      return new SojournError('TIMEOUT', `${type}: an earlier call about the session was not over in time`)
    if (call.sentOn === undefined || (call.channel === undefined && isRead(call.request)))
      return this.#options.unavailable(` in time for ${type}`)
    if (call.channel === undefined) return connectionLostError(call, 'and the client reached no server in time')
    return new SojournError('TIMEOUT', `${type}: the server did not answer in time`, indeterminate(call))
  }
}

const isRepeatedWrite = (request: ClientRequest): boolean =>
  'choices' in request && 'writeId' in request.choices && request.choices.writeId?.isRepeated === true

const isRepeatedAnywhere = ({ request }: PendingCall): boolean => {
  const { repeat } = callOf(request)
  return repeat === 'freely' || repeat === 'anywhere'
}
