import type { IncarnationRecord, Loss, StateSample } from '@sojourn/sim'
import { pause } from '../pause.js'
import type { Region } from './region.js'
import { TOKENS } from './server.js'

/** The used parts of /status. */
interface Status {
  readonly replica: {
    readonly replica: string
    readonly sessions: number
    readonly expired: number
    readonly tombstones: number
    readonly head: number
    readonly vector: { readonly [feed: string]: number }
    readonly links: {
      readonly [region: string]: { readonly state: string; readonly unacked: number; readonly bufferedBytes: number }
    }
    readonly cache: { readonly entries: number; readonly bytes: number }
    readonly recentBytes: number
    readonly store: { readonly uncheckpointed: { readonly bytes: number } }
    readonly pending: { readonly commits: number; readonly writes: number; readonly reads: number }
  }
}
export type ReplicaStatus = Status['replica']

const ASK_MS = 1_500
const EVERY_MS = 1_000
/** The limit of earlier states that are not known to be complete in every region. */
const MAX_MOMENTS = 60

interface Moment {
  readonly at: number
  /** The feed of each region and its end. */
  readonly heads: ReadonlyMap<string, { readonly feed: string; readonly head: number }>
}

export class Watch {
  readonly #regions: readonly Region[]
  readonly #now: () => number
  readonly #losses: readonly Loss[]
  #moments: Moment[] = []
  #safeAt = Number.NEGATIVE_INFINITY
  readonly incarnations: IncarnationRecord[] = []
  samples: StateSample[] = []

  /** @param losses completed with the time when every region was complete again */
  constructor(regions: readonly Region[], now: () => number, losses: readonly Loss[]) {
    this.#regions = regions
    this.#now = now
    this.#losses = losses
  }

  /** All writes that were acknowledged before this time have been in every region. */
  get safeAt(): number {
    return this.#safeAt
  }

  /** True if every region has caught up after its losses. */
  get isWhole(): boolean {
    return this.#losses.every(({ recoveredAt }) => recoveredAt !== undefined)
  }

  /** Looks at the regions until the run exits. */
  async poll(): Promise<never> {
    for (;;) await this.look().then(() => pause(EVERY_MS))
  }

  async opened(region: Region): Promise<void> {
    const { incarnation } = region.server
    const at = this.#now()
    const status = await statusOf(region)
    if (status)
      this.incarnations.push({ region: region.name, at, incarnation, feed: status.replica, head: status.head })
  }

  /** Asks all regions twice: a position that one region claims must exist in the other when it is asked again. */
  async look(): Promise<void> {
    const at = this.#now()
    const first = await this.#askAll()
    const second = await this.#askAll()
    for (const region of this.#regions) {
      const [before, after] = [first.get(region.name), second.get(region.name)]
      if (before && after?.replica === before.replica)
        this.samples.push(sampleOf(region, at, { ...before, head: after.head }))
    }
    this.#remember(at, first)
    this.#settle(second)
  }

  async #askAll(): Promise<ReadonlyMap<string, ReplicaStatus>> {
    const all = await Promise.all(this.#regions.map(async (region) => [region.name, await statusOf(region)] as const))
    return new Map(all.flatMap(([name, status]) => (status ? [[name, status] as const] : [])))
  }

  #remember(at: number, statuses: ReadonlyMap<string, ReplicaStatus>): void {
    if (statuses.size < this.#regions.length) return
    const heads = new Map([...statuses].map(([name, { replica: feed, head }]) => [name, { feed, head }]))
    this.#moments = [...this.#moments.slice(-MAX_MOMENTS), { at, heads }]
  }

  #settle(statuses: ReadonlyMap<string, ReplicaStatus>): void {
    const isEverywhere = ({ heads }: Moment) =>
      this.#regions.every(({ name }) => {
        const { feed, head } = heads.get(name)!
        return [...statuses].every(([other, { replica, vector }]) =>
          other === name ? replica === feed : (vector[feed] ?? 0) >= head,
        )
      })
    if (statuses.size < this.#regions.length) return
    const last = this.#moments.findLast(isEverywhere)
    if (last === undefined) return
    this.#safeAt = Math.max(this.#safeAt, last.at)
    this.#moments = this.#moments.filter(({ at }) => at > last.at)
    for (const loss of this.#losses)
      if (loss.recoveredAt === undefined && loss.at < last.at)
        (loss as { recoveredAt?: number }).recoveredAt = this.#now()
  }

  /** Returns the reason why the regions do not agree, if there is one. */
  async disagreement(): Promise<string | undefined> {
    const statuses = await this.#askAll()
    for (const { name, server } of this.#regions) {
      if (server.state !== 'ready') return `${name} is ${server.state}`
      if (!statuses.has(name)) return `${name} does not answer /status`
    }
    for (const [name, mine] of statuses) {
      if (mine.pending.commits > 0) return `${name} has commits under way`
      for (const [other, theirs] of statuses) {
        if (other === name) continue
        const { state = 'unknown', unacked = 0 } = mine.links[other] ?? {}
        if (state !== 'live') return `the link from ${name} to ${other} is ${state}`
        if (unacked > 0) return `${name} owes ${other} ${unacked} commits`
        const held = theirs.vector[mine.replica] ?? 0
        if (held < mine.head) return `${other} holds ${held} of ${mine.head} commits of ${name}`
      }
    }
    return undefined
  }
}

export const statusOf = async ({ server }: Region): Promise<ReplicaStatus | undefined> => {
  const headers = { authorization: `Bearer ${TOKENS.admin}` }
  const response = await server.process?.ask('/status', { headers, signal: AbortSignal.timeout(ASK_MS) })
  return ((await response?.json().catch(() => undefined)) as Status | undefined)?.replica
}

const sampleOf = ({ name, server }: Region, at: number, status: ReplicaStatus): StateSample => ({
  at,
  region: name,
  incarnation: server.incarnation,
  feed: status.replica,
  head: status.head,
  vector: status.vector,
  pendingCommits: status.pending.commits,
  pendingQuorums: status.pending.writes + status.pending.reads,
  recentBytes: status.recentBytes,
  cacheEntries: status.cache.entries,
  cacheBytes: status.cache.bytes,
  bufferedBytes: Math.max(0, ...Object.values(status.links).map(({ bufferedBytes }) => bufferedBytes)),
  uncheckpointedBytes: status.store.uncheckpointed.bytes,
  diskRows: undefined,
})
