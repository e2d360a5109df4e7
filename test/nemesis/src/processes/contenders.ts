/**
 * The callers whose histories Porcupine judges. They run in all processes of a region, and share the same sessions: they
 * race to create each one, read and write it, race to end it, and then replace it.
 */
import { randomUUID } from 'node:crypto'
import { pause } from '../pause.js'
import { oneOf } from '../random.js'
import type { Member } from './member.js'
import { type Kind, microseconds, type Outcome } from './timed-calls.js'

/** A call in a history. Calls that have certainly had no effect, and showed nothing, are left out. */
export type Recorded = {
  readonly kind: Kind
  /** The number that a write stores. No two calls of a history have the same. */
  readonly value: number
  /** Counts the processes of one history from 0. */
  readonly process: number
} & (Outcome | { readonly isOpen: true; readonly calledAt: number })

/** The calls about one session. */
export type History = readonly Recorded[]

interface Contest {
  readonly id: string
  readonly history: Recorded[]
  readonly members: Member[]
  begun: number
  unanswered: number
  /** Writes with an unknown outcome. */
  open: number
}

const CALLERS = 8
const SESSIONS = 2
const CALLS_A_SESSION = 200
/** So many of the last calls about a session may end it. */
const LAST_CALLS = 24
/** Each write with an unknown outcome can double the orders to try, so a session with so many is given up. */
const MAX_OPEN = 4
const CALLS_A_BURST = 5
const RETRY_MS = 20

const READS: readonly Kind[] = ['get', 'get', 'get', 'get', 'get', 'get', 'isLive', 'touch']
const USUAL: readonly Kind[] = [...READS, 'increment', 'increment', 'patch', 'replace', 'update']
const FIRST: readonly Kind[] = ['create', 'create', 'get', 'increment']
const LAST: readonly Kind[] = [...USUAL, 'end', 'end', 'end', 'create']

/** Only a session that exists is ended. Whether the end of an unknown id leaves a tombstone depends on the links. */
const kindsFor = ({ begun, history }: Contest): readonly Kind[] => {
  if (!history.some((call) => 'shown' in call)) return FIRST
  return begun > CALLS_A_SESSION - LAST_CALLS ? LAST : USUAL
}

export class Contenders {
  readonly #members: () => readonly Member[]
  readonly #random: () => number
  readonly #current: Contest[] = []
  readonly #finished: History[] = []
  readonly #calling: Promise<unknown>
  #isOver = false

  /** Starts calling. @param everyMs the callers make a few calls together at this interval; without it, they never rest */
  constructor(members: () => readonly Member[], random: () => number, everyMs?: number) {
    this.#members = members
    this.#random = random
    this.#calling = Promise.all(Array.from({ length: CALLERS }, (_, caller) => this.#run(caller, everyMs)))
  }

  /** The number of histories that `take` would return. */
  get complete(): number {
    return this.#finished.length
  }

  /** The histories that have become complete since the last call of this function. */
  take(): History[] {
    return this.#finished.splice(0)
  }

  /** Waits for the open calls. All histories are complete afterwards. */
  async stop(): Promise<void> {
    this.#isOver = true
    await this.#calling
    for (const { history } of this.#current.splice(0)) this.#finished.push(history)
  }

  async #run(caller: number, everyMs: number | undefined): Promise<void> {
    for (let calls = 0; !this.#isOver; calls++) {
      if (everyMs && calls % CALLS_A_BURST === 0) await pause(everyMs - (performance.now() % everyMs))
      // A caller stays with one process. Otherwise, all would soon wait for one that is paused.
      const members = this.#members()
      const member = members[caller % members.length]
      if (member === undefined || !(await this.#call(member, this.#pick()))) await pause(RETRY_MS)
    }
  }

  #pick(): Contest {
    while (this.#current.length < SESSIONS)
      this.#current.push({ id: randomUUID(), history: [], members: [], begun: 0, unanswered: 0, open: 0 })
    return oneOf(this.#current, this.#random)
  }

  /** Returns false if the call has failed. */
  async #call(member: Member, contest: Contest): Promise<boolean> {
    const [kind, value, calledAt] = [oneOf(kindsFor(contest), this.#random), ++contest.begun, microseconds()]
    if (!contest.members.includes(member)) contest.members.push(member)
    const call = { kind, value, process: contest.members.indexOf(member) }
    if (contest.begun === CALLS_A_SESSION) this.#retire(contest)
    contest.unanswered++
    const { value: outcome, error, isOpen } = await member.make('timed', kind, contest.id, value)
    contest.unanswered--
    if (error === undefined) contest.history.push({ ...call, ...(outcome as Outcome) })
    else if (isOpen && !READS.includes(kind)) {
      contest.history.push({ ...call, calledAt, isOpen })
      if (++contest.open === MAX_OPEN) this.#retire(contest)
    }
    if (contest.unanswered === 0 && !this.#current.includes(contest)) this.#finished.push(contest.history)
    return error === undefined
  }

  #retire(contest: Contest): void {
    if (this.#current.includes(contest)) this.#current.splice(this.#current.indexOf(contest), 1)
  }
}
