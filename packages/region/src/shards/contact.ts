/**
 * Our knowledge of one other process, and the handshakes that provide it. A handshake is repeated until calls work in
 * both directions and the process knows our taint. After that, a contact has no timer. Times are on the clock for
 * blame, so our own overload never counts against the other process.
 */
import { backoffMs, blameClockOf, type Clock, type Member, Task } from '@sojourn/core/internal'
import {
  answerIn,
  explainFailure,
  failureIn,
  type HandshakeAnswer,
  type HandshakeHints,
  type HandshakeRequest,
  type TaintNotice,
} from './handshake.js'
import type { Taint } from './ranking.js'
import { CUT_OFF_LEASES, type OtherProcess } from './separation.js'
import type { Stalls } from './stalls.js'

export interface ContactOptions {
  /** The id of this process. */
  readonly id: string
  readonly leaseMs: number
  /** True in a directory, whose processes share a machine, and so need not prove that they can call each other. */
  readonly isLocal: boolean
  readonly clock: Clock
  /** Returns true for a process with `runsShards: false`. */
  readonly isCaller: (id: string) => boolean
  /** The current state of this process. */
  readonly own: { readonly notice: TaintNotice; readonly stalls: Stalls }
  readonly sendHandshake: (member: Member, handshake: HandshakeRequest, signal: AbortSignal) => Promise<unknown>
  /** Called when there is news that may change the ranking. */
  readonly onChange: () => void
}

/** The bounds of the backoff between repeated handshakes. */
const MIN_PAUSE_MS = 10
const MAX_PAUSE_MS = 500
/** A handshake in each direction usually succeeds within this time. */
const HANDSHAKE_MS = 1_000
/** For how many lease periods a process counts as an owner after losing its last shard. */
export const OWNER_LEASES = 2

export class Contact implements OtherProcess {
  readonly member: Member
  readonly isYounger: boolean
  readonly isCaller: boolean
  /**
   * Set while our first handshake with it is under way. If it has `runsShards: false`, every handshake counts as first.
   */
  firstHandshake: Promise<void> | undefined
  /** Its latest answer. */
  answer: HandshakeAnswer | undefined
  /** The error of our latest handshake, if that has not reached it. */
  failure: string | undefined
  /** When our latest handshake began, in real time. */
  handshakeAt = Number.NEGATIVE_INFINITY
  hasShards = false
  /** True if its latest answer has shown that it hardly stalls, while this process keeps stalling. */
  isCalmer = false
  /** How far its wall clock was ahead of ours at its latest answer. */
  clockAheadMs: number | undefined
  readonly #options: ContactOptions
  readonly #task: Task
  readonly #listedAt: number
  #ownedAt = Number.NEGATIVE_INFINITY
  #notice: TaintNotice | undefined
  /** The revision of our taint that it has confirmed. */
  #knownRevision = 0
  /** The revision in our latest handshake. */
  #sentRevision = 0
  /** Set while a further handshake is due after the current one. */
  #hints: HandshakeHints | undefined
  #answeredAt = 0
  /** Since when our calls to it have failed. In a database, a new contact counts as failing until its first answer. */
  #failedSince: number | undefined
  /** Since when its calls to us have been failing, according to its latest answer. */
  #missesUsSince: number | undefined
  /** When it first sent us a handshake since our calls to it began to fail. That proves that it is still running. */
  #calledUsAt: number | undefined

  /** @param answer its last answer, if it has been in the roster before */
  constructor(member: Member, isYounger: boolean, answer: HandshakeAnswer | undefined, options: ContactOptions) {
    this.member = member
    this.isYounger = isYounger
    this.isCaller = options.isCaller(member.id)
    this.answer = answer
    this.#options = options
    this.#task = new Task(options.clock)
    this.#listedAt = this.#now
    if (!options.isLocal) this.#failedSince = this.#now
  }

  get id(): string {
    return this.member.id
  }

  get #now(): number {
    return blameClockOf(this.#options.clock).monotonic()
  }

  #leasesSince(time: number | undefined): number {
    return time === undefined ? 0 : (this.#now - time) / this.#options.leaseMs
  }

  get listedLeases(): number {
    return this.#leasesSince(this.#listedAt)
  }

  /** True while the first handshakes may still be under way. */
  get isNew(): boolean {
    return this.#now - this.#listedAt < HANDSHAKE_MS
  }

  /** Its taint by its own account. */
  get ownTaint(): Taint | undefined {
    return this.#notice ? this.#notice.taint : this.answer?.isRefusal ? 'new' : undefined
  }

  /** Its taint in our ranking. */
  get taint(): Taint | undefined {
    return this.#options.isLocal || (this.isReached && this.isMutual) ? this.ownTaint : 'unreachable'
  }

  /**
   * True if it has answered since our taint began (see `RankedProcess`). The answer that gave us the taint `stalling`
   * counts, too, because a stalling process would need a long time for another handshake.
   */
  get hasAnswered(): boolean {
    return this.isInformed || this.isCalmer
  }

  /** True if it has confirmed that it knows our taint. */
  get isInformed(): boolean {
    return this.isReached && this.#knownRevision === this.#options.own.notice.revision
  }

  /** True if it has answered as a version that announces changes of its taint, and free shards. */
  get sendsNews(): boolean {
    return this.answer?.notice !== undefined
  }

  get isOwner(): boolean {
    return this.hasShards || (this.#leasesSince(this.#ownedAt) < OWNER_LEASES && this.ownTaint !== 'unreachable')
  }

  get mayBeReady(): boolean {
    const isUnknown = this.firstHandshake !== undefined || this.handshakeAt === Number.NEGATIVE_INFINITY
    return isUnknown ? this.isNew : this.isReached && [undefined, 'standby'].includes(this.ownTaint)
  }

  /** True if nothing has failed since its last answer. */
  get isReached(): boolean {
    return this.#failedSince === undefined
  }

  get #isCutOff(): boolean {
    return this.#leasesSince(this.#failedSince) > CUT_OFF_LEASES
  }

  /**
   * True if we cannot call it although it is running. We know that it runs if it has called us, or if it has stayed in
   * the roster for longer than a dead process could.
   */
  get isOutOfReach(): boolean {
    return this.#isCutOff || (this.#calledUsAt !== undefined && this.#now - this.#calledUsAt > HANDSHAKE_MS)
  }

  get isCallable(): boolean {
    return this.answer?.isListed === true && !this.answer.isRefusal && !this.#isCutOff
  }

  get isMutual(): boolean {
    return this.isCallable && this.answer!.reaches
  }

  get reachesUs(): boolean {
    return this.isMutual || this.#calledUsAt !== undefined
  }

  get missesUsLeases(): number {
    return (this.#answeredAt - (this.#missesUsSince ?? this.#answeredAt)) / this.#options.leaseMs
  }

  get apartLeases(): number {
    return Math.max(this.#leasesSince(this.#failedSince), this.missesUsLeases)
  }

  /** The part of our answer that says whether our calls reach it. */
  get reach(): Pick<HandshakeAnswer, 'reaches' | 'failingMs' | 'failure'> {
    if (this.#options.isLocal || this.isCaller) return { reaches: true }
    const failingMs = this.#failedSince === undefined ? undefined : this.#now - this.#failedSince
    return {
      reaches: this.answer !== undefined && !this.#isCutOff,
      failingMs,
      failure: this.failure,
    }
  }

  /** Says in which direction calls fail, and what an operator can do. */
  get obstacle(): string {
    const other = `the process at ${this.member.address}, which ${this.isOwner ? 'runs' : 'will run'} shards`
    if (!this.isReached) {
      const advice =
        'If that process has crashed, its shards move within a lease. Otherwise, open the network between them, or set its processes.host or processes.advertise'
      return `cannot reach ${other}. ${explainFailure(this.failure, advice)}`
    }
    if (!this.answer!.isListed) return `${other}, does not list this one. It may use a clone of the database`
    const advice = 'If that lasts, open the network between them, or set processes.host or processes.advertise'
    return `${other}, cannot reach this one. ${explainFailure(this.answer!.failure, advice)}`
  }

  /** Call it for each roster that lists the process. */
  onListed(hasShards: boolean): void {
    this.hasShards = hasShards
    if (hasShards) this.#ownedAt = this.#now
  }

  /** Records a handshake from the process. */
  onHandshake({ notice, wantsCall }: HandshakeRequest): void {
    const before = this.#summary
    this.#recordNotice(notice)
    if (!this.isReached) this.#calledUsAt ??= this.#now
    if (wantsCall) this.check()
    if (before !== this.#summary) this.#options.onChange()
  }

  /** Records that a call has failed, and sends a handshake to find out if that lasts. */
  doubt(): void {
    if (!this.isReached) return
    this.#failedSince = this.#now
    this.sendHandshake()
  }

  /** Records that a connection to the process has opened. */
  confirm(): void {
    if (!this.answer) return
    this.failure = undefined
    this.#failedSince = undefined
    this.#calledUsAt = undefined
  }

  compareClocksAgain(): void {
    if (this.clockAheadMs === undefined) return
    this.clockAheadMs = undefined
    this.sendHandshake()
  }

  /** Sends a handshake if the process does not know our taint, unless one is under way or planned. */
  inform(): void {
    const isDue = this.isCaller ? this.#sentRevision !== this.#options.own.notice.revision : !this.isInformed
    if (isDue && !this.#task.isBusy && !this.#task.timer) this.sendHandshake()
  }

  /** Sends a handshake, unless that was done within a lease period. */
  check(hints?: HandshakeHints): void {
    const { clock, leaseMs } = this.#options
    if (!this.#task.isBusy && clock.monotonic() - this.handshakeAt >= leaseMs) this.sendHandshake(hints)
  }

  /** Sends a handshake now, or after the one that is under way. */
  sendHandshake(hints?: HandshakeHints): void {
    this.#hints = { ...this.#hints, ...hints }
    if (this.#task.isBusy || this.#task.isClosed) return
    const isFirst = this.isCaller || this.handshakeAt === Number.NEGATIVE_INFINITY
    const handshake = this.#send(1)
    if (isFirst) this.firstHandshake = handshake
  }

  async #send(attempt: number): Promise<void> {
    const { id, leaseMs, own, clock, isCaller, sendHandshake, onChange } = this.#options
    const { notice } = own
    const task = this.#task
    const handshake = { senderId: id, notice, ...this.#hints }
    this.#hints = undefined
    this.#sentRevision = notice.revision
    this.handshakeAt = clock.monotonic()
    const sentAt = this.#now
    task.cancel()
    task.enter()
    const reply = await sendHandshake(this.member, handshake, task.signal).catch((error: unknown) => error)
    const answer = answerIn(this.id, reply)
    this.failure = answer ? undefined : failureIn(reply)
    task.leave()
    if (task.isClosed) return
    const before = this.#summary
    this.firstHandshake = undefined
    const tookMs = clock.monotonic() - this.handshakeAt
    const wasBlocked = tookMs - (this.#now - sentAt) >= HANDSHAKE_MS
    // Ignore an answer that no longer lists us. Its earlier answer has proved that we share a database, so we are
    // missing only because our lease was renewed late.
    const isConclusive = answer !== undefined && (answer.isListed || !this.answer?.isListed)
    if (isConclusive) this.#recordAnswer(answer, notice.revision, tookMs)
    else if (answer) this.confirm()
    // The failure does not count if we were blocked, because that alone can make a connection time out. Nor does it if
    // we have `runsShards: false`, in which case only failed calls count.
    else if (!wasBlocked && !isCaller(id)) this.#failedSince ??= this.#now
    if (this.isCaller) return
    const pauseMs = this.apartLeases > CUT_OFF_LEASES ? leaseMs : backoffMs(attempt, MIN_PAUSE_MS, MAX_PAUSE_MS)
    if (this.#hints || !this.#isSettled) task.after(pauseMs, () => this.#send(attempt + 1))
    if (before !== this.#summary) onChange()
  }

  /** True if a further handshake would tell neither side anything new. */
  get #isSettled(): boolean {
    const isWorking = this.isMutual && this.#missesUsSince === undefined
    return isWorking && this.isInformed && this.sendsNews
  }

  /** The facts whose change is worth a new ranking. */
  get #summary(): string {
    const { ownTaint, isReached, isMutual, isInformed, isCalmer, answer, firstHandshake } = this
    return [ownTaint, isReached, isMutual, isInformed, isCalmer, answer?.isListed, !firstHandshake].join()
  }

  #recordAnswer(answer: HandshakeAnswer, sentRevision: number, tookMs: number): void {
    const { clock, own } = this.#options
    const { failingMs, stalledMs, time } = answer
    const now = this.#now
    this.answer = answer
    this.#answeredAt = now
    this.confirm()
    this.#recordNotice(answer.notice)
    if (this.isMutual) this.#knownRevision = sentRevision
    this.#missesUsSince = typeof failingMs === 'number' ? now - failingMs : undefined
    this.isCalmer = typeof stalledMs === 'number' && own.stalls.isCalmer(stalledMs)
    if (typeof time !== 'number') return
    // The other process has read its clock at some moment during the handshake, so we know only a range for the offset.
    // Move our estimate no further than into that range, so that a slow handshake does not look like a clock jump.
    const leastMs = time - clock.now()
    this.clockAheadMs = Math.min(Math.max(this.clockAheadMs ?? 0, leastMs), leastMs + tookMs)
  }

  #recordNotice(notice: TaintNotice | undefined): void {
    if (!notice || notice.revision < (this.#notice?.revision ?? 0)) return
    this.#notice = notice
  }

  close(): void {
    this.#task.close()
  }
}
