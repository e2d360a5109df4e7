/**
 * The quorum reads of a client's updates.
 *
 * The updates of a session wait for each other in the client. If each then took a round trip to other regions, their
 * waits would add up. But a read that *begins* after an update was made is as good as that update's own. So the client
 * remembers its latest reads, and one of them serves all updates that were already waiting.
 */
import { isSojournError } from '@sojourn/core'
import { contextOf, includesWrite, MAX_PRIOR_READ_MS, optionalDuration, withContext } from '@sojourn/core/edge'
import type { Level, ReadOptions, Session, UpdateOptions } from '@sojourn/core/internal'
import type { CallTransport, ReadSession, WriteUpdate } from './transport.js'

/** A read is needed only until the queue behind it has been sent, so the client forgets all at this number. */
const MAX_RECENT_READS = 1_024

interface RecentRead {
  /** The read serves the updates that were made before this monotonic time. */
  readonly servesUntil: number
  /** The write position of the session, if there was one. */
  readonly written?: string | undefined
  /** Set if the read has missed its quorum. */
  readonly error?: unknown
}

/** The latest reads of a client, by their levels and session ids. */
export type RecentReads = Map<string, RecentRead>

/** The reads of one update. */
export class UpdateReads {
  readonly deadline: number
  readonly #transport: CallTransport
  readonly #recent: RecentReads
  readonly #id: string
  readonly #options: UpdateOptions
  readonly #madeAt: number

  constructor(transport: CallTransport, recent: RecentReads, id: string, options: UpdateOptions = {}) {
    this.#transport = transport
    this.#recent = recent
    this.#id = id
    this.#options = options
    this.#madeAt = this.#now - (contextOf(options).waitedMs ?? 0)
    this.deadline = transport.deadline(optionalDuration(options.timeout, 'timeout'))
  }

  get #now(): number {
    return this.#transport.clock.monotonic()
  }

  /** Takes the update's place in the order, and reads the session at the level `local`. */
  begin(write: WriteUpdate): Promise<Session<object>> {
    return this.#transport.readForUpdate(this.#id, this.deadline, contextOf(this.#options).batch, write)
  }

  /** Reads again, and keeps that place. */
  reread(options: ReadOptions, write: WriteUpdate): Promise<Session<object>> {
    const { batch } = contextOf(this.#options)
    const readOptions = withContext({ timeout: this.#options.timeout, ...options }, { batch, skipsPeers: true })
    return this.#transport.reread(this.#id, readOptions, this.deadline, write)
  }

  /**
   * Returns a function that passes a local state on to `write` if it is known to include a read at this level, and
   * otherwise makes that read. Behind a load balancer, each state may be from another region.
   * @param level undefined for the server's default
   */
  atLevel(level: Level | undefined): (local: ReadSession | undefined, write: WriteUpdate) => Promise<Session<object>> {
    const timeoutMs = optionalDuration(this.#options.timeout, 'timeout')
    const timeout = timeoutMs && Math.min(timeoutMs, MAX_PRIOR_READ_MS)
    const name = `read ${level} ${timeout} ${this.#id}`
    let used: RecentRead | undefined
    return async (local, write) => {
      used ??= this.#find(name)
      if (used?.error) throw used.error
      if (used && (local ? includes(local, used) : used.written === undefined)) return write(local)
      const servesUntil = this.#now
      used = undefined
      try {
        return await this.reread({ read: level, timeout }, (session) => {
          used = this.#remember(name, { servesUntil, written: session?.written })
          return write(session)
        })
      } catch (error) {
        // A miss also fails the updates that were made during the read, because a logout may be waiting behind them.
        if (!used && isSojournError(error, 'QUORUM_UNMET')) this.#remember(name, { servesUntil: this.#now, error })
        throw error
      }
    }
  }

  /** True if this state includes a read that the server has made before an earlier write, so that it need not repeat it. */
  hasPriorRead(local: ReadSession): boolean {
    return includes(local, this.#find(this.#priorReadName))
  }

  /**
   * Remembers the prior read that the server makes for a write without `readAt`, so that the updates which are already
   * waiting can skip theirs. Call it right after that write was sent.
   */
  trackPriorRead(answer: Promise<Session<object>>): void {
    // Over a socket, the server may serve this write with an older read, which would be too old for the updates that
    // were made since. It shares its reads by itself, so the client need not remember them.
    if (!this.#transport.isConnectionless) return
    const servesUntil = this.#now
    answer.then(
      ({ written }) => this.#remember(this.#priorReadName, { servesUntil, written }),
      () => {},
    )
  }

  get #priorReadName(): string {
    return `write ${this.#options.write} ${this.#id}`
  }

  #find(name: string): RecentRead | undefined {
    const read = this.#recent.get(name)
    return read && this.#madeAt < read.servesUntil ? read : undefined
  }

  #remember(name: string, read: RecentRead): RecentRead {
    if (this.#recent.size >= MAX_RECENT_READS) this.#recent.clear()
    this.#recent.set(name, read)
    return read
  }
}

const includes = ({ written = '' }: ReadSession, read: RecentRead | undefined): boolean =>
  read?.written !== undefined && includesWrite(written, read.written)
