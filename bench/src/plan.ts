/** The amount of work of a run, and the context that a suite gets. */
export interface Plan {
  readonly name: 'full' | 'quick'
  /** The rounds that each contender gets for a row. */
  readonly rounds: number
  /** The most rounds for a row that stays noisy. */
  readonly maxRounds: number
  /** A round of calls to an API, and one of requests to an app. */
  readonly apiRoundMs: number
  readonly appRoundMs: number
  /** The long rounds, in which writes span several of LevelDB's compactions, and Redis's rewrites of its file. */
  readonly longRounds: number
  readonly longRoundMs: number
  /** The rounds that consist of many short turns. */
  readonly shortTurnRounds: number
  readonly shortTurnRoundMs: number
  /** The unit of warming up. */
  readonly warmUpMs: number
  /** The most turns that a contender gets before a row, while its rate still rises. */
  readonly maxWarmUpTurns: number
  /** The requests of each kind that a new process of an app gets first. The compiler needs as many on any machine. */
  readonly warmUpRequests: number
  /** The sessions of the usual store, which are also the users of an app, and of the large one. */
  readonly sessions: number
  readonly manySessions: number
  /** LevelDB's log beyond which the large store's write buffer is full; undefined for a store that stays small. */
  readonly fullLogBytes: number | undefined
  /** The limits of the regions whose API is measured. */
  readonly limits: { readonly checkpointBytes?: number }
  /** How long latencies in distant regions are sampled, and a new region copies sessions. */
  readonly sampleMs: number
  /** The shortest time for which disk writes are counted. */
  readonly diskMs: number
  /** How long a worker is stopped. */
  readonly stopMs: number
  /** The unit of time of a fleet's scenes. */
  readonly sceneMs: number
  /** The share of a scene's requests that is sent. Users arrive at fixed rates, which can overload a busy machine. */
  readonly sceneLoad: number
  /** The size of the fleet whose idle cost is measured. */
  readonly idleInstances: number
}

/** About an hour on two cores. */
export const FULL: Plan = {
  name: 'full',
  rounds: 15,
  maxRounds: 60,
  apiRoundMs: 150,
  appRoundMs: 200,
  longRounds: 3,
  longRoundMs: 6_000,
  shortTurnRounds: 10,
  shortTurnRoundMs: 1_000,
  warmUpMs: 2_000,
  maxWarmUpTurns: 40,
  warmUpRequests: 10_000,
  sessions: 20_000,
  manySessions: 1_000_000,
  fullLogBytes: 20e6,
  limits: {},
  sampleMs: 4_000,
  diskMs: 30_000,
  stopMs: 1_000,
  sceneMs: 10_000,
  sceneLoad: 1,
  idleInstances: 24,
}

/** Shows that the benchmarks work. Its figures mean little. */
export const QUICK: Plan = {
  name: 'quick',
  rounds: 1,
  maxRounds: 1,
  apiRoundMs: 50,
  appRoundMs: 80,
  longRounds: 2,
  longRoundMs: 80,
  shortTurnRounds: 1,
  shortTurnRoundMs: 80,
  warmUpMs: 100,
  maxWarmUpTurns: 1,
  warmUpRequests: 20,
  sessions: 500,
  manySessions: 2_000,
  fullLogBytes: undefined,
  limits: { checkpointBytes: 128 * 1_024 },
  sampleMs: 400,
  diskMs: 1_000,
  stopMs: 100,
  sceneMs: 1_000,
  sceneLoad: 0.1,
  idleInstances: 8,
}

/** The concurrent requests to an app, or callers of an API, unless a row says "one". */
export const CALLERS = 64

/** A slow quorum is to show in the 99th percentile, and not to end the run. */
export const QUORUM_TIMEOUT_MS = 20_000

/** The shares of mixed requests. The other half only reads. */
export const MIX = { renewals: 0.3, writes: 0.15, edits: 0.05 }

/** The share of requests that replace the oldest session, and the newest share of the sessions, which gets the others. */
export const VISITS = { logins: 0.1, activeSessions: 0.1 }

/**
 * The parts of the suite `links`, in the order in which they run. The copies on loopback come first, while no write
 * has changed the sessions.
 */
export const LINK_PARTS = ['loopback', 'cut', 'backlog', 'thin-join', 'join'] as const
export type LinkPart = (typeof LINK_PARTS)[number]

export interface Run {
  readonly plan: Plan
  /** An empty directory, which is removed after the suite. */
  readonly directory: string
  readonly hasRedis: boolean
  /** True if the result goes into the pages. */
  readonly isSaved: boolean
  /** True to measure only the figures of the summary. */
  readonly isHeadlines: boolean
  /** Another built checkout to compare with. */
  readonly beside: string | undefined
  /** The checkout whose Sojourn the apps and servers run. Default: this one. */
  readonly checkout?: string
  /** The directory for CPU profiles; undefined for none. */
  readonly profiles: string | undefined
  readonly linkParts: readonly LinkPart[]
  /** Reports progress. */
  say(text: string): void
  /** Adds a sentence below the suite's table, such as the reason for a missing figure. */
  note(text: string): void
  /** Stops something after the suite, however it ends. The last one is stopped first. */
  defer(stop: () => unknown): void
}

/** Returns a run whose processes come from the checkout of `--beside`. Undefined without that flag. */
export const besideRun = (run: Run): Run | undefined =>
  run.beside === undefined ? undefined : { ...run, checkout: run.beside, directory: `${run.directory}/beside` }
