/**
 * The plan of a world (one simulated run): its regions, network and disks, and a timed list of steps, which are calls
 * of users and faults. Plans are plain data, so they can be drawn from a seed, shrunk, and stored as JSON. Renaming a
 * key breaks the stored plans in test/long/found-worlds.
 */
import type { ClientOptions } from '@sojourn/client'
import type { Level } from '@sojourn/core/internal'
import type { ReplicaOptions } from '@sojourn/replica'
import type { ClientLimits } from '@sojourn/server'
import type { DiskSpeed } from '../machine/disk.js'
import type { Wire } from '../machine/network.js'
import type { AccountStep, MovePhase } from '../moves/plan.js'
import type { BatchStep, ProcessesPlan, ProcessFaultStep } from '../processes/plan.js'

/** The calls of users. `save` writes back data that was read earlier, as a slow request does. */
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

/** `note` and `count` change a field of an element. `pair` sets two registers beside the array. */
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
  /** The register of `set` and `save`. */
  readonly field?: string
  /** The amount of `increment`, at least 1. */
  readonly by?: number
  /** For `create`: the client chooses the id, so that another region may choose the same. */
  readonly ownId?: boolean
  /** For `create`: the session's own idle timeout. `lifeMs` is its maximum lifetime. */
  readonly idleMs?: number
  readonly lifeMs?: number
  /** For `create`: the size of a register that nobody changes. */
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

/** Restarts a process without `maxFormat`, so that it allows the new storage format. */
export interface UpgradeStep {
  readonly do: 'upgrade'
  readonly at: number
  readonly region: string
  /** The number of the process in its region. */
  readonly process: number
}

/** Faults of a region's clock and disk. */
export const MACHINE_FAULTS = [
  'clock-step',
  'clock-drift',
  'clock-strobe',
  'disk-full',
  'disk-stall',
  'rot',
  'old-row',
  'fence',
] as const

/** Faults between regions. */
export const LINK_FAULTS = [
  'partition',
  'one-way',
  'flapping',
  'swizzle',
  'disconnect',
  'slow-reader',
  'spike',
] as const

/**
 * All faults. Each world uses a random selection of them (swarm testing: Groce and others, ISSTA 2012). `rollback` is
 * drawn separately, in regions/restarts.ts.
 */
export const FAULTS = [
  ...LINK_FAULTS,
  'loss',
  'duplication',
  'kill',
  'crash-in-call',
  'power',
  'restart',
  'reconfigure',
  'pause',
  ...MACHINE_FAULTS,
  'wipe',
  'restore',
  'membership',
  'rollback',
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
  'app-cut',
  'app-reset',
  'app-slow',
  'app-spike',
  'app-duplication',
  'app-pause',
  'app-kill',
  'app-close',
  'answer-crash',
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
  /** The initial error of its wall clock in milliseconds, and its drift. */
  readonly clock: number
  readonly drift: number
  readonly options: Pick<
    ClientOptions,
    'timeout' | 'connectTimeout' | 'whenUnavailable' | 'nearCache' | 'connection' | 'limits'
  >
}

/** The server settings of a region. */
export interface ListenerPlan {
  readonly limits: Partial<ClientLimits>
  /** The highest protocol version that the server speaks. */
  readonly maxVersion?: number
  /** Time to answer clients before a stop, milliseconds. */
  readonly drainMs: number
}

export interface ClientsPlan {
  readonly apps: { readonly [app: string]: AppPlan }
  /** The settings of each region's client listener. */
  readonly doors: { readonly [region: string]: ListenerPlan }
  /** The network between apps and regions, keyed by `from>to`. */
  readonly wires: { readonly [way: string]: Wire }
  /** True if a client or server uses an older protocol version, which cannot mark objects as new. */
  readonly speaksOld: boolean
}

/** Steps that are triggered when a move reaches a given phase. Their times are relative to that trigger. */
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
  | OperationStep
  | FaultStep
  | ClientFaultStep
  | ProcessFaultStep
  | BatchStep
  | UpgradeStep
  | AccountStep
  | TriggeredStep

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
  /** Regions whose processes start with `maxFormat: 4`, until their upgrade. */
  readonly held?: readonly string[]
  readonly steps: readonly Step[]
  /** The time when faults and calls end, milliseconds. */
  readonly endsAt: number
}

/** Clocks stay this close to true time, milliseconds, so that any two are within `maxClockSkew`. */
export const MAX_CLOCK_ERROR_MS = 2_000
export const MAX_CLOCK_SKEW_MS = 5_000
