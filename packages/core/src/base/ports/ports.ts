/**
 * The interfaces (ports) through which Sojourn reaches the outside world: clock, randomness, storage and transport.
 *
 * All effects go through the ports, so a simulator that implements them controls the order of all events. The real
 * clock and randomness are in `system.ts`, the storage in @sojourn/store (`engines/`), and the transport in
 * @sojourn/replica (`websocket.ts`).
 */
import type { ErrorCode } from '../errors/errors.js'

export interface Timer {
  cancel(): void
  /**
   * Keeps the process alive until the timer fires, is cancelled, or is released. Otherwise, a process with nothing else
   * open could exit during an `await`.
   */
  hold(): void
  /** Undoes {@link hold}. */
  release(): void
}

export interface Clock {
  /** Wall-clock time, milliseconds since the Unix epoch. It may jump forwards and back. */
  now(): number
  /** Milliseconds since an arbitrary start, which never decrease. May have a fraction. */
  monotonic(): number
  /** Milliseconds since boot, including time in suspension, which `monotonic` may not count. Undefined if unknown. */
  uptime?(): number | undefined
  /** The total milliseconds for which the event loop has waited for events. Undefined if unknown. */
  idleTime?(): number | undefined
  /** Calls once after `delayMs`. The process may exit before, unless {@link Timer.hold} is called. */
  after(delayMs: number, callback: () => void): Timer
  /** Calls once on a later tick of the event loop, after pending I/O. */
  soon(callback: () => void): void
  /** Calls once after the current code, before I/O. Used to batch the messages of one tick. */
  endOfTurn(callback: () => void): void
}

export interface Random {
  /** Unpredictable bytes, for ids and nonces. */
  bytes(count: number): Uint8Array
}

/** A journal entry, which may be corrupt. */
export interface JournalEntry {
  /** Numbers start at 1 and have no gaps. */
  readonly number: number
  /** Undefined if the entry is corrupt. */
  readonly bytes: Uint8Array | undefined
}

/** An append-only log of commits, whose beginning can be dropped. */
export interface Journal {
  /** The number of the last entry; 0 if there never was one. */
  readonly head: number
  /** The size of the entries that are not dropped. */
  readonly bytes: number
  /**
   * Appends an entry atomically. `after` must be the head, which detects a second writer.
   * @param isEssential true for an entry that a full storage should accept if it can, such as one with a logout or a
   * purge. The store needs such entries to open, to serve and to free space
   * @returns undefined if the entry is written, or a promise if that takes longer. A written entry survives the end of
   * the process
   * @throws STORE_FENCED if `after` is not the head; STORE_FAILED, with `mayHaveApplied` if the entry may have been
   * written
   */
  append(after: number, bytes: Uint8Array, isEssential?: boolean): Promise<void> | undefined
  /** Resolves when all earlier entries survive a power failure. @throws STORE_FAILED */
  sync(): Promise<void>
  /** Yields the entries after a number, in order and in chunks. After the first append, it needs `readsAnytime`. */
  read(after: number): AsyncIterable<readonly JournalEntry[]>
  /** True if entries can be read during appends, so that others can follow the journal. Default: false. */
  readonly readsAnytime?: boolean
  /** Drops entries up to a number. Some may be kept until a later entry is dropped. */
  drop(through: number): Promise<void>
}

export type RowWrite =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array }

export type Row = readonly [key: Uint8Array, value: Uint8Array]

/** An ordered map of byte strings. */
export interface Rows {
  /** The latest written value, directly or as a promise. @throws STORE_FAILED */
  get(key: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined>
  /**
   * Returns the values of several keys, in order. Implement it if each read needs the network: the store then batches
   * the reads of one tick, and never calls {@link get}.
   */
  getMany?(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]>
  /**
   * Writes atomically, in the order of the calls.
   * @param sync wait until this and all earlier writes survive a power failure
   * @throws STORE_FENCED if another owner has opened the storage since, or if earlier writes were lost in a failover;
   * STORE_FAILED, STORE_CORRUPT, after which a later write may succeed
   */
  write(writes: readonly RowWrite[], sync: boolean): Promise<void>
  /** Yields all rows in the order of their keys' bytes, in chunks. Only valid before the first write: see ADR 13. */
  scan(): AsyncIterable<readonly Row[]>
  /**
   * Removes replaced and deleted data from the files while reads and writes continue. Ends early if the storage is
   * closed. An engine that never keeps such data may omit it.
   * @param liveBytes an estimate of the rows that will remain, given when the storage is full
   * @throws STORE_FAILED
   */
  compact?(liveBytes?: number): Promise<void>
  /**
   * The space that is left for the rows and journals of all shards: 0 while the storage is full, and undefined if it is
   * unknown. It is called often, so a database returns its latest measurement.
   */
  freeBytes?(): number | undefined
  /** Sets how many bytes of writes an engine may buffer in memory: `limits.maxWriteBufferBytes`. */
  limitBuffer?(maxBytes: number): void
  /** @internal Sets the further bytes that the buffer of a directory with split rows may take. */
  lendToBuffer?(bytes: number): void
  /** The memory that the engine's buffers take now, in bytes. */
  bufferBytes?(): number
  /** @internal Set for a directory. The store then splits large rows into heads and bodies. */
  readonly local?: LocalRows | undefined
}

/** @internal The further operations of rows on a local disk. Ranges include `start`, and exclude `end`. */
export interface LocalRows {
  /** Returns the values of several keys, without blocking the thread. @throws as `Rows.get`, if any read fails */
  readonly getMany: (keys: readonly Uint8Array[]) => Promise<readonly (Uint8Array | undefined)[]>
  /** Returns the first or the last key in a range, or undefined if it has none. */
  readonly keyAt: (edge: 'first' | 'last', start: Uint8Array, end: Uint8Array) => Promise<Uint8Array | undefined>
  /** Frees the space of the deleted rows in a range. Unlike `Rows.compact`, it may leave a few of them in the files. */
  readonly compactRange: (start: Uint8Array, end: Uint8Array) => Promise<void>
  /** Like `Rows.freeBytes`, if the caller could delete this many bytes at any time. */
  readonly freeBytes: (deletableBytes: number) => number | undefined
  /** Checks that there is space to rewrite this many bytes. @throws STORE_FAILED */
  readonly checkSpace: (bytes: number) => void
  readonly buffer?: WriteBuffer | undefined
}

/** @internal The memory in which an engine collects writes, until it flushes them to sorted files called *tables*. */
export interface WriteBuffer {
  /** The size at which the engine ends a table. */
  readonly tableBytes: number
  /** True if less than a table's bytes would be left after these writes. */
  readonly isNearlyFullWith: (writes: readonly RowWrite[]) => boolean
  /** Begins a flush, so that later writes go into a new buffer. */
  readonly flush: () => void
}

/**
 * The storage of a replica: a journal for commits, and rows that are written in the background. Byte strings must not
 * be modified after they were passed in or returned. A location has one owner: a second one is refused with
 * STORE_LOCKED, or takes over, after which the former one cannot write. `sojourn/engines` tests an engine.
 */
export interface Storage {
  readonly journal: Journal
  readonly rows: Rows
  /** Identifies the files, so that a clone has a different value. Undefined if the engine cannot tell. */
  readonly place?: string | undefined
  /** True if the location contained a store whose files are gone. Undefined if the engine does not know. */
  readonly isEmptied?: boolean | undefined
  /** @internal Set if any row may be missing or outdated, because a file was damaged. */
  readonly rowLoss?: RowLoss | undefined
  close(): Promise<void>
}

/** @internal A loss of rows. Every opening reports it, until it is forgotten. */
export interface RowLoss {
  /**
   * The damaged part. A `block` of a table is found while the store runs. A `truncated` table was dropped only because
   * peers can replace it. That becomes `index` if the saved index, which reveals outdated rows, was lost with it.
   */
  readonly cause: 'table' | 'log' | 'block' | 'truncated' | 'index'
  /** Changes the cause to `index`, also for later openings. @throws STORE_FAILED */
  markIndexLost(): RowLoss
  forget(): void
}

export interface StorageOpenOptions {
  /** True if other regions can replace the rows of a damaged file, so that the engine may open without it. */
  readonly hasPeers?: boolean | undefined
}

export interface StorageEngine {
  /**
   * @param region the owner, recorded at the first opening; undefined accepts any
   * @throws STORE_LOCKED, STORE_FOREIGN if it belongs to another region, STORE_CORRUPT, STORE_FORMAT, STORE_FAILED
   */
  open(location: string, region?: string, options?: StorageOpenOptions): Promise<Storage>
}

/** Classifies why a connection failed, for failures that have no error code. */
export const CONNECTION_FAULTS = [
  'refused',
  'unknown-host',
  'unreachable',
  'reset',
  'timeout',
  'not-websocket',
  'http-status',
  'tls',
  'other',
] as const
export type ConnectionFault = (typeof CONNECTION_FAULTS)[number]

/** The events of a connection. `closed` is called exactly once, as the last one. */
export interface ConnectionHandler {
  /** The connection is ready for `send`. */
  opened(): void
  received(frame: Uint8Array): void
  /** True if `received` keeps no view of a frame, so that the transport may reuse its memory. */
  readonly borrowsFrames?: boolean
  /** Some buffered data has been sent, so `bufferedBytes` has decreased. */
  drained(): void
  /**
   * @param why a human-readable reason, from the other side or the operating system
   * @param code the fault that this side found in the connection
   * @param fault the reason if the connection was not closed regularly
   */
  closed(why: string, code?: ErrorCode, fault?: ConnectionFault): void
}

/** An ordered stream of frames to a peer. */
export interface Connection {
  send(frame: Uint8Array): void
  /** Bytes passed to `send` that are still in this process. */
  readonly bufferedBytes: number
  /** Closes the connection and sends the reason, at most 100 characters. `closed` follows within a limited time. */
  close(why: string): void
  /**
   * The path and query that the other side dialed, on accepted connections. A region of several shards needs it, and a
   * transport for replicas only may omit it.
   */
  readonly url?: string | undefined
  /** Reads nothing until `resume`. Transports without flow control omit both. */
  pause?(): void
  resume?(): void
  /**
   * Called once the other side is authenticated. Until then, a transport may limit its data, or evict it in favor of
   * newer connections. Transports without unauthenticated connections omit it.
   */
  authenticated?(): void
  /**
   * Returns the reason why the other side may not act as this region, for example because of its certificate, or
   * undefined if it may. The reason may begin with an error code. Transports without such information omit it.
   */
  refusalOf?(region: string): string | undefined
  /** Adds the cause to the message of a timeout, if the transport knows it, such as a slow DNS lookup. */
  explainTimeout?(message: string): string
}

export interface Listener {
  readonly address: { readonly host: string; readonly port: number }
  /** The number of unauthenticated connections, and of those evicted in favor of newer ones. */
  readonly unauthenticated?: { readonly connections: number; readonly evicted: number }
  close(): Promise<void>
}

export interface TransportOptions {
  readonly maxFrameBytes: number
  /** The time limit for establishing a connection. */
  readonly connectTimeoutMs: number
  /** The limit of unauthenticated connections to a listener. */
  readonly maxHandshakes: number
  /** The limit of unauthenticated connections from one address. */
  readonly maxHandshakesPerAddress: number
  /** For a dial: one of {@link Transport.addressesOf} its URL. Default: any. */
  readonly address?: string | undefined
}

export interface Transport {
  dial(url: string, handler: ConnectionHandler, options: TransportOptions): Connection
  /** Returns the addresses of a URL's host. Without this method, a replica does not look there for a second cluster. */
  readonly addressesOf?: ((url: string) => Promise<readonly string[]>) | undefined
  /** @param accept called with each new, open connection; returns its handler */
  listen(
    at: { readonly host: string; readonly port: number },
    accept: (connection: Connection) => ConnectionHandler,
    options: TransportOptions,
  ): Promise<Listener>
}
