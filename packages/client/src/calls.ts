/** Numbers the open calls of a client, gives each its answer or a timeout, and repeats them on a new connection. */
import type { Clock, SojournError as Failure, Timer } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { type Answer, type ClientRequest, callOf, dataBytes, type FailedAnswer, needs, ROUTING } from '@sojourn/wire'
import { ByNumber } from './by-number.js'
import { errorOf, featureOf, indeterminate, isRead, lostOf, nameOf, tooLarge, unknownTo } from './call-errors.js'
import type { Channel } from './channel.js'
import type { Route } from './route.js'
import { type LinedCall, SessionLines } from './session-lines.js'

/** The read and the write of an update by a function. Later calls about the session come after both. */
export type UpdateStep = 'first' | 'last'

interface Call extends LinedCall<Call> {
  number: number
  /** Orders the calls as they were made: the first number, or that of the first step. */
  readonly position: number
  next: Call | undefined
  readonly finish: Finish<unknown>
  readonly step: UpdateStep | undefined
  /** Monotonic. Extended for a call that lasts, while its server is connected. */
  deadline: number
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
  /** The connection on which its answer is awaited. */
  channel: Channel | undefined
  /** The last connection that it was sent on, also after that has ended. */
  sentOn: Channel | undefined
  /** Another server may have done it, even if this one refuses it. */
  wasElsewhere: boolean
  /** Connections with this call that ended because one side refused a frame. */
  faults: number
}

export type SuccessAnswer = Exclude<Answer, FailedAnswer>

/** Makes the result of an answer, before the next message of the server is read. */
export type Finish<T> = (answer: SuccessAnswer, channel: Channel) => T

/** After so many refused frames, the call itself is probably the cause, and fails. */
const MAX_FAULTS = 3

/** Open calls for which the table is fast. */
const SLOTS = 1_024

export interface CallsOptions {
  readonly clock: Clock
  /** The time limit of a call, milliseconds. */
  readonly timeoutMs: number
  /** Makes the error for a call without a server. */
  readonly unavailable: (how: string) => Failure
  /** Returns the connection to use, or undefined while there is none. */
  readonly channelFor: (call: Call) => Channel | undefined
  /** Returns the route of a connection that may have ended. Undefined if it is no longer used. */
  readonly routeOf: (channel: Channel) => Route | undefined
  /** Returns an error if no call can be made on a connection now. */
  readonly refusal: (channel: Channel | undefined) => Failure | undefined
}

export class Calls {
  readonly #options: CallsOptions
  readonly #clock: Clock
  readonly #calls = new ByNumber<Call>(SLOTS)
  readonly #lines = new SessionLines<Call>()
  #number = 0
  /** The highest number that was sent. A server treats a lower one as repeated. */
  #sent = 0
  /** The place of the call whose answer is being handled. */
  #answeredPlace: number | undefined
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

  /** Calls that were repeated. */
  get repeated(): number {
    return this.#repeated
  }

  /** All calls with a lower number are finished. */
  get settled(): number {
    return this.#calls.oldest
  }

  /** True if a call about this session would wait for an earlier one. */
  isBlocked(id: string): boolean {
    return this.#lines.isBlocked(id)
  }

  /** Sends the request once there is a server and no earlier call about the session is in the way. */
  begin<T>(request: ClientRequest, deadline: number, finish: Finish<T>, step?: UpdateStep): Promise<T> {
    return new Promise((resolve, reject) => {
      const number = ++this.#number
      ;(request as { number: number }).number = number
      const call: Call = {
        number,
        position: (step === 'last' ? this.#answeredPlace : undefined) ?? number,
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
      if (deadline < this.#firesAt) this.#arm(deadline)
      // An open call keeps the process alive.
      else if (this.#calls.size === 1) this.#timer?.hold()
      this.#start(call)
    })
  }

  #start(call: Call): void {
    const channel = this.#options.channelFor(call)
    // Stays out of the lines until `resume`, which would put earlier calls without a connection behind it.
    if (channel === undefined) return
    if (call.step !== 'last' && this.#lines.wait(call)) return
    if (call.step === 'first') this.#lines.block(call)
    this.#ask(call, channel)
  }

  /** Starts the calls that waited for this one. */
  #free(call: Call): void {
    for (const next of this.#lines.leave(call)) if (this.#calls.get(next.number) === next) this.#start(next)
  }

  /** @param isKnown the server may have received the request under this number */
  #ask(call: Call, channel: Channel, isKnown = false): void {
    if (!isKnown && call.number <= this.#sent) this.#renumber(call)
    const bytes = dataBytes(call.request)
    if (bytes > channel.maxDataBytes) {
      this.#fail(call, tooLarge(call, bytes, channel.maxDataBytes))
      return
    }
    const { capability } = featureOf(call.request)
    if (!channel.can(capability) && needs(call.request, capability)) {
      this.#fail(call, unknownTo(call, channel.welcome))
      return
    }
    if (isRepeatedWrite(call.request) && !channel.can(ROUTING)) {
      this.#fail(call, lostOf(call, 'and the next owner of the shard runs a version without ids of writes'))
      return
    }
    call.channel = channel
    call.sentOn = channel
    channel.waiting++
    channel.send(call.request)
    this.#sent = Math.max(this.#sent, call.number)
    // The server handles later calls in order.
    if (call.step !== 'first') this.#free(call)
  }

  answered(channel: Channel, answer: Answer): void {
    const call = this.#calls.get(answer.number)
    // The call has failed meanwhile, or was repeated elsewhere.
    if (call?.channel !== channel) return
    this.#remove(call)
    this.#answeredPlace = call.position
    try {
      if (answer.type === 'failed') call.reject(errorOf(answer, call.wasElsewhere && !isRead(call.request)))
      else call.resolve(call.finish(answer, channel))
    } catch (error) {
      call.reject(error)
    }
    this.#answeredPlace = undefined
    this.#free(call)
  }

  /** Connections have opened or ended, or sessions have moved. Sends the calls that wait for that, in their order. */
  resume(): void {
    const { channelFor } = this.#options
    const calls = this.#calls.all().sort((a, b) => a.position - b.position)
    // The router of a region repeats all calls in their order. One that was repeated here would overtake the others.
    if (calls.some((call) => this.#hasLostItsProcess(call))) {
      this.#failAll(this.#options.unavailable(' that knows its earlier calls'), 'and its process has ended')
      return
    }
    // A write that another server has not answered yet may not have arrived at the one that is asked next.
    for (const call of calls)
      if (call.channel && call.channel !== channelFor(call) && !isRead(call.request) && !callOf(call.request).lasts)
        this.#lines.block(call)
    const unasked = calls.filter((call) => !call.channel && !this.#lines.isWaiting(call))
    // Calls that the server may know keep their numbers, and go first, because it treats lower numbers as repeated.
    for (const call of unasked) {
      const channel = this.#knownTo(call)
      if (channel) this.#repeat(call, channel, true)
    }
    for (const call of unasked) {
      if (call.sentOn === undefined) this.#start(call)
      else if (!this.#knownTo(call)) this.#repeatElsewhere(call, call.sentOn)
    }
  }

  /** True if the call went to a process of the region, whose address another one has now. */
  #hasLostItsProcess(call: Call): boolean {
    if (call.channel || !call.sentOn || this.#knownTo(call)) return false
    return this.#options.channelFor(call)?.can(ROUTING) === true
  }

  /** The connection to a server that may know the call. */
  #knownTo({ sentOn }: Call): Channel | undefined {
    const current = sentOn && this.#options.routeOf(sentOn)?.current
    return current?.remembers(sentOn!) ? current : undefined
  }

  #repeatElsewhere(call: Call, lost: Channel): void {
    const channel = this.#options.channelFor(call)
    if (channel === undefined) return
    // Its server is tried once more, and has the answer. Later calls about the session must not overtake it.
    if (this.#options.routeOf(lost)?.isSeeking) this.#lines.block(call)
    else if (isRepeatedAnywhere(call)) {
      call.wasElsewhere = true
      this.#repeat(call, channel, false)
    } else this.#fail(call, lostOf(call, 'and its server is unreachable or no longer has the answer'))
  }

  #repeat(call: Call, channel: Channel, isKnown: boolean): void {
    this.#repeated++
    this.#ask(call, channel, isKnown)
  }

  #renumber(call: Call): void {
    this.#calls.delete(call)
    call.number = ++this.#number
    ;(call.request as { number: number }).number = call.number
    this.#calls.add(call)
  }

  /** A connection ended. Its calls wait for the next one. */
  lost(channel: Channel, why: string): void {
    // One side refused a frame, and would refuse it again.
    const isFault = why.startsWith('FRAME_')
    for (const call of this.#calls.all()) {
      if (call.channel !== channel) continue
      call.channel = undefined
      if (callOf(call.request).lasts) call.deadline = this.#clock.monotonic() + this.#options.timeoutMs
      if (isFault) call.faults++
      if (callOf(call.request).repeat === 'never' || call.faults === MAX_FAULTS) this.#fail(call, lostOf(call, why))
    }
  }

  /**
   * No server can be reached: fails the calls that were never sent.
   * @param reads true to fail reads that wait to be repeated, too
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

  /** @param error for calls that have changed nothing @param why for the others */
  #failAll(error: Failure, why: string): void {
    this.#lines.clear()
    for (const call of this.#calls.all())
      this.#fail(call, call.sentOn === undefined || isRead(call.request) ? error : lostOf(call, why))
  }

  #fail(call: Call, error: Failure): void {
    if (this.#calls.get(call.number) !== call) return
    this.#remove(call)
    call.reject(error)
    this.#free(call)
  }

  #remove(call: Call): void {
    this.#calls.delete(call)
    if (call.channel) call.channel.waiting--
    if (this.#calls.size === 0) this.#timer?.release()
  }

  #arm(at: number): void {
    this.#timer?.cancel()
    this.#firesAt = at
    this.#timer = this.#clock.after(Math.max(0, at - this.#clock.monotonic()), () => this.#expire())
    this.#timer.hold()
  }

  /** One timer serves all calls, because nearly all are answered long before it fires. */
  #expire(): void {
    const now = this.#clock.monotonic()
    let next = Number.POSITIVE_INFINITY
    for (const call of this.#calls.all()) {
      // The server is alive, or the connection would have ended.
      if (call.deadline <= now && call.channel && callOf(call.request).lasts)
        call.deadline = now + this.#options.timeoutMs
      if (call.deadline <= now) this.#fail(call, this.#lateOf(call))
      else next = Math.min(next, call.deadline)
    }
    this.#firesAt = Number.POSITIVE_INFINITY
    if (next < Number.POSITIVE_INFINITY) this.#arm(next)
  }

  #lateOf(call: Call): Failure {
    const type = nameOf(call.request)
    if (this.#lines.isWaiting(call))
      return new SojournError('TIMEOUT', `${type}: an earlier call about the session was not over in time`)
    if (call.sentOn === undefined || (call.channel === undefined && isRead(call.request)))
      return this.#options.unavailable(` in time for ${type}`)
    if (call.channel === undefined) return lostOf(call, 'and the client reached no server in time')
    return new SojournError('TIMEOUT', `${type}: the server did not answer in time`, indeterminate(call))
  }
}

const isRepeatedWrite = (request: ClientRequest): boolean =>
  'choices' in request && 'writeId' in request.choices && request.choices.writeId?.isRepeated === true

const isRepeatedAnywhere = ({ request }: Call): boolean => {
  const { repeat } = callOf(request)
  return repeat === 'freely' || repeat === 'anywhere'
}
