/** The history of a world, which checkers judge. */
import type { Level } from '@sojourn/core/internal'
import type { MovesHistory } from '../moves/history.js'
import type { ErrandStep, Role } from '../processes/plan.js'
import type { ArrayEdit, OperationKind } from './plan.js'

/**
 * A session as its users know it. Rotating an id that a client chose creates another session; otherwise the session
 * gets another id.
 */
export interface SessionName {
  readonly name: string
  /** The latest id. Known after the creation has returned, or from the start if the client chose it. */
  id: string | undefined
  /** True if clients choose the id, so that two creations may collide. */
  readonly ownId: boolean
  /** The initial data. */
  base: SessionData | undefined
}

/** An element of the array `list`. Its id is unique. */
export interface ListElement {
  readonly id: string
  readonly note?: string
  readonly count: number
}

/** What a user did to the array, by the ids of its elements. */
export interface ArrayDeed {
  readonly read: readonly string[]
  readonly inserted: readonly string[]
  readonly removed: readonly string[]
  /** The element of which a field was changed, as it was before. */
  readonly changed?: ListElement | undefined
  /** True if `merge` named the array. Otherwise, a changed element is written whole. */
  readonly isDeclared?: boolean
}

/**
 * Session data of simulated worlds: registers, a cart, an array, a counter, and a user that is always assigned whole. Each
 * field of the user names its user, which reveals mixtures.
 */
export interface SessionData {
  readonly user?: { readonly [field: string]: string }
  readonly cart?: { readonly [item: string]: number }
  readonly list?: readonly ListElement[]
  readonly n?: number
  readonly [register: string]: unknown
}

/** The result of a call. `unmet`: applied in its region without reaching its quorum. `crashed`: unknown. */
export type Outcome = 'pending' | 'ok' | 'absent' | 'unmet' | 'refused' | 'crashed'

export interface Observation {
  readonly data: SessionData
  readonly createdAt: number
  readonly expiresAt: number
}

export interface Operation {
  readonly n: number
  readonly kind: OperationKind
  readonly client: string
  /** The region that served the call; empty if no server answered an app. */
  region: string
  /** The process of the region. */
  incarnation: number
  /** Its number, if the region has several. Then the call may have been answered by another one. */
  readonly process?: number | undefined
  /** The app whose client made the call. */
  readonly app?: string | undefined
  /** The number of the connection that brought the answer, or whose near cache did. */
  connection?: number | undefined
  /** True if the answer came from the near cache. */
  isCached?: boolean | undefined
  /** The earliest time from which cached data may be. */
  asOf?: number | undefined
  /** True if a draft function read in another region than it wrote. */
  foundElsewhere?: boolean | undefined
  /** The latest time for the client to finish, without pauses of its process. */
  dueAt?: number | undefined
  readonly session: SessionName
  /** Undefined for a creation. */
  readonly usedId: string | undefined
  readonly level: Level
  /** The number of regions that the level requires, by the members that the region knew. */
  need: number
  members: number
  readonly field?: string | undefined
  readonly by?: number | undefined
  /** The written value or item. */
  readonly value?: string | undefined
  /** For `array`, and the creation of an array. `base` is the call whose answer a slow request has edited. */
  readonly array?: { readonly edit: ArrayEdit; readonly base?: Operation; readonly attempts: ArrayDeed[] } | undefined
  readonly idleMs?: number | undefined
  readonly timeoutMs: number
  readonly invokedAt: number
  returnedAt: number | undefined
  /** The range of the region's wall clock during the call. */
  wallLow: number
  wallHigh: number
  /** The clock was off by more than regions tolerate, so the deadlines that it set are not checked. */
  hadWrongClock: boolean
  outcome: Outcome
  code: string | undefined
  /** The previous value, or the presence of the item. */
  found: unknown
  /** The session that the call returned. */
  seen: Observation | undefined
  /** For `end`: true if the session was live. */
  wasAlive: boolean | undefined
  /** For `rotate`: the new session, if the id was chosen by a client. */
  successor: SessionName | undefined
  /** For `create` and `rotate`: the new id. */
  madeId: string | undefined
}

/** A client's call that reached a server's replica. */
export interface Service {
  readonly region: string
  readonly incarnation: number
  readonly kind: string
  /** The session's id, or the new one of a creation or rotation. */
  id: string | undefined
  /** The step, if the written data identifies it. */
  readonly n: number | undefined
  readonly from: number
  until: number | undefined
  outcome: 'pending' | 'ok' | 'absent' | 'failed'
  /** The returned session, as text. */
  shown: string | undefined
}

/** Keys that a region committed together. */
export interface CommitsSeen {
  readonly at: number
  readonly region: string
  readonly incarnation: number
  readonly keys: readonly string[]
}

/** The time during which a client was connected to a server. */
export interface LineSeen {
  readonly app: string
  readonly region: string
  readonly incarnation: number
  readonly from: number
  until: number | undefined
}

/** A fault of an app, or between it and a region. */
export interface AppTrouble {
  readonly app: string
  readonly region: string
  readonly from: number
  readonly until: number
}

/** The state of a client after everything has settled. */
export interface AppState {
  readonly app: string
  readonly region: string | undefined
  /** The server that it should use; undefined if that has no room for all clients. */
  readonly nearest: string | undefined
  readonly inFlight: number
}

/** Memory that a server still uses after all clients have left. */
export interface ListenerState {
  readonly region: string
  readonly left: { readonly [what: string]: number }
}

/** The history of clients, if the world has any. */
export interface ClientHistory {
  readonly services: readonly Service[]
  readonly commits: readonly CommitsSeen[]
  readonly lines: readonly LineSeen[]
  readonly troubles: readonly AppTrouble[]
  /** The maximum age of each app's near-cache data, in simulated milliseconds. */
  readonly maxStaleMs: { readonly [app: string]: number }
  readonly settled: readonly AppState[]
  readonly left: readonly ListenerState[]
  /** Connections that one side closed because of the other's messages. */
  readonly misunderstandings: readonly string[]
  readonly speaksOld: boolean
  /** Regions with enough memory to remember their answers for as long as any call lasts. */
  readonly remembering: readonly string[]
}

/** A process has opened a shard of its region. */
export interface ShardOpening {
  readonly region: string
  /** The location, or a split in it. */
  readonly place: string
  readonly shard: number
  readonly incarnation: number
  readonly at: number
  readonly role: Role
  /** The time of the last write that the storage accepted from this opening; undefined if there is none. */
  lastWriteAt: number | undefined
}

/** The answer to a call of an errand: the data of a session, whether it was there, or the code of an error. */
export type ErrandReply = { readonly data: SessionData } | { readonly was: boolean } | { readonly code: string }

/** An errand whose calls were all answered. */
export interface Errand {
  readonly step: ErrandStep
  readonly from: number
  readonly until: number
  readonly replies: readonly ErrandReply[]
  /** Reads of its sessions, by their number, after all answers. */
  readonly afterwards: readonly ErrandReply[]
}

/** The records that worlds of processes keep about their options. */
export interface OptionsHistory {
  readonly errands: readonly Errand[]
  readonly maxPerSubject: number | undefined
  readonly refusesLogins: boolean
  /** The sessions of the subject that errands share, in each region, when all had settled. */
  readonly crowd: { readonly [region: string]: readonly string[] }
  /** As `kind key`, for each region. Undefined without a sink. */
  readonly events: { readonly [region: string]: ReadonlySet<string> } | undefined
}

/** Data that was lost from a region's disk. */
export interface Loss {
  readonly region: string
  readonly at: number
  /** Writes from this time on may be lost, in simulated milliseconds. */
  readonly from: number
  /** The key of the session, or undefined for all. */
  readonly key?: string | undefined
  /** Earlier acknowledged writes were in every region by then, so this region has them again once it has caught up. */
  readonly sparedBefore?: number | undefined
  /** The time when every region held everything again; undefined if that was not observed. */
  readonly wholeAt?: number | undefined
  readonly what: string
}

/** The planned duration of a fault, in simulated milliseconds. */
export interface Trouble {
  /** The affected region; undefined for faults between regions. */
  readonly region?: string | undefined
  /** Directions, as `from>to`. */
  readonly ways: readonly string[]
  readonly from: number
  readonly until: number
  /** True if processes only end, and their connections with them. */
  readonly isStop?: boolean
}

/** A region has opened its store. */
export interface IncarnationSeen {
  readonly region: string
  readonly at: number
  readonly incarnation: number
  readonly feed: string
  readonly head: number
}

export interface StateSample {
  readonly at: number
  readonly region: string
  readonly incarnation: number
  readonly feed: string
  readonly head: number
  readonly vector: { readonly [feed: string]: number }
  readonly format?: number | undefined
  readonly pendingCommits: number
  readonly pendingQuorums: number
  readonly recentBytes: number
  readonly cacheEntries: number
  readonly cacheBytes: number
  readonly bufferedBytes: number
  readonly uncheckpointedBytes: number
  /** The memory that a server uses for clients, with its limits. */
  readonly kept?: { readonly [what: string]: readonly [value: number, bound: number] }
  /** Undefined if it cannot be read. */
  readonly diskRows: { readonly [kind: string]: number } | undefined
}

/** The state of a region at the end of a phase. */
export interface FinalState {
  readonly region: string
  /** By session name. */
  readonly sessions: ReadonlyMap<string, Observation>
  /** Keys of sessions that no user created. */
  readonly unknownKeys: readonly string[]
  readonly status: {
    readonly sessions: number
    readonly expired: number
    readonly tombstones: number
    readonly pending: number
    readonly cacheEntries: number
  }
  readonly diskRows: { readonly [kind: string]: number } | undefined
  readonly wall: number
}

/** Shards that were seen to contradict a call which had resolved. */
export interface ChoresHistory {
  /** They name the key that a rekey has replaced. */
  readonly oldKeys: readonly { readonly place: string; readonly shard: number; readonly at: number }[]
  /** They serve without a peer that was added, or with one that was removed. */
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
  readonly sessions: readonly SessionName[]
  readonly losses: readonly Loss[]
  readonly troubles: readonly Trouble[]
  readonly incarnations: readonly IncarnationSeen[]
  readonly samples: readonly StateSample[]
  /** Automerge changes on the wire, without duplicates. */
  readonly changes: readonly Uint8Array[]
  /** For worlds with apps. */
  readonly clients?: ClientHistory | undefined
  /** For worlds in which regions have several processes, in the order of their times. */
  readonly openings?: readonly ShardOpening[] | undefined
  readonly options?: OptionsHistory | undefined
  readonly chores?: ChoresHistory | undefined
  /** For worlds of moves. */
  readonly moves?: MovesHistory | undefined
  readonly formats?: {
    /** Until then, all processes of some region held the new format back. */
    readonly heldUntil: number
    /** The times at which all stores of all regions were seen with it. */
    readonly allNewAt: readonly number[]
  }
  /** Unexpected faults that replicas reported. */
  readonly complaints: readonly string[]
  /** The state after all repairs and time to settle; undefined if the run ended earlier. */
  readonly settled: readonly FinalState[] | undefined
  /** Differences that remained after the time to settle. */
  readonly unsettled: string | undefined
  /** The state after all sessions have expired. */
  readonly afterwards: readonly FinalState[] | undefined
  /** The lowest limits of the world. */
  readonly bounds: {
    readonly maxPendingCommits: number
    readonly maxRecentBytes: number
    readonly maxCacheEntries: number
    readonly maxCacheBytes: number
    readonly maxBufferedBytes: number
    readonly maxUncheckpointedBytes: number
  }
  /** The longest delay of a frame or disk write without a fault, milliseconds. */
  readonly usualDelayMs: number
  readonly maxClockErrorMs: number
  /** The shortest `purgeGrace` of all regions. */
  readonly purgeGraceMs: number
  readonly maxLifetimeMs: number
  /** True if a wall clock stepped, which delays the detection of expired sessions. */
  readonly clocksStepped: boolean
}

/** A broken rule. */
export interface Violation {
  /** An ID of SPEC.md, or `crash`. */
  readonly rule: string
  readonly what: string
}

export type Checker = (history: History) => Iterable<Violation>
