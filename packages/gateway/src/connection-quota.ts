/**
 * Admission control for one connection or HTTP request. It checks each call against the token's scope and the limits,
 * and charges the connection's memory to the listener's budgets (see `budgets.ts`).
 */

import type { CallDeclaration, CallOptions } from '@sojourn/core/internal'
import { isAboveLocal, SojournError } from '@sojourn/core/internal'
import type { Budget, BudgetKind } from './budgets.js'
import type { ConnectionHost } from './connection-host.js'
import { overloadedError, WEIGHTS } from './limits.js'
import { allows, type Bearer } from './tokens.js'

export interface RequestReservation {
  readonly bytes: number
  /** True if the request may wait for other regions. */
  readonly isQuorum: boolean
}

/** The call options that decide whether a call waits for other regions. */
type Levels = Pick<CallOptions, 'read' | 'write' | 'after'>

/** @throws SCOPE_REFUSED if the token does not allow the call */
export const checkScope = ({ scope }: Bearer, call: CallDeclaration): void => {
  if (allows(scope, call.scope)) return
  throw new SojournError(
    'SCOPE_REFUSED',
    `${call.name} needs the scope ${call.scope}, and the token has ${scope}. Use a token with that scope`,
  )
}

export class ConnectionQuota {
  readonly #host: ConnectionHost
  readonly #evict: (error: SojournError) => void
  #frames: Budget
  #answers: Budget
  /** These four budgets exist only once the client has authenticated. */
  #requests: Budget | undefined
  #quorums: Budget | undefined
  #watches: Budget | undefined
  #scans: Budget | undefined
  #inFlight = 0
  #isClosed = false

  /** @param evict closes the connection when a shared budget overflows and this connection uses the most of it */
  constructor(host: ConnectionHost, evict: (error: SojournError) => void) {
    this.#host = host
    this.#evict = evict
    this.#frames = this.#openEvictingBudget('frames', undefined)
    this.#answers = this.#openEvictingBudget('answers', undefined)
  }

  #openEvictingBudget(kind: 'frames' | 'answers', token: string | undefined): Budget {
    return this.#host.budgets.open(kind, token, ({ max, limitName }) => {
      this.#host.budgets.countExceeded(kind)
      const description = kind === 'frames' ? 'frames are incomplete or unread' : 'answers are unread'
      this.#evict(overloadedError(max, `${max} bytes of ${description}, and most are of this client (${limitName})`))
    })
  }

  /** The number of admitted calls that have not been answered. */
  get inFlight(): number {
    return this.#inFlight
  }

  /** Moves the connection under its token's budgets, once the client has authenticated. */
  assignToToken(token: string): void {
    const { used } = this.#frames
    this.#frames.close()
    this.#answers.close()
    this.#frames = this.#openEvictingBudget('frames', token)
    this.#answers = this.#openEvictingBudget('answers', token)
    this.#requests = this.#host.budgets.open('requests', token)
    this.#quorums = this.#host.budgets.open('quorums', token)
    this.#watches = this.#host.budgets.open('watches', token)
    this.#scans = this.#host.budgets.open('scans', token)
    this.#frames.setUsed(used)
  }

  /** Records the size of incomplete and unhandled frames. This may close the connection. */
  setFrameBytes(bytes: number): void {
    if (!this.#isClosed) this.#frames.setUsed(bytes)
  }

  /** Records the size of the answers that the client has not read. This may close the connection. */
  setUnreadBytes(bytes: number): void {
    if (!this.#isClosed) this.#answers.setUsed(bytes)
  }

  /**
   * Admits a call, whether it came over a socket or HTTP. Checks the token's scope first, and then the limits.
   * @param dataBytes the size of the call's data
   * @throws SCOPE_REFUSED, OVERLOADED
   */
  admit(principal: Bearer, call: CallDeclaration, levels: Levels, dataBytes: number): RequestReservation {
    checkScope(principal, call)
    const { maxInFlight } = this.#host.limits
    if (this.#inFlight >= maxInFlight)
      throw overloadedError(
        maxInFlight,
        `${maxInFlight} requests of this client are unanswered (maxInFlight). Make fewer calls at once, or raise it in the server's clients.limits`,
      )
    const reservation = {
      // A call's share of a batch is a fraction, and sums of fractions would not return to zero.
      bytes: WEIGHTS.request + Math.ceil(2 * dataBytes),
      isQuorum: waitsForOtherRegions(call, levels, this.#host.levels),
    }
    if (reservation.isQuorum) this.#reserveOrThrow('quorums', this.#quorums!, 1, 'requests wait for other regions')
    try {
      this.#reserveOrThrow('requests', this.#requests!, reservation.bytes, 'bytes of requests are unanswered')
    } catch (error) {
      if (reservation.isQuorum) this.#quorums!.release(1)
      throw error
    }
    this.#inFlight++
    return reservation
  }

  #reserveOrThrow(kind: BudgetKind, budget: Budget, amount: number, description: string): void {
    const exhausted = budget.reserve(amount)
    if (exhausted === undefined) return
    this.#host.budgets.countExceeded(kind)
    const max = Math.floor(exhausted.max)
    throw overloadedError(max, `${max} ${description} (clients.limits: ${exhausted.limitName}); try again later`)
  }

  releaseRequest({ bytes, isQuorum }: RequestReservation): void {
    this.#requests!.release(bytes)
    if (isQuorum) this.#quorums!.release(1)
    this.#inFlight--
    if (this.#isClosed) this.#closeRequests()
  }

  /** Reserves the memory for watching one more session. Returns false if there is none left. */
  reserveWatch(): boolean {
    const exhausted = this.#watches!.reserve(WEIGHTS.watch)
    if (exhausted) this.#host.budgets.countExceeded('watches')
    return exhausted === undefined
  }

  releaseWatch(): void {
    this.#watches!.release(WEIGHTS.watch)
  }

  /** Reserves the memory for a scan, until `releaseScan` is called. @throws OVERLOADED */
  reserveScan(): void {
    const exhausted = this.#scans!.reserve(WEIGHTS.scan)
    if (exhausted === undefined) return
    this.#host.budgets.countExceeded('scans')
    const max = Math.floor(exhausted.max / WEIGHTS.scan)
    throw overloadedError(max, `${max} scans are running (clients.limits: ${exhausted.limitName})`)
  }

  releaseScan(): void {
    this.#scans!.release(WEIGHTS.scan)
  }

  /** Releases the budgets when the connection ends. Requests in flight stay charged until they finish. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const budget of [this.#frames, this.#answers, this.#watches, this.#scans]) budget?.close()
    this.#closeRequests()
  }

  #closeRequests(): void {
    if (this.#inFlight > 0) return
    this.#requests?.close()
    this.#quorums?.close()
  }
}

/** Returns true if a call may wait for other regions. */
const waitsForOtherRegions = (
  { waits }: CallDeclaration,
  { read, write, after }: Levels,
  defaults: ConnectionHost['levels'],
): boolean => {
  if (waits === 'none' || waits === 'any') return waits === 'any'
  if (after !== undefined || isAboveLocal(read ?? 'local')) return true
  return isAboveLocal((waits === 'read' ? read : write) ?? defaults[waits])
}
