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
  type Pushed,
  STAMP_FILE_LENGTH,
  VERSION_STAMPS,
} from '@sojourn/wire'
import { answerOf, type Shows } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import { ReadLease } from './read-lease.js'
import { revisionOf } from './revision.js'
import type { StampReader } from './version-stamps.js'
import type { Watcher } from './watches.js'

/** The connection, as far as copies concern it. */
export interface Subscriber extends Watcher {
  readonly can: (capability: ClientCapability) => boolean
  /** May drop the message. */
  push(message: Pushed): void
  refuse(error: SojournError): void
}

/**
 * A copy ends in one of three ways. The client of a server is told of a change. Another process of the region must
 * confirm that (`holder.ts`), unless it checks marks (`marks.ts`).
 */
export class CacheTracker {
  readonly shows: Shows
  /** Set for a process that must drop its copies before others see a change. */
  readonly readLease: ReadLease | undefined
  readonly #reader: StampReader | undefined
  readonly #host: ConnectionHost
  readonly #sessions: SessionApi
  readonly #borrower: Subscriber

  constructor(host: ConnectionHost, sessions: SessionApi, borrower: Subscriber) {
    this.#host = host
    this.#sessions = sessions
    this.#borrower = borrower
    const { can } = borrower
    this.shows = can('identity') && (can('timeouts') ? 'timeouts' : 'identity')
    if (can(VERSION_STAMPS)) {
      this.#reader = {
        pushesLeft: new Uint8Array(STAMP_FILE_LENGTH),
        push: (message) => borrower.push(message),
        onStampsLost: () => borrower.refuse(new SojournError('LINK_CLOSED', 'the file of marks cannot be written')),
      }
      host.versionStamps!.enter(this.#reader)
    } else if (can(GRANTS)) this.readLease = new ReadLease(host)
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
    const mark = latest && isKept && this.#reader ? this.#host.versionStamps!.grant(call.key!, this.#reader) : undefined
    const watched = mark !== undefined || (latest !== undefined && isKept && this.#grant(call.key!))
    const revision = latest && before && before.written === at ? revisionOf(before, latest, mark) : undefined
    if (revision)
      return { type: 'revised', number, watched, opensUntil: (result as LazySession<object>).opensUntil, revision }
    return answerOf(request, result, { shows: this.shows, watched, versionStamp: mark })
  }

  /** A process drops its copy of a session that it writes to. Returns true if it keeps the result in its place. */
  #release({ declaration, key }: Call): boolean {
    if (!(this.readLease || this.#reader) || !declaration.changes || declaration.takes[0] !== 'id') return false
    if (this.#reader) this.#host.versionStamps!.release(key!, this.#reader)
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
    const watch = this.readLease && watches.watch(key, this.#borrower)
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
    if (this.#reader) this.#host.versionStamps!.leave(this.#reader)
    if (this.readLease) this.readLease.ended(isForGood, forget)
    else forget()
  }
}
