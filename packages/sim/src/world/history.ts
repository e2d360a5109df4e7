/**
 * The history of a world (one simulated run): every call with its answer, every fault and data loss, and samples of the
 * regions' state. It is the only input of the checkers, the functions that test a run against the specification.
 * Times are simulated milliseconds since the start of the run, unless they belong to a wall clock.
 */
import type { Level } from '@sojourn/core/internal'
import type { MovesHistory } from '../moves/history.js'
import type { BatchStep, Role } from '../processes/plan.js'
import type { ArrayEdit, OperationKind } from './plan.js'

/**
 * A session as its users know it. Rotating an id that a client chose creates another session; otherwise the session
 * gets another id.
 */
export interface ObservedSession {
  /** The session's label in transcripts, such as `s1`. */
  readonly name: string
  /** The latest id. Known after the creation has returned, or from the start if the client chose it. */
  id: string | undefined
  /** True if clients choose the id, so that two creations may collide. */
  readonly ownId: boolean
  /** The data that the session inherited from the one whose rotation created it; otherwise undefined. */
  base: SessionData | undefined
}

/** An element of the array `list`. Its id is unique. */
export interface ListElement {
  readonly id: string
  readonly note?: string
  readonly count: number
}

/** The effect of one edit on the array, in terms of element ids. */
export interface ArrayEffect {
  /** The elements that the array had when the edit read it. */
  readonly read: readonly string[]
  readonly inserted: readonly string[]
  readonly removed: readonly string[]
  /** The previous state of the element whose field was changed, if any. */
  readonly changed?: ListElement | undefined
  /** True if the call listed the array in `merge`. Otherwise, a changed element is written as one value. */
  readonly isDeclared?: boolean
}

/**
 * The session data of simulated users: registers (fields that hold one value), a cart, an array, a counter, and a
 * `user` object that is always assigned whole. Every field of `user` holds the user's name, so a mixture of two
 * assignments is detectable.
 */
export interface SessionData {
  readonly user?: { readonly [field: string]: string }
  readonly cart?: { readonly [item: string]: number }
  readonly list?: readonly ListElement[]
  /** The counter. */
  readonly n?: number
  readonly [register: string]: unknown
}

/**
 * The result of a call.
 * - `absent`: it found no session.
 * - `unmet`: it was applied in its region, but missed its quorum.
 * - `refused`: it failed, and was certainly not applied.
 * - `crashed`: the caller cannot know whether it was applied.
 */
export type Outcome = 'pending' | 'ok' | 'absent' | 'unmet' | 'refused' | 'crashed'

/** A session as a call returned it. */
export interface Observation {
  readonly data: SessionData
  readonly createdAt: number
  readonly expiresAt: number
}

/** One call of a user, with its result. */
export interface Operation {
  /** The number of the plan's step. Written values contain it. */
  readonly n: number
  readonly kind: OperationKind
  /** The name of the simulated user. */
  readonly client: string
  /** The region that served the call; empty if no server answered an app. */
  region: string
  /** Identifies the process that served the call. It grows with each restart. */
  incarnation: number
  /** The number of the called process, if the region has several. Another process may have produced the answer. */
  readonly process?: number | undefined
  /** The app whose client made the call. */
  readonly app?: string | undefined
  /** The number of the connection that carried the answer, or that filled the near cache. */
  connection?: number | undefined
  /** True if the answer came from the near cache. */
  isCached?: boolean | undefined
  /** For a cached answer: the earliest time whose state it may show. */
  asOf?: number | undefined
  /** True if the draft function (the callback of `update`) read in one region, and its write went to another. */
  foundElsewhere?: boolean | undefined
  /** The time by which the client must finish the call. Pauses of its process extend it. */
  dueAt?: number | undefined
  readonly session: ObservedSession
  /** The id that the call used. Undefined for a creation with a generated id. */
  readonly usedId: string | undefined
  readonly level: Level
  /** The number of regions that the level requires, given the members that the region knew. */
  need: number
  /** The number of regions that the called region knew, including itself. */
  members: number
  /** For `set` and `save`: the written register. */
  readonly field?: string | undefined
  /** For `increment`: the amount. */
  readonly by?: number | undefined
  /** The written value or item. */
  readonly value?: string | undefined
  /**
   * Set for an array edit and for the creation of an array. `attempts` has the effect of each run of the draft
   * function. `base` is the earlier call whose answer a slow request edited.
   */
  readonly array?: { readonly edit: ArrayEdit; readonly base?: Operation; readonly attempts: ArrayEffect[] } | undefined
  /** For `create`: the session's own idle timeout. */
  readonly idleMs?: number | undefined
  readonly timeoutMs: number
  readonly invokedAt: number
  returnedAt: number | undefined
  /** The lowest and the highest value of the region's wall clock during the call. */
  wallLow: number
  wallHigh: number
  /** True if the clock was off by more than regions tolerate. The deadlines that it set are then not checked. */
  hadWrongClock: boolean
  outcome: Outcome
  /** The error code, if the call failed. */
  code: string | undefined
  /** The value that a draft function read: the register's previous value, or the cart item that it removed. */
  found: unknown
  /** The session that the call returned. */
  seen: Observation | undefined
  /** For `end`: true if the session was live. */
  wasAlive: boolean | undefined
  /** For `rotate`: the new session, if the id was chosen by a client. */
  successor: ObservedSession | undefined
  /** For `create` and `rotate`: the new id. */
  madeId: string | undefined
}

/** A client's call as the server saw it: the call that the server made on its replica. */
export interface ServedCall {
  readonly region: string
  readonly incarnation: number
  readonly kind: string
  /** The session's id. For a creation with a generated id, it is set when the call returns. */
  id: string | undefined
  /** The number of the plan's step, if the written data identifies it. */
  readonly n: number | undefined
  /** The start of the call. `until` is its end, and stays undefined if the server dies first. */
  readonly from: number
  until: number | undefined
  /**
   * `stale`: the write of an update was refused, because the session had changed. `unknown`: a retry was refused,
   * because the store may have lost write ids.
   */
  outcome: 'pending' | 'ok' | 'absent' | 'stale' | 'unknown' | 'failed'
  /** The caller and number of its write id, if it has one. */
  readonly writeId: string | undefined
  /** True if its client has marked it as a retry. */
  readonly isRepeated: boolean
  /** True if it made a commit, which a recognized retry does not. */
  hasCommitted: boolean
  /** The returned session, in the form of `canonicalText`. */
  answerText: string | undefined
}

/** Keys that a region committed together. */
export interface CommitRecord {
  readonly at: number
  readonly region: string
  readonly incarnation: number
  readonly keys: readonly string[]
}

/** The time during which a client was connected to a server. */
export interface ConnectionRecord {
  readonly app: string
  readonly region: string
  readonly incarnation: number
  readonly from: number
  until: number | undefined
}

/** A fault of an app, or between it and a region. */
export interface AppFaultWindow {
  readonly app: string
  readonly region: string
  readonly from: number
  readonly until: number
}

/** The state of a client after everything has settled. */
export interface AppState {
  readonly app: string
  readonly region: string | undefined
  /** The region that the client should use; undefined if that server limits its connections. */
  readonly nearest: string | undefined
  /** The number of calls that still wait for an answer. */
  readonly inFlight: number
}

/** Memory that a server still uses after all clients have left. */
export interface ListenerState {
  readonly region: string
  readonly usage: { readonly [label: string]: number }
}

/** The history of clients, if the world has any. */
export interface ClientHistory {
  readonly servedCalls: readonly ServedCall[]
  readonly commits: readonly CommitRecord[]
  readonly connections: readonly ConnectionRecord[]
  readonly faultWindows: readonly AppFaultWindow[]
  /** The maximum age of each app's near-cache data, in simulated milliseconds. */
  readonly maxStaleMs: { readonly [app: string]: number }
  /** The state of each app's client after the regions have settled. */
  readonly settledApps: readonly AppState[]
  /** The memory that each server still uses after all clients have left. */
  readonly leftovers: readonly ListenerState[]
  /** Connections that one side closed because it could not accept the other's messages. */
  readonly protocolErrors: readonly string[]
  /** Regions whose reply cache is large enough to keep every answer for as long as a call lasts. */
  readonly withFullReplyCache: readonly string[]
}

/** Records that a process opened a shard of its region. */
export interface ShardOpening {
  readonly region: string
  /** The name of the storage: a location, or a split within it. */
  readonly storeName: string
  readonly shard: number
  readonly incarnation: number
  readonly at: number
  readonly role: Role
  /** The time of the last write that the storage accepted from this opening; undefined if there is none. */
  lastWriteAt: number | undefined
}

/** The answer to one call of a batch: session data, a flag that says if the session existed, or an error code. */
export type BatchReply = { readonly data: SessionData } | { readonly was: boolean } | { readonly code: string }

/** A batch (calls made at once, without awaiting each other) whose calls were all answered. */
export interface Batch {
  readonly step: BatchStep
  readonly from: number
  readonly until: number
  readonly replies: readonly BatchReply[]
  /** The reads of the batch's sessions after all answers, indexed by session number. */
  readonly finalReads: readonly BatchReply[]
}

/** The history that is specific to regions of several processes with randomly drawn options. */
export interface OptionsHistory {
  readonly batches: readonly Batch[]
  readonly maxPerSubject: number | undefined
  /** True if logins beyond `maxPerSubject` are refused, instead of ending older ones. */
  readonly refusesLogins: boolean
  /** The sessions of the subject that batches share, in each region, after the regions have settled. */
  readonly sharedSubjectHandles: { readonly [region: string]: readonly string[] }
  /** The events that each region's sink received, as `kind key`. Undefined without a sink. */
  readonly events: { readonly [region: string]: ReadonlySet<string> } | undefined
}

/** Data that an injected fault destroyed on a region's disk. Checkers excuse the missing writes that it explains. */
export interface Loss {
  readonly region: string
  /** The time of the fault. */
  readonly at: number
  /** Writes from this time on may be lost, in simulated milliseconds. */
  readonly from: number
  /** The key of the session, or undefined for all. */
  readonly key?: string | undefined
  /** Writes acknowledged before this time were in every region, so this region recovers them when it catches up. */
  readonly replicatedBefore?: number | undefined
  /** The time when every region held everything again; undefined if that was not observed. */
  readonly recoveredAt?: number | undefined
  /** The fault that caused the loss, such as `power` or `restore`. */
  readonly cause: string
}

/** The period in which a fault was active. Checkers excuse calls that fail during it, or soon afterwards. */
export interface FaultWindow {
  /** The affected region; undefined for faults between regions. */
  readonly region?: string | undefined
  /** The affected network directions, as `from>to`. */
  readonly ways: readonly string[]
  readonly from: number
  readonly until: number
  /** True if the fault only stops processes, which closes their connections. */
  readonly isStop?: boolean
  /** Set for a bad day: the time from which the region's calls must succeed despite the fault. */
  readonly mustServeFrom?: number | undefined
}

/** Records that a region opened its store. Each such start is an incarnation, and has its own feed of commits. */
export interface IncarnationRecord {
  readonly region: string
  readonly at: number
  readonly incarnation: number
  readonly feed: string
  /** The number of commits in the feed. */
  readonly head: number
}

/** The status of one replica, sampled at regular intervals. */
export interface StateSample {
  readonly at: number
  readonly region: string
  readonly incarnation: number
  /** The id of the replica's own sequence of commits. `head` is its length. */
  readonly feed: string
  readonly head: number
  /** The number of commits that the replica holds of each feed. */
  readonly vector: { readonly [feed: string]: number }
  readonly pendingCommits: number
  readonly pendingQuorums: number
  readonly recentBytes: number
  readonly cacheEntries: number
  readonly cacheBytes: number
  readonly bufferedBytes: number
  readonly uncheckpointedBytes: number
  /** The memory that a server uses for clients, with its limits. */
  readonly memoryUse?: { readonly [label: string]: readonly [value: number, bound: number] }
  /** The number of rows on disk by the first character of their key (`r` for sessions); undefined if unknown. */
  readonly diskRows: { readonly [kind: string]: number } | undefined
}

/** The state of a region at the end of a phase. */
export interface FinalState {
  readonly region: string
  /** The live sessions, by name. */
  readonly sessions: ReadonlyMap<string, Observation>
  /** The hash of each live session's record, which also covers its heads. Missing for regions of several processes. */
  readonly versions?: ReadonlyMap<string, unknown>
  /** Keys of sessions that no user created. */
  readonly unknownKeys: readonly string[]
  /** The counts that the region reports about itself. `pending` counts unfinished calls and commits. */
  readonly status: {
    readonly sessions: number
    readonly expired: number
    readonly tombstones: number
    readonly pending: number
    readonly cacheEntries: number
  }
  readonly diskRows: { readonly [kind: string]: number } | undefined
  /** The region's wall clock when the state was read. */
  readonly wall: number
}

/** Shards whose state contradicted a `rekey`, `addPeer` or `removePeer` call that had already resolved. */
export interface AdminHistory {
  /** Shards that still name the key that a rekey replaced. */
  readonly oldKeys: readonly { readonly storeName: string; readonly shard: number; readonly at: number }[]
  /** Shards that served without an added peer, or with a removed one. */
  readonly missedPeers: readonly {
    readonly process: string
    readonly shard: number
    readonly isAdded: boolean
    readonly at: number
  }[]
}

/** Everything that checkers may use. */
export interface History {
  readonly operations: readonly Operation[]
  readonly sessions: readonly ObservedSession[]
  readonly losses: readonly Loss[]
  readonly faultWindows: readonly FaultWindow[]
  readonly incarnations: readonly IncarnationRecord[]
  readonly samples: readonly StateSample[]
  /** The distinct Automerge changes that were sent over the network. */
  readonly changes: readonly Uint8Array[]
  /** Set if the world has apps that call over the network. */
  readonly clients?: ClientHistory | undefined
  /** Set if regions have several processes. Each region's openings are in chronological order. */
  readonly openings?: readonly ShardOpening[] | undefined
  /** Set if regions of several processes run with randomly drawn options. */
  readonly options?: OptionsHistory | undefined
  readonly adminCalls?: AdminHistory | undefined
  /** Set if regions move or split. */
  readonly moves?: MovesHistory | undefined
  /** Errors that no injected fault explains. */
  readonly unexpectedErrors: readonly string[]
  /** The state of each region after all faults were repaired and replication caught up; undefined if not reached. */
  readonly settledStates: readonly FinalState[] | undefined
  /** Describes a difference between regions that remained after the repairs; undefined if they agree. */
  readonly disagreement: string | undefined
  /** The state after all sessions have expired. */
  readonly statesAfterExpiry: readonly FinalState[] | undefined
  /** The limits that no sample may exceed. */
  readonly bounds: {
    readonly maxPendingCommits: number
    readonly maxRecentBytes: number
    readonly maxCacheEntries: number
    readonly maxCacheBytes: number
    readonly maxBufferedBytes: number
    readonly maxUncheckpointedBytes: number
  }
  /** The longest delay of a frame or disk write without a fault, milliseconds. */
  readonly maxHealthyDelayMs: number
  /** The largest difference between a wall clock and true time. Two clocks differ by at most twice as much. */
  readonly maxClockErrorMs: number
  /** The shortest `purgeGrace` of all regions. */
  readonly purgeGraceMs: number
  readonly maxLifetimeMs: number
  /** True if a wall clock stepped, which delays the detection of expired sessions. */
  readonly clocksStepped: boolean
}

/** A broken rule. */
export interface Violation {
  /** The ID of a rule, or `crash`. */
  readonly rule: string
  /** A message that describes the violation. */
  readonly what: string
}

/** Tests a history against some rules of the specification, and yields each violation. */
export type Checker = (history: History) => Iterable<Violation>
