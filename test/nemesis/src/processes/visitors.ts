/** Visitors of a region, who count their own requests and check what they are shown. */
import { countIn } from '../numbers.js'
import { holdsWithin, pause } from '../pause.js'
import { oneOf } from '../random.js'
import type { Member } from './member.js'

interface Visit {
  id: string
  /** Increments that were answered. */
  made: number
  /** Increments that may have been made. */
  open: number
  /** True from the answer to the end of the session. */
  isEnded: boolean
}

export interface Findings {
  readonly calls: number
  /** By fault and error. */
  readonly failed: ReadonlyMap<string, number>
  /** Broken promises, described. */
  readonly broken: readonly string[]
}

/** Of these calls, one ends the session. */
const CALLS_A_SESSION = 200

export class Visitors {
  readonly #members: () => readonly Member[]
  readonly #random: () => number
  readonly #visits: Visit[] = []
  readonly #failed = new Map<string, number>()
  readonly #broken: string[] = []
  /** What happens to the processes at the moment. Failed calls are counted by it. */
  fault = 'start'
  #calls = 0
  #isOver = false
  /** When the last call of each visitor was answered. */
  readonly #answeredAt: number[]
  #longestMs = 0

  constructor(members: () => readonly Member[], random: () => number, count: number) {
    this.#members = members
    this.#random = random
    this.#answeredAt = Array.from({ length: count }, () => performance.now())
  }

  get findings(): Findings {
    return { calls: this.#calls, failed: this.#failed, broken: this.#broken }
  }

  /** The longest time for which a visitor got no answer since the last call of this function. Milliseconds. */
  takeLongestMs(): number {
    const now = performance.now()
    const longest = Math.max(this.#longestMs, ...this.#answeredAt.map((at) => now - at))
    this.#longestMs = 0
    return longest
  }

  /** Waits until every visitor has got another answer. */
  async recovered(withinMs: number): Promise<void> {
    const start = performance.now()
    if (!(await holdsWithin(withinMs, () => this.#answeredAt.every((at) => at >= start), 20)))
      this.#broken.push(`no answer for ${withinMs} ms after: ${this.fault}`)
  }

  /** Leaves sessions behind that only `settle` reads again, and ends every fourth. */
  async populate(count: number): Promise<void> {
    const leave = async (_: unknown, number: number) => {
      const visit = await this.#begin(this.#pick()!, 0)
      if (visit) await (number % 4 === 0 ? this.#end(visit, this.#pick()!, 0) : this.#count(visit, this.#pick()!, 0))
    }
    await Promise.all(Array.from({ length: count }, leave))
  }

  /** Runs until `stop`. @param thinkMs the pause between two calls of a visitor */
  async run(thinkMs = 0): Promise<void> {
    await Promise.all(this.#answeredAt.map((_, visitor) => this.#visit(visitor, thinkMs)))
  }

  stop(): void {
    this.#isOver = true
  }

  #pick(): Member | undefined {
    return oneOf(this.#members(), this.#random)
  }

  #answered(visitor: number): void {
    const now = performance.now()
    this.#calls++
    this.#longestMs = Math.max(this.#longestMs, now - this.#answeredAt[visitor]!)
    this.#answeredAt[visitor] = now
  }

  #fail(error: string): void {
    const text = `${this.fault}: ${error.replace(/[0-9a-f]{16,}|\d+/g, '…').slice(0, 160)}`
    countIn(this.#failed, text)
  }

  async #visit(visitor: number, thinkMs: number): Promise<void> {
    let visit: Visit | undefined
    while (!this.#isOver) {
      if (thinkMs > 0) await pause(thinkMs)
      const member = this.#pick()
      if (member === undefined) await new Promise((resolve) => setImmediate(resolve))
      else if (visit === undefined || visit.isEnded) visit = await this.#begin(member, visitor)
      else if (this.#random() < 1 / CALLS_A_SESSION) await this.#end(visit, member, visitor)
      else if (this.#random() < 0.5) await this.#read(visit, member, visitor)
      else await this.#count(visit, member, visitor)
    }
  }

  async #begin(member: Member, visitor: number): Promise<Visit | undefined> {
    const { value, error } = await member.make('create', { n: 0 })
    if (error !== undefined) return void this.#fail(error)
    this.#answered(visitor)
    const visit = { id: value as string, made: 0, open: 0, isEnded: false }
    this.#visits.push(visit)
    return visit
  }

  async #count(visit: Visit, member: Member, visitor: number): Promise<void> {
    const { value, error, isOpen } = await member.make('increment', visit.id, '/n')
    if (error === undefined) {
      visit.made++
      this.#answered(visitor)
      this.#check(visit, value, 'an increment answered')
    } else {
      if (isOpen) visit.open++
      this.#fail(error)
    }
  }

  async #read(visit: Visit, member: Member, visitor: number): Promise<void> {
    const { value, error } = await member.make('get', visit.id)
    if (error !== undefined) return this.#fail(error)
    this.#answered(visitor)
    this.#check(visit, value, 'a read showed')
  }

  async #end(visit: Visit, member: Member, visitor: number): Promise<void> {
    const { error } = await member.make('end', visit.id)
    // Nobody knows if it has ended, so the visitor leaves it alone.
    visit.isEnded = true
    if (error !== undefined) {
      this.#visits.splice(this.#visits.indexOf(visit), 1)
      return this.#fail(error)
    }
    this.#answered(visitor)
    const seen = await this.#pick()?.make('get', visit.id)
    if (seen?.value !== undefined) this.#broken.push(`a session was shown after its end was answered`)
  }

  #check({ made, open }: Visit, value: unknown, what: string): void {
    if (typeof value !== 'number') this.#broken.push(`${what} no session, after ${made} answered increments`)
    else if (value < made || value > made + open)
      this.#broken.push(`${what} ${value}, after ${made} answered increments and ${open} without an answer`)
  }

  /** Reads every session once more. @param at a process of any region */
  async settle(at?: Member): Promise<void> {
    for (const visit of this.#visits) {
      const { value, error } = await (at ?? this.#pick()!).make('get', visit.id)
      if (error !== undefined) this.#broken.push(`at the end, a session could not be read: ${error}`)
      else if (visit.isEnded && value !== undefined) this.#broken.push('at the end, an ended session was shown')
      else if (!visit.isEnded) this.#check(visit, value, 'at the end, a read showed')
    }
  }
}
