/** Merges the statuses of several shards into one, so that status pages and metrics can treat them as one replica. */
import { DEFAULT_LIMITS } from '@sojourn/core/internal'
import type { EventsStatus, LinkStatus, ReplicaStatus } from '@sojourn/wire'

/** The status of a process that runs no shard. */
const EMPTY_STATUS: Omit<ReplicaStatus, 'region'> = {
  replica: '',
  isolated: false,
  takenAt: [],
  sessions: 0,
  expired: 0,
  tombstones: 0,
  cutoffs: 0,
  head: 0,
  vector: {},
  links: {},
  clock: { isTrusted: true, offBy: 0 },
  cache: { entries: 0, bytes: 0, hits: 0, misses: 0 },
  recentBytes: 0,
  store: {
    indexBytes: 0,
    journalBytes: 0,
    uncheckpointed: { records: 0, bytes: 0 },
    checkpoints: { checkpoints: 0, rows: 0, failed: 0 },
  },
  losses: undefined,
  encryption: undefined,
  unauthenticated: { connections: 0, evicted: 0 },
  certificateExpiresAt: undefined,
  pending: { commits: 0, writes: 0, reads: 0 },
  turns: { held: 0, waiting: 0, refused: 0, expired: 0 },
  totals: {
    commits: 0,
    refused: {},
    repaired: { read: 0, digest: 0, corrupt: 0 },
    refusedItems: 0,
    catchUps: 0,
    fullCatchUps: 0,
    corrupt: 0,
    rotten: 0,
    conflicts: 0,
    reused: 0,
    expiredYoung: 0,
  },
}

/** Adds all numbers, at any depth, and takes everything else from the first value. */
export const addUp = <T>(parts: readonly T[]): T => {
  const values = parts.filter((value) => value !== undefined)
  const [first] = values
  if (typeof first === 'number') return (values as number[]).reduce((sum, value) => sum + value, 0) as T
  if (typeof first !== 'object' || first === null || Array.isArray(first)) return first as T
  const objects = values as { readonly [name: string]: unknown }[]
  const names = unique(objects.flatMap((object) => Object.keys(object)))
  return Object.fromEntries(names.map((name) => [name, addUp(objects.map((object) => object[name]))])) as T
}

const unique = <T>(values: readonly T[]): T[] => [...new Set(values)]

/** Returns the number that is farthest from 0. */
const largestMagnitude = (numbers: readonly number[]): number =>
  numbers.reduce((farthest, number) => (Math.abs(number) > Math.abs(farthest) ? number : farthest), 0)

const definedOnly = (numbers: readonly (number | undefined)[]): number[] => numbers.filter((n) => n !== undefined)

const STATES_WORST_FIRST = ['down', 'lagging', 'live'] as const

/** Merges the links of several shards to one region. The worst state and the longest times count. */
const joinLinks = (links: readonly LinkStatus[]): LinkStatus => {
  const rtts = definedOnly(links.map(({ rtt }) => rtt))
  const areAllKnown = links.every(({ toReceive }) => toReceive !== undefined)
  const newest = links.reduce((last, link) => ((link.lastError?.at ?? 0) > (last.lastError?.at ?? 0) ? link : last))
  const differing = links.flatMap(({ differingOptions }) => differingOptions ?? [])
  const sums = addUp(links)
  return {
    ...sums,
    state: STATES_WORST_FIRST.find((state) => links.some((link) => link.state === state))!,
    lag: Math.max(...links.map(({ lag }) => lag)),
    rtt: rtts.length > 0 ? Math.max(...rtts) : undefined,
    skew: largestMagnitude(links.map(({ skew }) => skew)),
    toReceive: areAllKnown ? sums.toReceive : undefined,
    held: areAllKnown ? sums.held : undefined,
    version: definedOnly(links.map(({ version }) => version))[0],
    differingOptions: differing.length > 0 ? unique(differing) : links[0]!.differingOptions,
    lastError: newest.lastError,
    nextTryAt: newest.nextTryAt,
  }
}

type Encryption = NonNullable<ReplicaStatus['encryption']>

const joinEncryptions = (parts: readonly Encryption[]): Encryption | undefined => {
  const ringKeys = unique(parts.flatMap(({ ringKeys }) => ringKeys))
  return parts[0] && { ...addUp(parts), ringKeys, isRekeying: parts.some(({ isRekeying }) => isRekeying) }
}

/** Reports the oldest data format of any shard. */
const joinFormats = (parts: readonly NonNullable<ReplicaStatus['format']>[]): ReplicaStatus['format'] => {
  const reasons = unique(parts.flatMap(({ reasons }) => reasons))
  return parts[0] && { current: Math.min(...parts.map(({ current }) => current)), reasons }
}

type Conflicts = NonNullable<ReplicaStatus['conflicts']>

/** Keeps the JSON pointers with the most conflicts. */
const joinConflicts = (parts: readonly Conflicts[]): Conflicts =>
  Object.fromEntries(
    Object.entries(addUp(parts))
      .sort(([, a], [, b]) => b - a)
      .slice(0, DEFAULT_LIMITS.maxConflictPointers),
  )

/** Adds up the counters, and takes the longest of the delays. */
const joinEvents = (parts: readonly EventsStatus[]): EventsStatus | undefined => {
  if (parts.length === 0) return undefined
  const { sinks, archive } = addUp(parts)
  const longest = (timeIn: (status: EventsStatus) => number | undefined) => Math.max(...definedOnly(parts.map(timeIn)))
  return {
    sinks: Object.fromEntries(
      Object.entries(sinks).map(([name, sink]) => [
        name,
        { ...sink, lagMs: longest((status) => status.sinks[name]?.lagMs) },
      ]),
    ),
    archive: archive && {
      ...archive,
      purgeDelayMs: longest((status) => status.archive?.purgeDelayMs),
      maxPurgeDelayMs: longest((status) => status.archive?.maxPurgeDelayMs),
    },
  }
}

/** Counts the tombstones of sessions. The other tombstones are *cutoffs*, which end all earlier sessions of a user. */
export const endedSessionsOf = ({ tombstones, cutoffs = 0 }: ReplicaStatus): number => Math.max(0, tombstones - cutoffs)

/**
 * Merges the statuses of any number of shards.
 * @example joinStatuses('eu', [...region.replicas.values()].map((replica) => replica.status())).sessions
 */
export const joinStatuses = (region: string, parts: readonly ReplicaStatus[]): ReplicaStatus => {
  if (parts.length === 0) return { region, ...EMPTY_STATUS }
  if (parts.length === 1) return parts[0]!
  const peers = unique(parts.flatMap(({ links }) => Object.keys(links)))
  // Every shard stores the same cutoffs, so they do not add up.
  const cutoffs = Math.max(...parts.map((status) => status.cutoffs ?? 0))
  const losses = parts.flatMap((status) => status.losses ?? [])
  const expiries = definedOnly(parts.map(({ certificateExpiresAt }) => certificateExpiresAt))
  return {
    ...addUp(parts),
    replica: parts.map(({ replica }) => replica).join(' '),
    isolated: parts.some(({ isolated }) => isolated),
    isCaughtUp: parts.every(({ isCaughtUp }) => isCaughtUp !== false),
    takenAt: unique(parts.flatMap(({ takenAt }) => takenAt)),
    cutoffs,
    tombstones: parts.reduce((sum, status) => sum + endedSessionsOf(status), cutoffs),
    vector: Object.assign({}, ...parts.map(({ vector }) => vector)),
    links: Object.fromEntries(peers.map((peer) => [peer, joinLinks(parts.flatMap(({ links }) => links[peer] ?? []))])),
    clock: {
      isTrusted: parts.every(({ clock }) => clock.isTrusted),
      offBy: largestMagnitude(parts.map(({ clock }) => clock.offBy)),
    },
    losses: losses.length > 0 ? losses : undefined,
    format: joinFormats(parts.flatMap(({ format }) => format ?? [])),
    conflicts: joinConflicts(parts.map(({ conflicts }) => conflicts ?? {})),
    events: joinEvents(parts.flatMap(({ events }) => events ?? [])),
    encryption: joinEncryptions(parts.flatMap(({ encryption }) => encryption ?? [])),
    certificateExpiresAt: expiries.length > 0 ? Math.min(...expiries) : undefined,
  }
}
