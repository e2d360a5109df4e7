/**
 * Runs the calls of one connection, and tracks which sessions its client caches, so that each cached copy is
 * invalidated when its session changes (ADR 26). A client is a remote app, or another process of this region.
 */
import type { Call, LazySession, Session, SessionApi } from '@sojourn/core/internal'
import { fieldsOf, resolveId, SojournError, withContext } from '@sojourn/core/internal'
import type { HeldState } from '@sojourn/replica'
import {
  type Answer,
  type ClientCapability,
  type ClientRequest,
  callFromRequest,
  type EditsRequest,
  type GetRequest,
  type PushedRevision,
  STAMP_FILE_LENGTH,
  VERSION_STAMPS,
} from '@sojourn/wire'
import { answerOf, hasDocuments, revisionOf, SESSION_DETAILS, type SessionDetail } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import type { StampReader } from './version-stamps.js'
import type { Watcher } from './watches.js'

const LOCAL_READ = { read: 'local' } as const

/** The parts of a connection that are needed to keep its client's cache up to date. */
export interface Subscriber extends Watcher {
  /** Returns true if both sides have agreed on this protocol capability. */
  readonly can: (capability: ClientCapability) => boolean
  /** Sends an update to a cached copy. It is only an optimization, and may be dropped. */
  push(message: PushedRevision): void
  /** Closes the connection, and sends the reason. */
  refuse(error: SojournError): void
}

/**
 * The kind of client decides about its copies:
 * - A remote client is notified of a change, and nobody waits for it (`Watches`).
 * - A process in the same directory checks a counter in a shared file before each use of its copy (`VersionStamps`).
 * - Any other process of the region gets no copy, because each write would have to wait for it.
 */
export class CacheTracker {
  readonly sessionDetail: SessionDetail
  readonly #stampReader: StampReader | undefined
  readonly #host: ConnectionHost
  readonly #sessions: SessionApi
  readonly #subscriber: Subscriber

  constructor(host: ConnectionHost, sessions: SessionApi, subscriber: Subscriber) {
    this.#host = host
    this.#sessions = sessions
    this.#subscriber = subscriber
    const { can } = subscriber
    this.sessionDetail = can('identity') && SESSION_DETAILS.find(can)!
    if (can(VERSION_STAMPS)) {
      this.#stampReader = {
        pushesLeft: new Uint8Array(STAMP_FILE_LENGTH),
        push: (message) => subscriber.push(message),
        onStampsLost: () =>
          subscriber.refuse(new SojournError('LINK_CLOSED', 'the file of version stamps cannot be written')),
      }
      host.versionStamps!.enter(this.#stampReader)
    }
  }

  /**
   * Runs the call in a request, and builds its answer. Listings go to `scans.ts` instead.
   * @param caller set if the call may wait for other regions. `host.abandon(caller)` cancels that wait
   * @throws the errors of the session API, and FRAME_INVALID for invalid session data
   */
  async answer(request: ClientRequest, caller: object | undefined): Promise<Answer> {
    const { number } = request
    const lacksBase = request.type === 'edits' && request.base === undefined
    const dataRead = lacksBase ? await this.#dataAt(request) : undefined
    if (lacksBase && dataRead === undefined) return { type: 'needsBase', number }
    const call = callFromRequest(request, caller, dataRead)
    // A quorum read is not cached, because this region may miss changes to a session that other regions supplied.
    const shouldCache = request.type === 'get' ? request.watch && caller === undefined : this.#releaseCopyForWrite(call)
    if (shouldCache && request.type === 'get' && !this.#host.versionStamps) return this.#readAndWatch(request, call)
    // An edit names the version that the client has. If that was the latest one, the answer can be just a difference.
    // A client without `documents` would share the dates and bytes of revised data between its callers.
    const baseVersion = request.type === 'edits' && hasDocuments(this.sessionDetail) ? request.at : undefined
    const before = baseVersion === undefined ? undefined : this.#host.latestStateOf(call.key!)
    const result = await call.on(this.#sessions)
    const latest = shouldCache || before ? this.#stateOfResult(call, result as Session | undefined) : undefined
    const versionStamp =
      latest && shouldCache && this.#stampReader
        ? this.#host.versionStamps!.grant(call.key!, this.#stampReader)
        : undefined
    const watched = versionStamp !== undefined
    const revision =
      latest && before && before.written === baseVersion ? revisionOf(before, latest, versionStamp) : undefined
    if (revision)
      return { type: 'revised', number, watched, opensUntil: (result as LazySession<object>).opensUntil, revision }
    return answerOf(request, result, { detail: this.sessionDetail, watched, versionStamp })
  }

  /** Returns the session's data, if it is still the data that the client has edited. */
  async #dataAt({ id, at, choices }: EditsRequest): Promise<object | undefined> {
    const options = choices.batch === undefined ? LOCAL_READ : withContext(LOCAL_READ, { batch: choices.batch })
    const session = await this.#sessions.get(id, options)
    return at !== undefined && session?.written === at ? fieldsOf(session) : undefined
  }

  /** A process of the region drops its copy when it writes a session. Returns true if it may cache the result. */
  #releaseCopyForWrite({ declaration, key }: Call): boolean {
    if (!this.#stampReader || !declaration.changes || declaration.parameters[0] !== 'id') return false
    this.#host.versionStamps!.release(key!, this.#stampReader)
    // Copies serve reads at the default level, so they are useful only if that is `local`.
    return (
      (declaration.returns === 'session' || declaration.returns === 'session?') && this.#host.levels.read === 'local'
    )
  }

  /** Returns the in-memory state that a call returned. Undefined if the session has changed or moved since. */
  #stateOfResult(call: Call, session: Session | undefined): HeldState | undefined {
    const latest = session && this.#host.latestStateOf(call.key!)
    return latest?.written === session?.written ? latest : undefined
  }

  /** Reads a session, and subscribes the client to its next change. The watch comes first, so no change is missed. */
  async #readAndWatch(request: GetRequest, call: Call): Promise<Answer> {
    const { watches } = this.#host
    const { sessionDetail } = this
    const key = call.key!
    // An older client keys its cache by the hash of the whole id, so it would miss invalidations of ids with a secret.
    const watch =
      sessionDetail || resolveId(request.id).secret === undefined ? watches.watch(key, this.#subscriber) : undefined
    try {
      const result = await call.on(this.#sessions)
      const watched = result !== undefined && watch !== undefined && watches.use(key, watch)
      return answerOf(request, result, { detail: sessionDetail, watched })
    } finally {
      if (watch) watches.unwatch(key, watch)
    }
  }

  onConnectionEnded(): void {
    if (this.#stampReader) this.#host.versionStamps!.leave(this.#stampReader)
    this.#host.watches.forget(this.#subscriber)
  }
}
