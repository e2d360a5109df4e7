/**
 * Our knowledge of one other process, and the greetings that provide it. A greeting is repeated until calls work in
 * both directions and the process knows our handicap. After that, a contact has no timer. Times are on the clock for
 * blame, so our own overload never counts against the other process.
 */
import { backoffMs, blameClockOf, type Clock, type Member, Task } from '@sojourn/core/internal'
import { HANDICAPS, type Handicap } from '../shards/ranking.js'
import { CUT_OFF_LEASES, type OtherProcess } from '../shards/separation.js'
import type { Stalls } from '../shards/stalls.js'
import { answerIn, type Greeting, type GreetingAnswer, type GreetingWishes, type HandicapNotice } from './greeting.js'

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
  readonly own: { readonly notice: HandicapNotice; readonly isReady: boolean; readonly stalls: Stalls }
  readonly greet: (member: Member, greeting: Greeting, signal: AbortSignal) => Promise<unknown>
  /** Called when there is news that may change the ranking. */
  readonly onChange: () => void
}

/** The bounds of the backoff between repeated greetings. */
const MIN_PAUSE_MS = 10
const MAX_PAUSE_MS = 500
/** A greeting in each direction usually succeeds within this time. */
const GREETING_MS = 1_000
/** For how many lease periods a process counts as an owner after losing its last shard. */
export const OWNER_LEASES = 2

export class Contact implements OtherProcess {
  readonly member: Member
  readonly isYounger: boolean
  readonly isCaller: boolean
  /** Our first greeting, or any to a caller, until it is answered or has failed. */
  firstGreeting: Promise<void> | undefined
  /** Its latest answer. */
  answer: GreetingAnswer | undefined
  /** When our latest greeting began, in real time. */
  greetedAt = Number.NEGATIVE_INFINITY
  hasShards = false
  /** True if, at its latest answer, this process kept stalling and that one did not. */
  isCalmer = false
  /** How far its wall clock was ahead of ours at its latest answer. */
  clockAheadMs: number | undefined
  readonly #options: ContactOptions
  readonly #task: Task
  readonly #listedAt: number
  #ownedAt = Number.NEGATIVE_INFINITY
  #notice: HandicapNotice | undefined
  /** The revision of our handicap that it has confirmed. */
  #knownRevision = 0
  /** The revision in our latest greeting. */
  #sentRevision = 0
  /** Set while a further greeting is due after the current one. */
  #wishes: GreetingWishes | undefined
  #answeredAt = 0
  /** Since when our calls to it have failed. In a database, a new contact counts as failing until its first answer. */
  #failedSince: number | undefined
  /** Since when its calls to us had failed, at its latest answer. */
  #missesUsSince: number | undefined
  /** When it first greeted us while we could not reach it. */
  #calledUsAt: number | undefined

  /** @param answer its last answer, if it has been in the roster before */
  constructor(member: Member, isYounger: boolean, answer: GreetingAnswer | undefined, options: ContactOptions) {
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

  /** True while the first greetings may still be under way. */
  get isNew(): boolean {
    return this.#now - this.#listedAt < GREETING_MS
  }

  /** Its handicap by its own account. */
  get ownHandicap(): Handicap | undefined {
    return this.#notice ? this.#notice.handicap : this.answer?.isReady === false ? 'new' : undefined
  }

  /** Its handicap in our ranking. */
  get handicap(): Handicap | undefined {
    return this.#options.isLocal || (this.isReached && this.isMutual) ? this.ownHandicap : 'unreachable'
  }

  /** See `RankedProcess`. The answer that made this process `stalling` counts, because another one would take long. */
  get hasAnswered(): boolean {
    return this.isInformed || this.isCalmer
  }

  /** True if it has confirmed that it knows our handicap. */
  get isInformed(): boolean {
    return this.isReached && this.#knownRevision === this.#options.own.notice.revision
  }

  /** True if it has answered as a version that announces changes of its handicap, and free shards. */
  get sendsNews(): boolean {
    return this.answer?.notice !== undefined
  }

  get isOwner(): boolean {
    return this.hasShards || (this.#leasesSince(this.#ownedAt) < OWNER_LEASES && this.ownHandicap !== 'unreachable')
  }

  get mayBeReady(): boolean {
    const isUnknown = this.firstGreeting !== undefined || this.greetedAt === Number.NEGATIVE_INFINITY
    return isUnknown ? this.isNew : this.isReached && this.ownHandicap === undefined
  }

  /** True if nothing has failed since its last answer. */
  get isReached(): boolean {
    return this.#failedSince === undefined
  }

  get #isCutOff(): boolean {
    return this.#leasesSince(this.#failedSince) > CUT_OFF_LEASES
  }

  /** True if it runs, and yet cannot be called: it has stayed listed for longer than any lease, or has greeted us. */
  get isOutOfReach(): boolean {
    return this.#isCutOff || (this.#calledUsAt !== undefined && this.#now - this.#calledUsAt > GREETING_MS)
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
  get reach(): Pick<GreetingAnswer, 'reaches' | 'failingMs' | 'isCutOff'> {
    if (this.#options.isLocal || this.isCaller) return { reaches: true }
    const failingMs = this.#failedSince === undefined ? undefined : this.#now - this.#failedSince
    return { reaches: this.answer !== undefined && !this.#isCutOff, failingMs, isCutOff: this.#isCutOff }
  }

  /** Says in which direction calls fail, and what an operator can do. */
  get obstacle(): string {
    const other = `the process at ${this.member.address}, which ${this.isOwner ? 'runs' : 'will run'} shards`
    if (!this.isReached)
      return `cannot reach ${other}. If it has crashed, its shards move within a lease. Otherwise, open the network between them, or set its processes.host or processes.advertise`
    if (!this.answer!.isListed) return `${other}, does not list this one. It may use a copy of the database`
    return `${other}, cannot reach this one. If that lasts, open the network between them, or set processes.host or processes.advertise`
  }

  /** Call it for each roster that lists the process. */
  onListed(hasShards: boolean): void {
    this.hasShards = hasShards
    if (hasShards) this.#ownedAt = this.#now
  }

  /** Records a greeting from the process. */
  onGreeting({ notice, isDraining, wantsCall }: Greeting): void {
    const before = this.#summary
    this.#recordNotice(notice ?? (isDraining === true ? { handicap: 'draining', revision: 0 } : undefined))
    if (!this.isReached) this.#calledUsAt ??= this.#now
    if (wantsCall) this.check()
    if (before !== this.#summary) this.#options.onChange()
  }

  /** Records that a call has failed, and greets the process to find out if that lasts. */
  doubt(): void {
    if (!this.isReached) return
    this.#failedSince = this.#now
    this.greet()
  }

  /** Records that a connection to the process has opened. */
  confirm(): void {
    if (!this.answer) return
    this.#failedSince = undefined
    this.#calledUsAt = undefined
  }

  compareClocksAgain(): void {
    if (this.clockAheadMs === undefined) return
    this.clockAheadMs = undefined
    this.greet()
  }

  /** Greets the process if it does not know our handicap, unless a greeting is under way or planned. */
  inform(): void {
    const isDue = this.isCaller ? this.#sentRevision !== this.#options.own.notice.revision : !this.isInformed
    if (isDue && !this.#task.isBusy && !this.#task.timer) this.greet()
  }

  /** Greets the process, unless that was done within a lease period. */
  check(wishes?: GreetingWishes): void {
    const { clock, leaseMs } = this.#options
    if (!this.#task.isBusy && clock.monotonic() - this.greetedAt >= leaseMs) this.greet(wishes)
  }

  /** Greets the process now, or after the greeting that is under way. */
  greet(wishes?: GreetingWishes): void {
    this.#wishes = { ...this.#wishes, ...wishes }
    if (this.#task.isBusy || this.#task.isClosed) return
    const isFirst = this.isCaller || this.greetedAt === Number.NEGATIVE_INFINITY
    const greeting = this.#send(1)
    if (isFirst) this.firstGreeting = greeting
  }

  async #send(attempt: number): Promise<void> {
    const { id, leaseMs, own, clock, isCaller, greet, onChange } = this.#options
    const { notice } = own
    const task = this.#task
    const greeting = { lists: id, greets: true, notice, isDraining: notice.handicap === 'draining', ...this.#wishes }
    this.#wishes = undefined
    this.#sentRevision = notice.revision
    this.greetedAt = clock.monotonic()
    const sentAt = this.#now
    task.cancel()
    task.enter()
    const answer = answerIn(this.id, await greet(this.member, greeting, task.signal).catch((error: unknown) => error))
    task.leave()
    if (task.isClosed) return
    const before = this.#summary
    this.firstGreeting = undefined
    const tookMs = clock.monotonic() - this.greetedAt
    const wasBlocked = tookMs - (this.#now - sentAt) >= GREETING_MS
    // A process that has listed us before uses our database. It misses us only because our lease was late.
    const isConclusive = answer !== undefined && (answer.isListed || !this.answer?.isListed)
    if (isConclusive) this.#recordAnswer(answer, notice.revision, tookMs)
    else if (answer) this.confirm()
    // A connection times out in real time. And for a caller, only its calls count.
    else if (!wasBlocked && !isCaller(id)) this.#failedSince ??= this.#now
    if (this.isCaller) return
    const pauseMs = this.apartLeases > CUT_OFF_LEASES ? leaseMs : backoffMs(attempt, MIN_PAUSE_MS, MAX_PAUSE_MS)
    if (this.#wishes || !this.#isSettled) task.after(pauseMs, () => this.#send(attempt + 1))
    else if (!this.sendsNews && !this.#options.isLocal) task.after(leaseMs, () => this.#send(1))
    if (before !== this.#summary) onChange()
  }

  /** True if a further greeting would tell neither side anything new. */
  get #isSettled(): boolean {
    const isWorking = this.isMutual && this.#missesUsSince === undefined
    return isWorking && this.isInformed && (this.sendsNews || this.answer!.isReady)
  }

  /** The facts whose change is worth a new ranking. */
  get #summary(): string {
    const { ownHandicap, isReached, isMutual, isInformed, isCalmer, answer, firstGreeting } = this
    return [ownHandicap, isReached, isMutual, isInformed, isCalmer, answer?.isListed, !firstGreeting].join()
  }

  #recordAnswer(answer: GreetingAnswer, sentRevision: number, tookMs: number): void {
    const { leaseMs, clock, own } = this.#options
    const { failingMs, isCutOff, stalledMs, time } = answer
    const now = this.#now
    this.answer = answer
    this.#answeredAt = now
    this.confirm()
    this.#recordNotice(answer.notice)
    if (this.isMutual) this.#knownRevision = sentRevision
    if (typeof failingMs === 'number') this.#missesUsSince = now - failingMs
    else this.#missesUsSince = isCutOff ? (this.#missesUsSince ?? now - CUT_OFF_LEASES * leaseMs) : undefined
    this.isCalmer = typeof stalledMs === 'number' && own.stalls.isCalmer(stalledMs)
    if (typeof time !== 'number') return
    // It has read its clock at some time during the greeting. A slow greeting must not look like a change of the clock.
    const leastMs = time - clock.now()
    this.clockAheadMs = Math.min(Math.max(this.clockAheadMs ?? 0, leastMs), leastMs + tookMs)
  }

  #recordNotice(notice: HandicapNotice | undefined): void {
    if (!notice || notice.revision < (this.#notice?.revision ?? 0)) return
    // A later version may have further handicaps. As with a new process, nobody then frees a shard for it.
    const handicap = notice.handicap && (HANDICAPS.includes(notice.handicap) ? notice.handicap : 'new')
    this.#notice = { handicap, revision: notice.revision }
  }

  close(): void {
    this.#task.close()
  }
}
