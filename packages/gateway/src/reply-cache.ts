/** Keeps the answers to writes, for clients that repeat a write after a lost connection. */
import type { Budget } from './budget.js'
import type { Budgets } from './budgets.js'
import { type ClientLimits, WEIGHTS } from './limits.js'

/** The connection that gets the answer to a write: the latest one that sent it. */
export interface Asker {
  answer(encoded: Uint8Array): void
}

/** A write of a client, with its answer once there is one. */
interface RememberedWrite {
  readonly number: number
  readonly memory: ClientMemory
  answer: Uint8Array | undefined
  asker: Asker
  /** Neighbours in the list of the token's answers. */
  before: RememberedWrite | undefined
  after: RememberedWrite | undefined
}

/** The answers to the clients of one token, oldest first. A linked list, because V8 frees the old tables of a busy Map late. */
class TokenReplies {
  readonly budget: Budget
  #oldest: RememberedWrite | undefined
  #newest: RememberedWrite | undefined

  constructor(budget: Budget) {
    this.budget = budget
  }

  get oldest(): RememberedWrite | undefined {
    return this.#oldest
  }

  add(outcome: RememberedWrite): void {
    outcome.before = this.#newest
    if (this.#newest) this.#newest.after = outcome
    else this.#oldest = outcome
    this.#newest = outcome
  }

  remove(outcome: RememberedWrite): void {
    const { before, after } = outcome
    if (before) before.after = after
    else if (this.#oldest === outcome) this.#oldest = after
    if (after) after.before = before
    else if (this.#newest === outcome) this.#newest = before
    outcome.before = undefined
    outcome.after = undefined
  }
}

/**
 * Keeps the answers to one client's writes, so that a repeated write is not done again. Numbers rise with each request, so a request is new if
 * its number is above `seen`.
 */
export class ClientMemory {
  /** The highest number received. */
  seen = 0
  readonly #limits: ClientLimits
  readonly #budget: Budget
  readonly #answered: TokenReplies
  readonly #makeRoom: (full: Budget) => boolean
  /** By number, in that order. */
  readonly #outcomes = new Map<number, RememberedWrite>()
  #isForgotten = false

  /** @param makeRoom drops answers of other clients when a shared budget is exhausted */
  constructor(limits: ClientLimits, budget: Budget, answered: TokenReplies, makeRoom: (full: Budget) => boolean) {
    this.#limits = limits
    this.#budget = budget
    this.#answered = answered
    this.#makeRoom = makeRoom
  }

  get size(): number {
    return this.#outcomes.size
  }

  begin(number: number, asker: Asker): void {
    const outcome = { number, memory: this, answer: undefined, asker, before: undefined, after: undefined }
    this.#outcomes.set(number, outcome)
    if (this.#outcomes.size > this.#limits.maxRemembered) this.#dropOldest()
  }

  /** The write is done. Answers the latest connection that sent it. */
  end(number: number, asker: Asker, answer: Uint8Array): void {
    const outcome = this.#outcomes.get(number)
    // The outcome was dropped meanwhile, so the first connection gets the answer.
    if (outcome === undefined) {
      asker.answer(answer)
      return
    }
    outcome.asker.answer(answer)
    if (this.#isForgotten || !this.#findRoom(weightOf(answer))) {
      this.drop(number)
      return
    }
    // Making room may have dropped this very outcome.
    if (this.#outcomes.get(number) !== outcome) {
      this.#budget.give(weightOf(answer))
      return
    }
    outcome.answer = answer
    this.#answered.add(outcome)
  }

  #findRoom(bytes: number): boolean {
    for (;;) {
      const full = this.#budget.take(bytes)
      if (full === undefined) return true
      const isOwn = full === this.#budget
      // Drops the client's own answers first, then those of others, but none for an answer that can never fit.
      if (bytes > full.max || (isOwn ? !this.#dropOldest() : !this.#makeRoom(full))) return false
    }
  }

  /** Answers a repeated write, now or when it is done. Returns false if its answer is no longer kept. */
  again(number: number, asker: Asker): boolean {
    const outcome = this.#outcomes.get(number)
    if (outcome === undefined) return false
    outcome.asker = asker
    if (outcome.answer) asker.answer(outcome.answer)
    return true
  }

  /** The client has the answers to all requests with a lower number. */
  settle(below: number): void {
    for (const number of this.#outcomes.keys()) {
      if (number >= below) return
      this.drop(number)
    }
  }

  #dropOldest(): boolean {
    const [oldest] = this.#outcomes.keys()
    if (oldest === undefined) return false
    this.drop(oldest)
    return true
  }

  drop(number: number): void {
    const outcome = this.#outcomes.get(number)
    if (outcome === undefined) return
    if (outcome.answer) {
      this.#budget.give(weightOf(outcome.answer))
      this.#answered.remove(outcome)
    }
    // An old table of the Map may keep the outcome in memory for a while.
    outcome.answer = undefined
    this.#outcomes.delete(number)
  }

  forget(): void {
    this.#isForgotten = true
    for (const number of [...this.#outcomes.keys()]) this.drop(number)
    this.#budget.close()
  }
}

const weightOf = (answer: Uint8Array): number => WEIGHTS.reply + answer.length

export interface ReplyCacheOptions {
  readonly limits: ClientLimits
  readonly budgets: Budgets
  /** A client will not return, so its calls need not wait for other regions. */
  readonly gone: (memory: ClientMemory) => void
}

/** Keeps the answers of all clients while they are connected, and for a while after. */
export class ReplyCache {
  readonly #options: ReplyCacheOptions
  readonly #byClient = new Map<string, { memory: ClientMemory; users: number }>()
  /** When the last connection of each absent client ended, oldest first. */
  readonly #away = new Map<string, number>()
  /** By token name. */
  readonly #answered = new Map<string, TokenReplies>()
  /** When the latest of the forgotten clients left, monotonic. */
  #forgottenSince = Number.NEGATIVE_INFINITY

  constructor(options: ReplyCacheOptions) {
    this.#options = options
  }

  /** The number of kept answers. */
  get size(): number {
    let size = 0
    for (const { memory } of this.#byClient.values()) size += memory.size
    return size
  }

  /** @param name identifies a client and its token */
  enter(name: string, token: string): { readonly memory: ClientMemory; readonly isKnown: boolean } {
    const known = this.#byClient.get(name)
    this.#away.delete(name)
    if (known) {
      known.users++
      return { memory: known.memory, isKnown: true }
    }
    const { limits, budgets } = this.#options
    const budget = budgets.open('replies', token)
    const memory = new ClientMemory(limits, budget, this.#answeredOf(token), (full) => this.#makeRoom(full))
    this.#byClient.set(name, { memory, users: 1 })
    return { memory, isKnown: false }
  }

  #answeredOf(token: string): TokenReplies {
    const known = this.#answered.get(token)
    if (known) return known
    const made = new TokenReplies(this.#options.budgets.ofToken(token).replies)
    this.#answered.set(token, made)
    return made
  }

  /** Drops the oldest answer of the exhausted token. If the budget of all is exhausted, that of the token with the most. */
  #makeRoom(full: Budget): boolean {
    this.#options.budgets.exceeds('replies')
    let most: TokenReplies | undefined
    for (const each of this.#answered.values()) {
      if (each.budget === full) most = each
      if (most?.budget === full) break
      if (most === undefined || each.budget.used > most.budget.used) most = each
    }
    const oldest = most?.oldest
    oldest?.memory.drop(oldest.number)
    return oldest !== undefined
  }

  /** True if an unknown client may have been here after this time, monotonic. */
  mayHaveForgotten(since: number): boolean {
    return this.#forgottenSince >= since
  }

  /** @param isForGood the client said that it will not return */
  leave(name: string, now: number, isForGood: boolean): void {
    const known = this.#byClient.get(name)
    if (known === undefined || --known.users > 0) return
    if (isForGood) {
      this.#forget(name)
      return
    }
    this.#away.set(name, now)
    if (this.#away.size > this.#options.limits.maxAwayClients) {
      const [longest] = this.#away.keys()
      this.#forget(longest!)
    }
  }

  /** Drops the answers of clients that were absent for too long. */
  sweep(now: number): void {
    for (const [name, since] of this.#away) {
      if (now - since < this.#options.limits.maxAwayMs) return
      this.#forget(name)
    }
  }

  #forget(name: string): void {
    const memory = this.#byClient.get(name)?.memory
    this.#forgottenSince = Math.max(this.#forgottenSince, this.#away.get(name) ?? Number.NEGATIVE_INFINITY)
    this.#away.delete(name)
    this.#byClient.delete(name)
    if (memory === undefined) return
    memory.forget()
    this.#options.gone(memory)
  }
}
