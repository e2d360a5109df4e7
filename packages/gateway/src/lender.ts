/** Answers the calls of one connection, and lets its client keep copies of sessions. */
import type { Call, LazySession, Session, SessionApi, SessionKey } from '@sojourn/core/internal'
import { resolveId, SojournError } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import {
  type Answer,
  type ClientCapability,
  type ClientRequest,
  callIn,
  type GetRequest,
  GRANTS,
  MARK_FILE_LENGTH,
  MARKS,
  type Pushed,
} from '@sojourn/wire'
import { answerOf, type Shows } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import { Holder } from './holder.js'
import type { MarkReader } from './marks.js'
import { revisionOf } from './revision.js'
import type { Watcher } from './watches.js'

/** The connection, as far as copies concern it. */
export interface Borrower extends Watcher {
  readonly can: (capability: ClientCapability) => boolean
  /** May drop the message. */
  push(message: Pushed): void
  refuse(error: SojournError): void
}

/**
 * A copy ends in one of three ways. The client of a server is told of a change. Another process of the region must
 * confirm that (`holder.ts`), unless it checks marks (`marks.ts`).
 */
export class Lender {
  readonly shows: Shows
  /** Set for a process that must drop its copies before others see a change. */
  readonly holder: Holder | undefined
  readonly #reader: MarkReader | undefined
  readonly #host: ConnectionHost
  readonly #sessions: SessionApi
  readonly #borrower: Borrower

  constructor(host: ConnectionHost, sessions: SessionApi, borrower: Borrower) {
    this.#host = host
    this.#sessions = sessions
    this.#borrower = borrower
    const { can } = borrower
    this.shows = can('identity') && (can('timeouts') ? 'timeouts' : 'identity')
    if (can(MARKS)) {
      this.#reader = {
        pushesLeft: new Uint8Array(MARK_FILE_LENGTH),
        push: (message) => borrower.push(message),
        unmarked: () => borrower.refuse(new SojournError('LINK_CLOSED', 'the file of marks cannot be written')),
      }
      host.marks!.enter(this.#reader)
    } else if (can(GRANTS)) this.holder = new Holder(host)
  }

  /**
   * Makes the call of a request. `scans.ts` answers lists.
   * @param caller marks a call that may wait for other regions
   * @throws the errors of the session API, and FRAME_INVALID for data that is none
   */
  async answer(request: ClientRequest, caller: object | undefined): Promise<Answer> {
    const { number } = request
    const call = callIn(request, caller)
    // This region may not hear of changes to a session that others supplied.
    const isKept = request.type === 'get' ? request.watch && caller === undefined : this.#release(call)
    if (isKept && request.type === 'get' && !this.#reader) return this.#watched(request, call)
    const at = request.type === 'edit' ? request.at : undefined
    const before = at === undefined ? undefined : this.#host.latest(call.key!)
    const result = await call.on(this.#sessions)
    const latest = isKept || before ? this.#latestOf(call, result as Session | undefined) : undefined
    const mark = latest && isKept && this.#reader ? this.#host.marks!.lend(call.key!, this.#reader) : undefined
    const watched = mark !== undefined || (latest !== undefined && isKept && this.#grant(call.key!))
    const revision = latest && before && before.written === at ? revisionOf(before, latest, mark) : undefined
    if (revision)
      return { type: 'revised', number, watched, opensUntil: (result as LazySession<object>).opensUntil, revision }
    return answerOf(request, result, { shows: this.shows, watched, mark })
  }

  /** A process drops its copy of a session that it writes to. Returns true if it keeps the result in its place. */
  #release({ declaration, key }: Call): boolean {
    if (!(this.holder || this.#reader) || !declaration.changes || declaration.takes[0] !== 'id') return false
    if (this.#reader) this.#host.marks!.release(key!, this.#reader)
    else this.#host.watches.release(key!, this.#borrower)
    // Copies answer reads without a level.
    return (declaration.gives === 'session' || declaration.gives === 'session?') && this.#host.levels.read === 'local'
  }

  /** Undefined if the session has changed since the call, or its shard has moved. */
  #latestOf(call: Call, session: Session | undefined): HeldState | undefined {
    const latest = session && this.#host.latest(call.key!)
    return latest?.written === session?.written ? latest : undefined
  }

  #grant(key: SessionKey): boolean {
    const { watches } = this.#host
    const watch = this.holder && watches.watch(key, this.#borrower)
    return watch !== undefined && watches.use(key, watch)
  }

  /** Reads a session, and notifies the client of the next change. */
  async #watched(request: GetRequest, call: Call): Promise<Answer> {
    const { watches } = this.#host
    const { shows } = this
    const key = call.key!
    // An older client names a session by the hash of the whole id, and would not recognise the key of an id with a secret.
    const watch = shows || resolveId(request.id).secret === undefined ? watches.watch(key, this.#borrower) : undefined
    try {
      const result = await call.on(this.#sessions)
      const watched = result !== undefined && watch !== undefined && watches.use(key, watch)
      return answerOf(request, result, { shows, watched })
    } finally {
      if (watch) watches.unwatch(key, watch)
    }
  }

  /** The connection has ended. @param isForGood the client said that it will not return */
  ended(isForGood: boolean): void {
    const forget = () => this.#host.watches.forget(this.#borrower)
    if (this.#reader) this.#host.marks!.leave(this.#reader)
    if (this.holder) this.holder.ended(isForGood, forget)
    else forget()
  }
}
