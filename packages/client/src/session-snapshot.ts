/**
 * A snapshot is a session as the server sent it. It decodes its data on first access, and the near cache shares it
 * between all readers.
 */
import type { Authenticated, Data, LoginInfo, Session, SessionSource } from '@sojourn/core/internal'
import { identifyAll, LazySession, readView, View } from '@sojourn/core/internal'
import { applyRevision, decodeData, deepFreeze, isDocument, type Revision, type WireLogin } from '@sojourn/wire'

interface AnsweredSession {
  readonly data: Uint8Array
  /** The identities of the objects in the data. */
  readonly objects: readonly string[]
  readonly createdAt: number
  readonly expiresAt: number
  /** The session's login and other metadata. Undefined in a list of all sessions. */
  readonly who?: WireLogin | undefined
}

/** Converts the wire form of an authentication, omitting unknown fields. */
export const authOf = ({ time, acr, amr }: NonNullable<WireLogin['auth']>): Authenticated => ({
  time,
  ...(acr !== undefined && { acr }),
  ...(amr.length > 0 && { amr }),
})

const NO_BYTES = new Uint8Array()
const NO_OBJECTS: readonly string[] = []

/**
 * Maps the data that callers have received to the other fields of its snapshot. A value must not refer to that data,
 * because V8 would then keep both until a full collection.
 */
const headersByData = new WeakMap<object, AnsweredSession & { readonly size: number }>()

export class SessionSnapshot {
  /** The size of the data. After a revision, an estimate. */
  readonly size: number
  readonly createdAt: number
  readonly expiresAt: number
  readonly metadata: WireLogin | undefined
  /** A copy, because the frame may be large, and its memory may be reused. Empty after a revision. */
  readonly #bytes: Uint8Array
  readonly #objects: readonly string[]
  #decoded: View | undefined
  isAsSaved = false

  constructor({ data, objects, createdAt, expiresAt, who: metadata }: AnsweredSession, size = data.length) {
    this.size = size
    this.#bytes = data === NO_BYTES ? data : new Uint8Array(data)
    this.#objects = objects
    this.createdAt = createdAt
    this.expiresAt = expiresAt
    this.metadata = metadata
  }

  /**
   * Returns a snapshot for data that a caller has received. Returns undefined for a copy, and so for any data with
   * dates or bytes, which callers always get as a copy.
   */
  static of(data: object): SessionSnapshot | undefined {
    const header = headersByData.get(data)
    const snapshot = header && new SessionSnapshot(header, header.size)
    if (snapshot) snapshot.#decoded = new View(data as Data)
    return snapshot
  }

  /** Returns the snapshot for an answer without data, which says that the session has the request's. */
  static asSaved(
    { createdAt, expiresAt, who }: Omit<AnsweredSession, 'data' | 'objects'>,
    data: Data,
  ): SessionSnapshot {
    const snapshot = new SessionSnapshot({ data: NO_BYTES, objects: NO_OBJECTS, createdAt, expiresAt, who })
    snapshot.#decoded = new View(data)
    snapshot.isAsSaved = true
    return snapshot
  }

  /** Applies a *revision*, the server's difference from this state. @throws FRAME_INVALID if it does not fit */
  withRevision(revision: Revision, opensUntil: number | undefined): SessionSnapshot {
    const { written, expiresAt, lastUsedAt, idleTimeoutMs, now, size } = revision
    const { subject, device, auth, sid, firstHandle } = this.metadata ?? {}
    const who = { lastUsedAt, written, subject, device, auth, sid, firstHandle, opensUntil, idleTimeoutMs, now }
    const { createdAt } = this
    const revised = new SessionSnapshot({ data: NO_BYTES, objects: NO_OBJECTS, createdAt, expiresAt, who }, size)
    revised.#decoded = new View(applyRevision(this.#view.fields, revision))
    return revised
  }

  /** Lets {@link SessionSnapshot.of} find this snapshot by data that a caller gets. */
  #linked(data: Data): Data {
    if (headersByData.has(data)) return data
    const { size, createdAt, expiresAt } = this
    headersByData.set(data, { data: NO_BYTES, objects: NO_OBJECTS, createdAt, expiresAt, who: this.metadata, size })
    return data
  }

  /** If a login or rotation has replaced the id: the time until which the old id still works. */
  get opensUntil(): number | undefined {
    return this.metadata?.opensUntil
  }

  /** When the session expires, or the id stops opening it. Milliseconds since the epoch. */
  get validUntil(): number {
    return Math.min(this.expiresAt, this.opensUntil ?? Number.POSITIVE_INFINITY)
  }

  /** The token that identifies the last write, as in `session.written`. */
  get written(): string | undefined {
    return this.metadata?.written
  }

  /** The stored document, if the server sent that. */
  get document(): Uint8Array | undefined {
    return isDocument(this.#bytes) ? this.#bytes : undefined
  }

  get #view(): View {
    if (this.#decoded) return this.#decoded
    const { document } = this
    this.#decoded = document ? readView(document, 'FRAME_INVALID') : new View(deepFreeze(decodeData(this.#bytes)))
    identifyAll(this.#decoded.fields, this.#objects)
    return this.#decoded
  }

  get fields(): Data {
    return this.#view.fields
  }

  get data(): Data {
    const { data } = this.#view
    return this.#view.isShared(data) ? this.#linked(data) : data
  }

  /** Creates the session object for a caller. @param now returns the time of the server's clock, if it is known */
  toSession<T extends object>(id: string, now?: () => number | undefined): Session<T> {
    return new LazySession<T>(new SnapshotSession(id, this, now))
  }
}

/** Supplies the fields that a `LazySession` reads on demand. */
class SnapshotSession implements SessionSource {
  readonly id: string
  /** Computed when it is read. */
  readonly handle = undefined
  readonly #snapshot: SessionSnapshot
  readonly #now: (() => number | undefined) | undefined

  constructor(id: string, snapshot: SessionSnapshot, now: (() => number | undefined) | undefined) {
    this.#now = now
    this.id = id
    this.#snapshot = snapshot
  }

  get createdAt(): number {
    return this.#snapshot.createdAt
  }

  get expiresAt(): number {
    return this.#snapshot.expiresAt
  }

  get lastUsedAt(): number {
    return this.#snapshot.metadata?.lastUsedAt ?? this.#snapshot.createdAt
  }

  get isAsSaved(): boolean {
    return this.#snapshot.isAsSaved
  }

  get isNamed(): boolean {
    const { subject, device, auth } = this.#snapshot.metadata ?? {}
    return subject !== undefined || device !== undefined || auth !== undefined
  }

  data(): Data {
    return this.#snapshot.data
  }

  fields(): Data {
    return this.#snapshot.fields
  }

  document(): Uint8Array | undefined {
    return this.#snapshot.document
  }

  identity(): LoginInfo {
    const { subject, device, auth, sid, firstHandle } = this.#snapshot.metadata!
    return { subject, device, auth: auth && authOf(auth), sid, firstHandle }
  }

  written(): string | undefined {
    return this.#snapshot.written
  }

  /** No earlier than the time in the answer, because the server's clock may have been set since its last ping. */
  now(): number | undefined {
    const now = this.#now?.()
    return now === undefined ? undefined : Math.max(now, this.#snapshot.metadata?.now ?? now)
  }

  opensUntil(): number | undefined {
    return this.#snapshot.opensUntil
  }

  idleTimeoutMs(): number | undefined {
    return this.#snapshot.metadata?.idleTimeoutMs
  }
}
