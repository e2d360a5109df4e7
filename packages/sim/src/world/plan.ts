/**
 * The plan of a world (one simulated run): its regions, network and disks, and a timed list of steps, which are calls
 * of users and faults. Plans are plain data, so they can be drawn from a seed, shrunk, and stored as JSON. Renaming a
 * key breaks the stored plans in packages/sim/test/bugs/found-worlds.
 */
import type { ClientOptions } from '@sojourn/client'
import type { Level } from '@sojourn/core/internal'
import type { ClientLimits } from '@sojourn/gateway'
import type { ReplicaOptions } from '@sojourn/replica'
import type { DiskSpeed } from '../machine/disk.js'
import type { Wire } from '../machine/network.js'
import type { AccountStep, MovePhase } from '../moves/plan.js'
import type { BatchStep, ProcessesPlan, ProcessFaultStep } from '../processes/plan.js'

/**
 * The calls of users. `set` writes a field, and `add` and `drop` change the items of a cart. `save` writes back a
 * changed copy of data that was read earlier, as a slow request does.
 */
export const OPERATIONS = [
  'create',
  'get',
  'set',
  'save',
  'add',
  'drop',
  'increment',
  'touch',
  'rotate',
  'end',
] as const
/** Array edits are not part of `OPERATIONS`, because arrays/swarm.ts draws them separately. */
export type OperationKind = (typeof OPERATIONS)[number] | 'array'

/** The edits of an array. `note` and `count` change a field of an element. `pair` sets two fields beside the array. */
export const ARRAY_EDITS = [
  'push',
  'unshift',
  'splice',
  'spread',
  'pop',
  'filter',
  'clear',
  'sort',
  'reverse',
  'note',
  'count',
  'pair',
] as const
export type ArrayEdit = (typeof ARRAY_EDITS)[number]

/** One call of a simulated user. */
export interface OperationStep {
  readonly do: OperationKind
  /** Milliseconds since the start of the world. */
  readonly at: number
  /** The number of the step. Written values contain it, so that each is unique. */
  readonly n: number
  /** The name of the simulated user. */
  readonly client: string
  /** The region whose replica is called. Apps choose their server themselves. */
  readonly region: string
  /** The app that makes the call; undefined for direct calls. */
  readonly app?: string
  /** The number of the called process, if the region has several. Default: the process that runs the first shard. */
  readonly process?: number | undefined
  /** Selects the session: users share numbered slots, each of which holds the session that was last created in it. */
  readonly slot: number
  readonly read?: Level
  readonly write?: Level
  readonly timeoutMs?: number
  /** The field that `set` and `save` write: `f0`, `f1` or `f2`. */
  readonly field?: string
  /** The amount of `increment`, at least 1. */
  readonly by?: number
  /** For `create`: the client chooses the id, so that another region may choose the same. */
  readonly ownId?: boolean
  /** For `create`: the session's own idle timeout. `lifeMs` is its maximum lifetime. */
  readonly idleMs?: number
  readonly lifeMs?: number
  /** For `create`: the size of a filler field, which nobody changes. */
  readonly padBytes?: number
  /** For `create`: the length of the array `list`. Default: the session has none. */
  readonly elements?: number
  /** For `array`: the kind of edit. */
  readonly edit?: ArrayEdit
  /** For `array`: the user edits the data that it has last read, if any. */
  readonly isSlow?: boolean
  /** For `array`: the call lists the array in `merge`. */
  readonly isDeclared?: boolean
}

/** Faults of a region's clock and disk. */
export const MACHINE_FAULTS = [
  'clock-step', // the wall clock jumps once
  'clock-drift',
  'clock-strobe', // the wall clock jumps back and forth
  'disk-full',
  'disk-stall',
  'rot', // a row or a journal entry is corrupted
  'old-row', // a row returns to its previous value
  'fence', // another owner takes the store
] as const

/** Faults between regions. */
export const LINK_FAULTS = [
  'partition',
  'one-way', // only one direction is blocked
  'flapping', // a partition comes and goes
  'swizzle', // directions are blocked one by one, and unblocked in another order
  'disconnect', // connections are reset once
  'slow-reader', // the bandwidth drops
  'spike', // the latency rises
] as const

/**
 * All faults. Each world uses a random selection of them (swarm testing: Groce and others, ISSTA 2012). `rollback` is
 * drawn separately, in regions/restarts.ts.
 */
export const FAULTS = [
  ...LINK_FAULTS,
  'loss', // frames are dropped
  'duplication', // frames arrive twice
  'kill',
  'crash-in-call', // the process dies at one of its next disk writes or sends
  'power', // the process dies, and unsynced writes may be lost
  'restart',
  'reconfigure', // a restart with other options
  'pause',
  ...MACHINE_FAULTS,
  'wipe', // the disk is erased
  'restore', // the disk returns to a copy that was taken while the region ran
  'membership', // the region is removed, and later added again with an empty disk
  'rollback', // the disk returns to a copy that was taken after a clean stop
] as const
export type FaultKind = (typeof FAULTS)[number]

export interface FaultStep {
  readonly do: 'fault'
  readonly at: number
  readonly fault: FaultKind
  readonly region: string
  /** Duration, milliseconds. */
  readonly ms: number
  /** Blocked directions, as `from>to`. */
  readonly ways?: readonly string[]
  /** True if connections are reset at once, instead of timing out. */
  readonly reset?: boolean
  /** The meaning depends on the fault: milliseconds of a clock step, calls until a crash, a probability or a rate. */
  readonly amount?: number
}

/** Faults of apps, and between them and servers. */
export const CLIENT_FAULTS = [
  'app-cut', // the network between an app and a server is blocked
  'app-reset', // their connection is reset
  'app-slow', // their bandwidth drops
  'app-spike', // their latency rises
  'app-duplication',
  'app-pause',
  'app-kill',
  'app-close',
  'answer-crash', // a server dies just before or after it sends an answer
] as const
export type ClientFaultKind = (typeof CLIENT_FAULTS)[number]

export interface ClientFaultStep {
  readonly do: 'client-fault'
  readonly at: number
  readonly fault: ClientFaultKind
  readonly app: string
  /** The region at the other end. */
  readonly region: string
  readonly ms: number
  /** The affected directions: to the region, from it, or both. */
  readonly ways?: 'to' | 'from' | 'both'
  readonly reset?: boolean
  /** The meaning depends on the fault: a rate, milliseconds, a probability, or answers until a crash. */
  readonly amount?: number
  /** For `answer-crash`: true if the process dies before it sends the answer. */
  readonly before?: boolean
}

/** An app: a process with a client, on its own machine. */
export interface AppPlan {
  /** The regions whose servers it knows, nearest first. */
  readonly regions: readonly string[]
  /** The initial error of its wall clock, milliseconds. */
  readonly clock: number
  /** How much faster its clock runs, as a fraction: 0.01 gains 10 ms a second. */
  readonly drift: number
  readonly options: Pick<
    ClientOptions,
    'timeout' | 'connectTimeout' | 'whenUnavailable' | 'nearCache' | 'connection' | 'limits'
  >
}

/** The server settings of a region. */
export interface ListenerPlan {
  readonly limits: Partial<ClientLimits>
  /** Time to answer clients before a stop, milliseconds. */
  readonly drainMs: number
}

export interface ClientsPlan {
  readonly apps: { readonly [app: string]: AppPlan }
  /** The settings of each region's client listener. Stored plans call a listener a door. */
  readonly doors: { readonly [region: string]: ListenerPlan }
  /** The network between apps and regions, keyed by `from>to`. */
  readonly wires: { readonly [way: string]: Wire }
}

/** Steps that run when a region's move to other storage reaches a given phase. Their times count from that moment. */
export interface TriggeredStep {
  /** Stored plans call a triggered step an ambush. */
  readonly do: 'ambush'
  /** The time at which the trigger is armed. */
  readonly at: number
  readonly region: string
  /** The phase that triggers the steps. */
  readonly moment: MovePhase
  /**
   * How often the phase is ignored first. Each storage operation reports its phase twice: at its start and at its end.
   */
  readonly skips: number
  /** A fault that names no process hits the process that reached the phase. */
  readonly steps: readonly Step[]
}

export type Step =
  OperationStep | FaultStep | ClientFaultStep | ProcessFaultStep | BatchStep | AccountStep | TriggeredStep

/** Options that may differ between regions, and between starts of a region. */
export type PlannedOptions = Partial<
  Pick<
    ReplicaOptions,
    'events' | 'fsync' | 'limits' | 'purgeGrace' | 'session' | 'consistency' | 'links' | 'maxClockSkew' | 'reuse'
  >
>

/** The complete description of a world. Equal plans produce equal histories. */
export interface Plan {
  readonly seed: number
  readonly regions: readonly string[]
  readonly options: { readonly [region: string]: PlannedOptions }
  /** The network between regions, keyed by `from>to`. */
  readonly wires: { readonly [way: string]: Wire }
  readonly disks: { readonly [region: string]: DiskSpeed }
  /** The initial error of each wall clock, milliseconds. */
  readonly clocks: { readonly [region: string]: number }
  /** True if wrong clocks stay wrong; otherwise they are kept close to true time. */
  readonly wildClocks?: boolean
  /** The kinds of faults that the steps may contain. */
  readonly faults: readonly FaultKind[]
  /** Apps that call over the network; undefined if there are none. */
  readonly clients?: ClientsPlan
  /** Undefined if each region has one process. */
  readonly processes?: ProcessesPlan
  readonly steps: readonly Step[]
  /** The time at which all faults are repaired, milliseconds. */
  readonly endsAt: number
}

/** Clocks stay this close to true time, milliseconds, so that any two are within `maxClockSkew`. */
export const MAX_CLOCK_ERROR_MS = 2_000
export const MAX_CLOCK_SKEW_MS = 5_000
