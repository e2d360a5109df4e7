/**
 * The base class of worlds. A world is one simulated run: real regions on a virtual clock, network and disks, driven by
 * a plan of calls and faults. This class owns the users, the network and the history that checkers test afterwards.
 * Subclasses supply the regions' processes and their faults, and run.ts drives the phases.
 */
import type { ReplicaStatus } from '@sojourn/replica'
import { Network, splitWay, type Wire } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { WorldTime } from '../machine/time.js'
import type { CallTarget } from './calls.js'
import type { FaultWindow, FinalState, History, IncarnationRecord, Loss, StateSample } from './history.js'
import { MAX_CLOCK_ERROR_MS, type OperationStep, type Plan, type PlannedOptions, type Step } from './plan.js'
import type { RunResult } from './result.js'
import { Trace } from './trace.js'
import { Users } from './users.js'

/** The interval at which the status of all replicas is sampled. */
const SAMPLE_MS = 2_000

/** A replica, with the name of its region. */
export interface LinkedReplica {
  readonly region: string
  readonly status: ReplicaStatus
}

export abstract class World {
  readonly plan: Plan
  readonly time = new WorldTime()
  readonly trace: Trace
  readonly network: Network
  readonly users: Users
  readonly random: Prng
  /** One record for each start of a replica. */
  readonly incarnations: IncarnationRecord[] = []
  /** Errors that no injected fault explains. Each one counts as a violation. */
  readonly unexpectedErrors: string[] = []
  readonly #losses: Loss[] = []
  readonly #samples: StateSample[] = []
  /** The stores that were seen with split rows, after a sweep. */
  readonly sweepingStores = new Set<string>()
  /** The distinct Automerge changes seen on the network, keyed by their bytes as text. */
  readonly #changes = new Map<string, Uint8Array>()

  /**
   * @param kind seeds all random numbers, together with the plan's seed
   * @param wires the network between machines, keyed by `from>to`
   * @param isOrderly true if a reset connection drops every frame after the first lost one, as TCP does
   */
  constructor(plan: Plan, kind: string, wires: { readonly [way: string]: Wire }, isOrderly: boolean) {
    const { time } = this
    this.plan = plan
    this.random = new Prng(`${kind} ${plan.seed}`)
    this.trace = new Trace(() => time.now)
    this.network = new Network(time, this.random.fork('network'), (...frame) => this.#onFrame(...frame), isOrderly)
    for (const [way, wire] of Object.entries(wires)) this.network.setWire(...splitWay(way), wire)
    this.users = new Users({
      now: () => time.now,
      report: (region, message) => this.trace.report(region, message),
      reportError: (message) => this.unexpectedErrors.push(message),
    })
    this.#scheduleSample()
  }

  /** Describes the world in a few words. */
  abstract readonly title: string
  /** The processes of all regions. */
  abstract readonly programs: readonly {
    readonly region: string
    start(): void
    stop(): void
    kill(): void
  }[]
  abstract readonly faults: { readonly faultWindows: FaultWindow[] }
  abstract readonly totals: Pick<RunResult['totals'], 'faults' | 'clients'>
  protected abstract inject(fault: Exclude<Step, OperationStep>): void
  /** Selects the process for a user's call, and runs `perform` in it. */
  protected abstract call(step: OperationStep, perform: (target: CallTarget) => void): void
  /** Called at regular intervals to sample the status of all replicas. */
  protected abstract sampleReplicas(): void
  /** Repairs everything and stops further faults. */
  abstract healAll(): void
  /** Describes why the regions have not converged; undefined if all of them run and agree. */
  abstract describeDisagreement(): string | undefined
  /** Reads all sessions in every region. */
  abstract readStates(): Promise<FinalState[]>
  /** Counts the rows of a region by the first byte of their key. */
  abstract countRows(region: string): FinalState['diskRows']

  /** The number of shards of each region at the end. */
  protected get shardCount(): number {
    return this.plan.processes?.shards ?? 1
  }

  start(): void {
    for (const program of this.programs) program.start()
  }

  schedule(step: Step): void {
    this.time.schedule(step.at - this.time.now, () => this.runStep(step))
  }

  /** Carries out a step now. */
  protected runStep(step: Step): void {
    if ('slot' in step) this.call(step, (target) => void this.users.perform(step, target))
    else this.inject(step)
  }

  /** Lets background work finish. Called after the regions have converged, before their sessions are read. */
  async settle(): Promise<void> {}

  /** Stops all processes, so that everything is on their disks. */
  async close(): Promise<void> {
    for (const program of this.programs) program.stop()
    await this.time.advance(10_000)
  }

  kill(): void {
    for (const program of this.programs) program.kill()
  }

  protected async isInAgreement(): Promise<boolean> {
    return this.describeDisagreement() === undefined
  }

  /**
   * Advances time in rounds of one second until all regions agree. Returns the number of rounds, or undefined if they
   * still differ after `maxRounds`.
   */
  async waitForAgreement(maxRounds: number, minRounds = 1): Promise<number | undefined> {
    for (let round = 1; round <= maxRounds; round++) {
      await this.time.advance(1_000)
      if (round >= minRounds && (await this.isInAgreement())) return round
    }
    return undefined
  }

  /** The longest time for which a session or its tombstone is kept, milliseconds. */
  get retentionMs(): number {
    return Math.max(
      ...Object.values(this.plan.options).map(
        // A login may prolong a session by another lifetime, so tombstones are kept for two.
        ({ session, purgeGrace }) => 2 * (session!.maxLifetime as number) + (purgeGrace as number),
      ),
    )
  }

  /**
   * Records that a region may have lost writes.
   * @param from the time of the first lost write; undefined if none was lost
   * @param key the affected session; undefined for all
   */
  recordLoss(region: string, from: number | undefined, cause: string, key?: string): void {
    if (from !== undefined) this.#losses.push({ region, at: this.time.now, from, key, cause })
  }

  #onFrame(from: string, to: string, frame: Uint8Array): void {
    this.trace.addToHash(`${from}>${to}`, frame)
    for (const change of findChangesIn(frame)) {
      const changeKey = Buffer.from(change).toString('latin1')
      this.#changes.getOrInsert(changeKey, change)
    }
  }

  #scheduleSample(): void {
    this.time.schedule(SAMPLE_MS, () => {
      this.sampleReplicas()
      this.#scheduleSample()
    })
  }

  /** Adds the status of one replica to the history. */
  protected recordSample(
    { region, status }: LinkedReplica,
    details: Pick<StateSample, 'incarnation' | 'memoryUse' | 'diskRows'>,
    shard = 0,
  ): void {
    const { replica: feed, head, vector, pending, recentBytes, cache, links, store } = status
    if (store.bodies?.sweptBytes) this.sweepingStores.add(`${region} ${shard}`)
    this.#samples.push({
      at: this.time.now,
      region,
      feed,
      head,
      vector,
      pendingCommits: pending.commits,
      pendingQuorums: pending.writes + pending.reads,
      recentBytes,
      cacheEntries: cache.entries,
      cacheBytes: cache.bytes,
      bufferedBytes: Math.max(0, ...Object.values(links).map(({ bufferedBytes }) => bufferedBytes)),
      uncheckpointedBytes: store.uncheckpointed.bytes,
      ...details,
    })
  }

  /** Advances simulated time until `work` settles, and returns its result. */
  async runUntilDone<T>(work: Promise<T>, maxMs = 60_000): Promise<T> {
    let isSettled = false
    const markSettled = () => {
      isSettled = true
    }
    work.then(markSettled, markSettled)
    await this.time.advance(maxMs, () => isSettled)
    if (!isSettled) throw new Error(`nothing came of a call within ${maxMs} ms`)
    return work
  }

  /** Returns the history of the run, completed by its final states. */
  history(finalStates: Pick<History, 'settledStates' | 'disagreement' | 'statesAfterExpiry'>): History {
    const { regions, options, wires, disks } = this.plan
    const regionOptions = Object.values(options)
    return {
      ...finalStates,
      operations: this.users.operations,
      sessions: this.users.sessions,
      losses: this.#losses,
      faultWindows: this.faults.faultWindows,
      incarnations: this.incarnations,
      samples: this.#samples,
      changes: [...this.#changes.values()],
      unexpectedErrors: this.unexpectedErrors,
      bounds: boundsOf(regions.length - 1),
      maxHealthyDelayMs: Math.max(
        // Jitter is exponential, so it rarely exceeds five times its mean.
        ...Object.values(wires).map(({ latencyMs, jitterMs }) => latencyMs + 5 * jitterMs),
        ...Object.values(disks).map(({ writeMs, syncMs }) => writeMs + syncMs),
      ),
      maxClockErrorMs: MAX_CLOCK_ERROR_MS,
      purgeGraceMs: Math.min(...regionOptions.map(({ purgeGrace }) => purgeGrace as number)),
      maxLifetimeMs: Math.max(...regionOptions.map(({ session }) => session!.maxLifetime as number)),
      clocksStepped: false,
    }
  }
}

/** Describes the first difference between linked replicas; undefined if they agree. */
export const describeDifference = (replicas: readonly LinkedReplica[]): string | undefined => {
  for (const { region, status: ownStatus } of replicas)
    for (const { region: peer, status: peerStatus } of replicas) {
      if (region === peer) continue
      const link = ownStatus.links[peer]
      if (link === undefined) return `${region} does not know ${peer}`
      if (link.state !== 'live') return `the link from ${region} to ${peer} is ${link.state}`
      if (link.unacked > 0) return `${region} owes ${peer} ${link.unacked} commits`
      // `replica` names the region's feed (its numbered commits), and the vector counts how many of them the peer has.
      const heldCommits = peerStatus.vector[ownStatus.replica] ?? 0
      if (ownStatus.pending.commits > 0) return `${region} has commits under way`
      if (heldCommits < ownStatus.head) return `${peer} holds ${heldCommits} of ${ownStatus.head} commits of ${region}`
    }
  return undefined
}

/** The limits of every world. They are small, so that short runs reach them. */
export const LIMITS = {
  maxPendingCommits: 200,
  maxPendingQuorums: 100,
  maxRecentBytes: 64 * 1024,
  maxCacheBytes: 256 * 1024,
  maxUncheckpointedBytes: 128 * 1024,
  maxBufferedBytes: 16 * 1024,
  maxUnackedBytes: 64 * 1024,
  maxFrameBytes: 256 * 1024,
  maxRecordBytes: 128 * 1024,
} as const satisfies PlannedOptions['limits']

/** Returns the upper bounds that follow from `LIMITS` for a region with this many peers. */
export const boundsOf = (peers: number): History['bounds'] => ({
  maxPendingCommits: LIMITS.maxPendingCommits,
  maxRecentBytes: LIMITS.maxRecentBytes,
  maxCacheEntries: 1_000,
  maxCacheBytes: LIMITS.maxCacheBytes,
  // A frame is sent whole, so the last one may exceed the limit.
  maxBufferedBytes: LIMITS.maxBufferedBytes + LIMITS.maxFrameBytes,
  // Commits are admitted one by one, and those of peers are limited by their unacknowledged bytes.
  maxUncheckpointedBytes:
    LIMITS.maxUncheckpointedBytes + LIMITS.maxPendingCommits * 1_024 + peers * LIMITS.maxUnackedBytes,
})

/** Finds Automerge changes in a frame by magic bytes, chunk type and length (Automerge binary format, "Chunks"). */
const findChangesIn = function* (frame: Uint8Array): Iterable<Uint8Array> {
  for (let start = 0; start + 10 < frame.length; start++) {
    if (frame[start] !== 0x85 || frame[start + 1] !== 0x6f || frame[start + 2] !== 0x4a || frame[start + 3] !== 0x83)
      continue
    // A checksum of four bytes follows the magic bytes. Then comes the chunk type, which is 1 for a change.
    if (frame[start + 8] !== 1) continue
    // The length of the body is a LEB128 number: seven bits in each byte, the lowest first.
    let length = 0
    let shift = 0
    let bodyStart = start + 9
    for (; bodyStart < frame.length; shift += 7) {
      const byte = frame[bodyStart++]!
      length |= (byte & 0x7f) << shift
      if (byte < 0x80) break
    }
    if (bodyStart + length <= frame.length) yield new Uint8Array(frame.subarray(start, bodyStart + length))
  }
}
