/**
 * The quota of one connection or HTTP exchange. It admits calls by token scope and limits, and charges the connection's
 * memory (frames, requests, answers, watches and scans) to the listener's budgets.
 */
import type { CallDeclaration, CallOptions, Level } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { Budget } from './budget.js'
import type { Budgets, Kept } from './budgets.js'
import { type ListenerLimits, WEIGHTS } from './limits.js'
import { allows, type Bearer } from './tokens.js'

/** The resources reserved for an admitted request, which `answered` releases. */
export interface Admitted {
  readonly bytes: number
  /** True if the request may wait for other regions. */
  readonly isQuorum: boolean
}

/** The consistency levels for calls that specify none. */
export interface DefaultLevels {
  readonly read: Level
  readonly write: Level
}

/** The call options that decide whether it waits for other regions. */
type Levels = Pick<CallOptions, 'read' | 'write' | 'after'>

interface HoldingsHost {
  readonly budgets: Budgets
  readonly limits: ListenerLimits
  readonly levels: DefaultLevels
}

export class ConnectionQuota {
  readonly #host: HoldingsHost
  readonly #budgets: Budgets
  readonly #evict: (error: SojournError) => void
  #frames: Budget
  #answers: Budget
  #requests: Budget | undefined
  #quorums: Budget | undefined
  #watches: Budget | undefined
  #scans: Budget | undefined
  #inFlight = 0
  #isClosed = false

  /** @param evict closes the connection when a shared budget overflows and this connection uses the most of it */
  constructor(host: HoldingsHost, evict: (error: SojournError) => void) {
    this.#host = host
    this.#budgets = host.budgets
    this.#evict = evict
    this.#frames = this.#open('frames', undefined)
    this.#answers = this.#open('answers', undefined)
  }

  #open(kind: 'frames' | 'answers', token: string | undefined): Budget {
    return this.#budgets.open(kind, token, (over) => {
      this.#budgets.exceeds(kind)
      const description = kind === 'frames' ? 'frames are incomplete or unread' : 'answers are unread'
      this.#evict(
        new SojournError(
          'OVERLOADED',
          `${over.max} bytes of ${description}, and most are of this client (${over.limit})`,
          {
            limit: over.max,
          },
        ),
      )
    })
  }

  /** The number of admitted calls that have not been answered. */
  get inFlight(): number {
    return this.#inFlight
  }

  /** Moves the connection under its token's budgets, once the client has authenticated. */
  join(token: string): void {
    const { used } = this.#frames
    this.#frames.close()
    this.#answers.close()
    this.#frames = this.#open('frames', token)
    this.#answers = this.#open('answers', token)
    this.#requests = this.#budgets.open('requests', token)
    this.#quorums = this.#budgets.open('quorums', token)
    this.#watches = this.#budgets.open('watches', token)
    this.#scans = this.#budgets.open('scans', token)
    this.#frames.set(used)
  }

  /** Records the size of incomplete and unhandled frames. This may close the connection. */
  receiving(bytes: number): void {
    if (!this.#isClosed) this.#frames.set(bytes)
  }

  /** Records the size of the answers that the client has not read. This may close the connection. */
  unread(bytes: number): void {
    if (!this.#isClosed) this.#answers.set(bytes)
  }

  /**
   * Admits a call, whether it came over a socket or HTTP. Checks the token's scope first, and then the limits.
   * @param dataBytes the size of the call's data
   * @throws SCOPE_REFUSED, OVERLOADED
   */
  admit({ scope }: Bearer, call: CallDeclaration, levels: Levels, dataBytes: number): Admitted {
    if (!allows(scope, call.scope))
      throw new SojournError('SCOPE_REFUSED', `${call.name} needs the scope ${call.scope}, and the token has ${scope}`)
    const { maxInFlight } = this.#host.limits
    if (this.#inFlight >= maxInFlight)
      throw new SojournError('OVERLOADED', `${maxInFlight} requests of this client are unanswered (maxInFlight)`, {
        limit: maxInFlight,
      })
    const admitted = {
      bytes: WEIGHTS.request + 2 * dataBytes,
      isQuorum: waitsForOthers(call, levels, this.#host.levels),
    }
    if (admitted.isQuorum) this.#take('quorums', this.#quorums!, 1, 'requests wait for other regions')
    try {
      this.#take('requests', this.#requests!, admitted.bytes, 'bytes of requests are unanswered')
    } catch (error) {
      if (admitted.isQuorum) this.#quorums!.release(1)
      throw error
    }
    this.#inFlight++
    return admitted
  }

  #take(kind: Kept, budget: Budget, amount: number, description: string): void {
    const full = budget.take(amount)
    if (full === undefined) return
    this.#budgets.exceeds(kind)
    const max = Math.floor(full.max)
    throw new SojournError('OVERLOADED', `${max} ${description} (clients.limits: ${full.limit}); try again later`, {
      limit: max,
    })
  }

  answered({ bytes, isQuorum }: Admitted): void {
    this.#requests!.release(bytes)
    if (isQuorum) this.#quorums!.release(1)
    this.#inFlight--
    if (this.#isClosed) this.#closeRequests()
  }

  /** Reserves the memory for watching one more session. Returns false if there is none left. */
  watch(): boolean {
    const full = this.#watches!.take(WEIGHTS.watch)
    if (full) this.#budgets.exceeds('watches')
    return full === undefined
  }

  unwatch(): void {
    this.#watches!.release(WEIGHTS.watch)
  }

  /** Reserves the memory for a scan, until `scanned` is called. @throws OVERLOADED */
  scan(): void {
    const full = this.#scans!.take(WEIGHTS.scan)
    if (full === undefined) return
    this.#budgets.exceeds('scans')
    const max = Math.floor(full.max / WEIGHTS.scan)
    throw new SojournError('OVERLOADED', `${max} scans are running (clients.limits: ${full.limit})`, {
      limit: max,
    })
  }

  scanned(): void {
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
const waitsForOthers = ({ waits }: CallDeclaration, { read, write, after }: Levels, levels: DefaultLevels): boolean => {
  if (waits === 'none' || waits === 'any') return waits === 'any'
  return after !== undefined || isAboveLocal((waits === 'read' ? read : write) ?? levels[waits])
}

const isAboveLocal = (level: Level): boolean => level !== 'local' && level !== 1
