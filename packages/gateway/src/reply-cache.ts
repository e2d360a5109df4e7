/**
 * Caches the answers to writes. A client that retries a write after losing its connection gets the original answer, and
 * the write is not applied twice. The cache is bounded at three levels: per client (`ClientReplies`), per token
 * (`TokenReplies`) and in total (`ReplyCache`).
 */
import { type Linked, LinkedList } from '@sojourn/core/internal'
import type { Budget, Budgets } from './budgets.js'
import { type ListenerLimits, WEIGHTS } from './limits.js'

/** The encoded answer to a write. */
export interface Reply {
  /** The HTTP status, if the call has a request to itself. */
  readonly status?: number
  readonly body: Uint8Array
}

/** The connection that receives the answer to a write, which is the latest one that sent the write. */
export interface ReplyTarget {
  answer(reply: Reply): void
}

/** A client's write, and its answer once it has finished. */
interface CachedWrite extends Linked<CachedWrite> {
  readonly number: number
  /** The client's cache that contains this write. */
  readonly memory: ClientReplies
  answer: Reply | undefined
  target: ReplyTarget
}

/** The cached answers of one token's clients, oldest first. */
class TokenReplies extends LinkedList<CachedWrite> {
  readonly budget: Budget

  constructor(budget: Budget) {
    super()
    this.budget = budget
  }
}

/**
 * The cached answers to one client's writes. Request numbers only increase, so a request is new if its number is above
 * `highestRequestNumber`.
 */
export class ClientReplies {
  /** The client's id and the name of its token. */
  readonly key: string
  highestRequestNumber = 0
  connectionCount = 0
  readonly #cache: ReplyCache
  readonly #budget: Budget
  readonly #tokenReplies: TokenReplies
  /** The writes by request number, in ascending order. */
  readonly #writes = new Map<number, CachedWrite>()
  #isClosed = false

  constructor(key: string, cache: ReplyCache, budget: Budget, tokenReplies: TokenReplies) {
    this.key = key
    this.#cache = cache
    this.#budget = budget
    this.#tokenReplies = tokenReplies
  }

  get size(): number {
    return this.#writes.size
  }

  /** Registers a write before it runs, so that a retry can find it. */
  beginWrite(number: number, target: ReplyTarget): void {
    const entry = { number, memory: this, answer: undefined, target, older: undefined, newer: undefined }
    this.#writes.set(number, entry)
    if (this.#writes.size > this.#cache.limits.maxRemembered) this.#dropOldest()
  }

  /** Stores the answer of a finished write, and sends it to the latest connection that sent the write. */
  finishWrite(number: number, target: ReplyTarget, answer: Reply): void {
    const entry = this.#writes.get(number)
    // The entry was evicted while the write ran, so the connection that started it gets the answer.
    if (entry === undefined) {
      target.answer(answer)
      return
    }
    entry.target.answer(answer)
    if (this.#isClosed || !this.#reserve(memoryBytesOf(answer))) {
      this.drop(number)
      return
    }
    // Freeing memory may have evicted this very entry.
    if (this.#writes.get(number) !== entry) {
      this.#budget.release(memoryBytesOf(answer))
      return
    }
    entry.answer = answer
    this.#tokenReplies.push(entry)
  }

  #reserve(bytes: number): boolean {
    for (;;) {
      const exhausted = this.#budget.reserve(bytes)
      if (exhausted === undefined) return true
      const isClientBudget = exhausted === this.#budget
      // Evict from the budget that is full, but not for an answer that could never fit.
      if (bytes > exhausted.max || (isClientBudget ? !this.#dropOldest() : !this.#cache.evict(exhausted))) return false
    }
  }

  /** True for a write that has begun, and has no answer yet. */
  isRunning(number: number): boolean {
    const entry = this.#writes.get(number)
    return entry !== undefined && entry.answer === undefined
  }

  /** Answers a retried write, now or when it finishes. Returns false if the write is no longer in the cache. */
  answerRetry(number: number, target: ReplyTarget): boolean {
    const entry = this.#writes.get(number)
    if (entry === undefined) return false
    entry.target = target
    if (entry.answer) target.answer(entry.answer)
    return true
  }

  /** Drops the answers below this request number, because the client has confirmed that it has them. */
  dropBelow(below: number): void {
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
      this.#budget.release(memoryBytesOf(entry.answer))
      this.#tokenReplies.remove(entry)
    }
    // V8's old hash table of the Map may keep the entry alive for a while, so detach the answer from it.
    entry.answer = undefined
    this.#writes.delete(number)
  }

  close(): void {
    this.#isClosed = true
    for (const number of [...this.#writes.keys()]) this.drop(number)
    this.#budget.close()
  }
}

const memoryBytesOf = ({ body }: Reply): number => WEIGHTS.reply + body.length

/** Keeps each client's answers while it is connected, and for `maxAwayMs` afterwards. */
export class ReplyCache {
  readonly limits: ListenerLimits
  readonly #budgets: Budgets
  readonly #onClientForgotten: (replies: ClientReplies) => void
  readonly #byClient = new Map<string, ClientReplies>()
  /** When each disconnected client's last connection ended, oldest first. */
  readonly #disconnectedAt = new Map<ClientReplies, number>()
  /** The cached answers by token name. */
  readonly #tokenReplies = new Map<string, TokenReplies>()
  /** The latest disconnect of any client whose answers have been dropped, in monotonic time. */
  #lastForgottenDisconnectAt = Number.NEGATIVE_INFINITY

  /** @param onClientForgotten lets the calls of a forgotten client stop waiting for other regions */
  constructor(limits: ListenerLimits, budgets: Budgets, onClientForgotten: (replies: ClientReplies) => void) {
    this.limits = limits
    this.#budgets = budgets
    this.#onClientForgotten = onClientForgotten
  }

  /** The number of cached writes. */
  get size(): number {
    return this.#byClient.values().reduce((sum, { size }) => sum + size, 0)
  }

  /** Registers a connection. Returns the client's cache, and whether it existed. */
  connect(clientId: string, token: string): { readonly replies: ClientReplies; readonly isKnown: boolean } {
    const key = `${clientId} ${token}`
    const known = this.#byClient.get(key)
    const replies = known ?? new ClientReplies(key, this, this.#budgets.open('replies', token), this.#repliesOf(token))
    this.#byClient.set(key, replies)
    this.#disconnectedAt.delete(replies)
    replies.connectionCount++
    return { replies, isKnown: known !== undefined }
  }

  #repliesOf(token: string): TokenReplies {
    return this.#tokenReplies.getOrInsertComputed(token, () => new TokenReplies(this.#budgets.forToken(token).replies))
  }

  /** Evicts the oldest answer of the token whose budget is full or, if the total is full, of the fullest token. */
  evict(exhausted: Budget): boolean {
    this.#budgets.countExceeded('replies')
    let victim: TokenReplies | undefined
    for (const candidate of this.#tokenReplies.values()) {
      if (candidate.budget === exhausted) victim = candidate
      if (victim?.budget === exhausted) break
      if (victim === undefined || candidate.budget.used > victim.budget.used) victim = candidate
    }
    const oldest = victim?.oldest
    oldest?.memory.drop(oldest.number)
    return oldest !== undefined
  }

  /** Returns true if answers were dropped for a client that was still connected at this monotonic time. */
  mayHaveForgotten(since: number): boolean {
    return this.#lastForgottenDisconnectAt >= since
  }

  /** Unregisters a connection. @param isFinal true if the client announced that it will not reconnect */
  disconnect(replies: ClientReplies, now: number, isFinal: boolean): void {
    if (--replies.connectionCount > 0) return
    if (isFinal) this.#forget(replies)
    else this.#disconnectedAt.set(replies, now)
    if (this.#disconnectedAt.size > this.limits.maxAwayClients) {
      const [longestDisconnected] = this.#disconnectedAt.keys()
      this.#forget(longestDisconnected!)
    }
  }

  /** Drops the answers of clients that have been disconnected for too long. */
  sweep(now: number): void {
    for (const [replies, since] of this.#disconnectedAt) {
      if (now - since < this.limits.maxAwayMs) return
      this.#forget(replies)
    }
  }

  #forget(replies: ClientReplies): void {
    const disconnectedAt = this.#disconnectedAt.get(replies) ?? Number.NEGATIVE_INFINITY
    this.#lastForgottenDisconnectAt = Math.max(this.#lastForgottenDisconnectAt, disconnectedAt)
    this.#disconnectedAt.delete(replies)
    this.#byClient.delete(replies.key)
    replies.close()
    this.#onClientForgotten(replies)
  }
}
