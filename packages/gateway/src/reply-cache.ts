/**
 * Caches the answers to writes. A client that retries a write after losing its connection gets the original answer, and
 * the write is not applied twice. The cache is bounded per client, per token and in total.
 */
import type { Budget } from './budget.js'
import type { Budgets } from './budgets.js'
import { type ListenerLimits, WEIGHTS } from './limits.js'

/** The connection that receives the answer to a write, which is the latest one that sent the write. */
export interface Asker {
  answer(encoded: Uint8Array): void
}

/** A client's write, and its answer once it has finished. */
interface RememberedWrite {
  readonly number: number
  readonly memory: ClientMemory
  answer: Uint8Array | undefined
  asker: Asker
  /** The neighbors in the linked list of the token's answers. */
  before: RememberedWrite | undefined
  after: RememberedWrite | undefined
}

/**
 * The cached answers of one token's clients, oldest first. It is a linked list, because V8 is slow to free the old hash
 * tables of a Map that changes constantly.
 */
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

  add(entry: RememberedWrite): void {
    entry.before = this.#newest
    if (this.#newest) this.#newest.after = entry
    else this.#oldest = entry
    this.#newest = entry
  }

  remove(entry: RememberedWrite): void {
    const { before, after } = entry
    if (before) before.after = after
    else if (this.#oldest === entry) this.#oldest = after
    if (after) after.before = before
    else if (this.#newest === entry) this.#newest = before
    entry.before = undefined
    entry.after = undefined
  }
}

/**
 * The cached answers to one client's writes. Request numbers only increase, so a request is new if its number is above
 * `seen`.
 */
export class ClientMemory {
  /** The highest request number received. */
  seen = 0
  readonly #limits: ListenerLimits
  readonly #budget: Budget
  readonly #answered: TokenReplies
  readonly #evict: (full: Budget) => boolean
  /** The writes by request number, in ascending order. */
  readonly #writes = new Map<number, RememberedWrite>()
  #isForgotten = false

  /** @param evictOthers drops an answer of any client when a shared budget is exhausted */
  constructor(limits: ListenerLimits, budget: Budget, answered: TokenReplies, evictOthers: (full: Budget) => boolean) {
    this.#limits = limits
    this.#budget = budget
    this.#answered = answered
    this.#evict = evictOthers
  }

  get size(): number {
    return this.#writes.size
  }

  /** Registers a write before it runs, so that a retry can find it. */
  begin(number: number, asker: Asker): void {
    const entry = { number, memory: this, answer: undefined, asker, before: undefined, after: undefined }
    this.#writes.set(number, entry)
    if (this.#writes.size > this.#limits.maxRemembered) this.#dropOldest()
  }

  /** Stores the answer of a finished write, and sends it to the latest connection that sent the write. */
  end(number: number, asker: Asker, answer: Uint8Array): void {
    const entry = this.#writes.get(number)
    // The entry was evicted while the write ran, so the connection that started it gets the answer.
    if (entry === undefined) {
      asker.answer(answer)
      return
    }
    entry.asker.answer(answer)
    if (this.#isForgotten || !this.#reserve(weightOf(answer))) {
      this.drop(number)
      return
    }
    // Freeing memory may have evicted this very entry.
    if (this.#writes.get(number) !== entry) {
      this.#budget.release(weightOf(answer))
      return
    }
    entry.answer = answer
    this.#answered.add(entry)
  }

  #reserve(bytes: number): boolean {
    for (;;) {
      const full = this.#budget.take(bytes)
      if (full === undefined) return true
      const isOwn = full === this.#budget
      // Evict from the budget that is full, but not for an answer that could never fit.
      if (bytes > full.max || (isOwn ? !this.#dropOldest() : !this.#evict(full))) return false
    }
  }

  /** Answers a retried write, now or when it finishes. Returns false if the write is no longer in the cache. */
  again(number: number, asker: Asker): boolean {
    const entry = this.#writes.get(number)
    if (entry === undefined) return false
    entry.asker = asker
    if (entry.answer) asker.answer(entry.answer)
    return true
  }

  /** Drops the answers below this request number, which the client has confirmed. */
  settle(below: number): void {
    for (const number of this.#writes.keys()) {
      if (number >= below) return
      this.drop(number)
    }
  }

  #dropOldest(): boolean {
    const [oldest] = this.#writes.keys()
    if (oldest === undefined) return false
    this.drop(oldest)
    return true
  }

  drop(number: number): void {
    const entry = this.#writes.get(number)
    if (entry === undefined) return
    if (entry.answer) {
      this.#budget.release(weightOf(entry.answer))
      this.#answered.remove(entry)
    }
    // An old hash table of the Map may keep the entry alive for a while, so release its bytes now.
    entry.answer = undefined
    this.#writes.delete(number)
  }

  forget(): void {
    this.#isForgotten = true
    for (const number of [...this.#writes.keys()]) this.drop(number)
    this.#budget.close()
  }
}

const weightOf = (answer: Uint8Array): number => WEIGHTS.reply + answer.length

export interface ReplyCacheOptions {
  readonly limits: ListenerLimits
  readonly budgets: Budgets
  /** Called when a client is forgotten, so that its calls can stop waiting for other regions. */
  readonly gone: (memory: ClientMemory) => void
}

/** Keeps each client's answers while it is connected, and for `maxAwayMs` afterwards. */
export class ReplyCache {
  readonly #options: ReplyCacheOptions
  readonly #byClient = new Map<string, { memory: ClientMemory; connections: number }>()
  /** When each disconnected client's last connection ended, oldest first. */
  readonly #away = new Map<string, number>()
  /** The cached answers by token name. */
  readonly #answered = new Map<string, TokenReplies>()
  /** The latest monotonic time at which a client that is now forgotten had disconnected. */
  #forgottenSince = Number.NEGATIVE_INFINITY

  constructor(options: ReplyCacheOptions) {
    this.#options = options
  }

  /** The number of cached writes. */
  get size(): number {
    let size = 0
    for (const { memory } of this.#byClient.values()) size += memory.size
    return size
  }

  /** Registers a connection, and returns its client's cache. @param name identifies the client and its token */
  enter(name: string, token: string): { readonly memory: ClientMemory; readonly isKnown: boolean } {
    const known = this.#byClient.get(name)
    this.#away.delete(name)
    if (known) {
      known.connections++
      return { memory: known.memory, isKnown: true }
    }
    const { limits, budgets } = this.#options
    const budget = budgets.open('replies', token)
    const memory = new ClientMemory(limits, budget, this.#answeredOf(token), (full) => this.#evict(full))
    this.#byClient.set(name, { memory, connections: 1 })
    return { memory, isKnown: false }
  }

  #answeredOf(token: string): TokenReplies {
    const known = this.#answered.get(token)
    if (known) return known
    const replies = new TokenReplies(this.#options.budgets.ofToken(token).replies)
    this.#answered.set(token, replies)
    return replies
  }

  /** Evicts the oldest answer of the token whose budget is full or, if the total is full, of the largest token. */
  #evict(full: Budget): boolean {
    this.#options.budgets.exceeds('replies')
    let victim: TokenReplies | undefined
    for (const each of this.#answered.values()) {
      if (each.budget === full) victim = each
      if (victim?.budget === full) break
      if (victim === undefined || each.budget.used > victim.budget.used) victim = each
    }
    const oldest = victim?.oldest
    oldest?.memory.drop(oldest.number)
    return oldest !== undefined
  }

  /** Returns true if a client that is no longer known may have been connected after this monotonic time. */
  mayHaveForgotten(since: number): boolean {
    return this.#forgottenSince >= since
  }

  /** Unregisters a connection. @param isForGood true if the client announced that it will not reconnect */
  leave(name: string, now: number, isForGood: boolean): void {
    const known = this.#byClient.get(name)
    if (known === undefined || --known.connections > 0) return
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

  /** Drops the answers of clients that have been disconnected for too long. */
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
