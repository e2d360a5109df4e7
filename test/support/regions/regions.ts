/**
 * Regions in one process, controlled by a test. `region.ts` links them by sockets, `virtual-regions.ts` in virtual
 * time.
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type StoredSession, systemClock } from '@sojourn/core/internal'
import { type Fault, openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import { isLinkOpen } from '@sojourn/wire'
import { until as untilInRealTime } from '../until.js'
import { door } from './entry-point.js'

/**
 * A clock that stands still until the test advances it, so that no timestamp or deadline depends on the speed of the
 * machine. `advance` moves the monotonic clock, too, but fires no timer; expiry is checked at each read and needs none.
 */
export interface SteppedClock extends Clock {
  /** The clock that `advance` adds to. {@link Wires} in virtual time put theirs here, so that it moves with them. */
  base: Clock
  advance(ms: number): void
}

/** Shorter timers pace heartbeats and batches. The step of a longer one would look like a jump of the wall clock. */
const MAX_PACING_MS = 1_000

/**
 * The system's timers, with a wall clock that stays at the beginning of this second, to which cookies and tokens round.
 * A short timer that fires moves the monotonic clock to its due time. Otherwise, a link would never send its batch.
 */
const stoppedClock = (): Clock => {
  const now = 1_000 * Math.floor(systemClock.now() / 1_000)
  let monotonic = 1_000
  const after: Clock['after'] = (delayMs, callback) => {
    const dueAt = monotonic + delayMs
    return systemClock.after(delayMs, () => {
      if (delayMs < MAX_PACING_MS) monotonic = Math.max(monotonic, dueAt)
      callback()
    })
  }
  return { ...systemClock, now: () => now, monotonic: () => monotonic, after }
}

export const steppedClock = (): SteppedClock => {
  let offset = 0
  const clock: SteppedClock = {
    base: stoppedClock(),
    now: () => clock.base.now() + offset,
    monotonic: () => clock.base.monotonic() + offset,
    after: (delayMs, callback) => clock.base.after(delayMs, callback),
    soon: (callback) => clock.base.soon(callback),
    endOfTurn: (callback) => clock.base.endOfTurn(callback),
    advance(ms) {
      offset += ms
    },
  }
  return clock
}

/** The connections between regions. */
export interface Wires<N extends string> {
  /** The address at which `from` dials `to`. */
  url(from: N, to: N): string
  /** The disk, socket and other ports of a region. */
  place(name: N): Partial<ReplicaOptions>
  /** Called when a region has opened, and without a replica when it closes. */
  opened?(name: N, replica?: Replica): void
  /** Closes the connections between two regions, and refuses new ones. */
  cut(a: N, b: N): void
  heal(a: N, b: N): void
  /** Stops all data without closing a connection. */
  stall(a: N, b: N): void
  flow(a: N, b: N): void
  /** Default: polls in real time. */
  readonly until?: Controls<N>['until']
  close(): Promise<void>
}

export const SECRET = 'a secret of the tests'

type Own = 'region' | 'location' | 'listen' | 'peers' | 'secret'

export interface RegionsOptions<N extends string> extends Omit<ReplicaOptions, Own> {
  /** The linked pairs. Default: all. All regions are members, linked or not. */
  readonly pairs?: readonly (readonly [N, N])[]
  /** Different options for some regions. */
  readonly each?: { readonly [K in N]?: Partial<ReplicaOptions> }
}

export interface Controls<N extends string> {
  readonly names: readonly N[]
  /** The open regions, in the order of their names. */
  readonly all: readonly Replica[]
  /** All `fault` events of all regions, in order. */
  readonly faults: readonly (Fault & { readonly region: string })[]
  /** Cuts the link of two regions. Resolves when both have noticed it. */
  cut(a: N, b: N): Promise<void>
  heal(a: N, b: N): void
  /** Cuts every link of a region. */
  cutOff(region: N): Promise<void>
  /** Cuts all links. */
  cutAll(): Promise<void>
  healAll(): void
  /** Stops all data in both directions without closing a connection. */
  stall(a: N, b: N): void
  flow(a: N, b: N): void
  /**
   * Resolves when the links between these regions (default: all) are live, and each region holds all commits of the
   * others.
   * @throws if their sessions differ nevertheless
   */
  settled(...names: N[]): Promise<void>
  /** Resolves when the condition holds. @throws if it takes too long */
  until(condition: () => boolean | Promise<boolean>, what: string | (() => string)): Promise<unknown>
  /** Closes one region. Its peers notice it. */
  shut(name: N): Promise<void>
  /** Opens a region again at its location, after closing it if necessary. It is also available under its name again. */
  reopen(name: N, options?: Partial<ReplicaOptions>): Promise<Replica>
  /** Closes everything, and removes all files. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** The current replica of each region by name (see {@link Controls.reopen}), and the functions to control them. */
export type Regions<N extends string> = { readonly [K in N]: Replica } & Controls<N>

/** Opens regions with these connections. */
export const linkRegions = async <const N extends string>(
  names: readonly N[],
  { pairs = allPairs(names), each = {}, ...common }: RegionsOptions<N>,
  wires: Wires<N>,
): Promise<Regions<N>> => {
  const until: Controls<N>['until'] = wires.until ?? untilInRealTime
  const open = new Map<N, Replica>()
  const faults: (Fault & { region: string })[] = []
  const isPair = (a: N, b: N) => pairs.some(([x, y]) => (x === a && y === b) || (x === b && y === a))
  const get = (name: N): Replica => {
    const replica = open.get(name)
    if (!replica) throw new Error(`${name} is not open`)
    return replica
  }
  const hasLink = (a: N, b: N) => isLinkOpen(open.get(a)?.status().links[b] ?? { state: 'down' })

  const start = async (name: N, more: Partial<ReplicaOptions> = {}): Promise<Replica> => {
    const others = names.filter((other) => other !== name)
    const peers = Object.fromEntries(others.map((to) => [to, isPair(name, to) ? wires.url(name, to) : null]))
    const { ports, ...place } = wires.place(name)
    const own = (each as Partial<Record<N, Partial<ReplicaOptions>>>)[name]
    const { clock } = common.ports ?? {}
    if (clock && 'base' in clock && ports?.clock) (clock as SteppedClock).base = ports.clock
    const replica = await door(
      await openReplica({
        // Tests of digests start them explicitly, so that digests never hide errors of other tests.
        links: { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100, digestInterval: '1h', ...common.links },
        ...withoutLinks(common),
        region: name,
        location: ':memory:',
        ...place,
        peers,
        secret: SECRET,
        ...own,
        ...more,
        ports: { ...ports, ...common.ports, ...own?.ports, ...more.ports },
      }),
    )
    replica.on('fault', (fault) => faults.push({ region: name, ...fault }))
    open.set(name, replica)
    wires.opened?.(name, replica)
    return replica
  }
  const shut = async (name: N) => {
    const replica = open.get(name)
    open.delete(name)
    wires.opened?.(name)
    await replica?.close()
  }
  const isDown = (a: N, b: N) => !hasLink(a, b) && !hasLink(b, a)
  const cutPairs = async (which: readonly (readonly [N, N])[]) => {
    for (const [a, b] of which) wires.cut(a, b)
    await until(() => which.every(([a, b]) => isDown(a, b)), 'the cut links to be seen as down')
  }
  const close = async () => {
    await Promise.all([...open.keys()].map(shut))
    await wires.close()
  }

  const controls: Controls<N> = {
    names,
    get all() {
      return names.flatMap((name) => open.get(name) ?? [])
    },
    faults,
    cut: (a, b) => cutPairs([[a, b]]),
    heal: (a, b) => wires.heal(a, b),
    cutOff: (region) => cutPairs(pairs.filter((pair) => pair.includes(region))),
    cutAll: () => cutPairs(pairs),
    healAll() {
      for (const [a, b] of pairs) wires.heal(a, b)
    },
    stall: (a, b) => wires.stall(a, b),
    flow: (a, b) => wires.flow(a, b),
    async settled(...which) {
      const among = which.length > 0 ? which : names
      const missing = () =>
        unsettled(
          among.map((name) => get(name)),
          (a, b) => isPair(a as N, b as N),
        )
      await until(
        () => missing() === undefined,
        () => `the regions to settle: ${missing()}`,
      )
      // A single region has nothing to be compared with, and cannot list its sessions before its first sync.
      if (among.length === 1) return
      const [first, ...rest] = await Promise.all(among.map((name) => contents(get(name))))
      for (const [index, other] of rest.entries())
        if (!isDeepStrictEqual(first, other))
          throw new Error(
            `${among[0]} and ${among[index + 1]} hold different sessions:\n${show(first)}\n${show(other)}`,
          )
    },
    until,
    shut,
    async reopen(name, more) {
      await shut(name)
      return start(name, more)
    },
    close,
    [Symbol.asyncDispose]: close,
  }

  try {
    for (const name of names) await start(name)
    // Getters, which find the current replica after a `reopen`.
    const regions = Object.defineProperties(
      controls,
      Object.fromEntries(names.map((name) => [name, { get: () => get(name), enumerable: true }])),
    ) as Regions<N>
    await regions.settled()
    return regions
  } catch (error) {
    await close()
    throw error
  }
}

export const allPairs = <N>(names: readonly N[]): [N, N][] =>
  names.flatMap((a, index) => names.slice(index + 1).map((b): [N, N] => [a, b]))

const withoutLinks = <T extends { links?: unknown }>({ links: _, ...rest }: T): Omit<T, 'links'> => rest

/** The reason why regions are not in step, if there is one. */
export const unsettled = (
  replicas: readonly Replica[],
  isPair: (a: string, b: string) => boolean,
): string | undefined => {
  const statuses = replicas.map((replica) => replica.status())
  for (const one of statuses)
    for (const other of statuses) {
      if (one === other) continue
      const { state } = one.links[other.region]!
      if (isPair(one.region, other.region) && state !== 'live') return `${one.region}–${other.region} is ${state}`
      const held = one.vector[other.replica] ?? 0
      if (held < other.head) return `${one.region} holds ${held} of the ${other.head} commits of ${other.region}`
    }
  const busy = statuses.find(({ pending }) => pending.commits > 0)
  return busy && `${busy.region} has ${busy.pending.commits} commits waiting`
}

/** The visible state of a region: its sessions, and the number of tombstones. */
export const contents = async (
  replica: Replica,
): Promise<{ sessions: readonly StoredSession[]; tombstones: number }> => {
  const sessions: StoredSession[] = []
  for await (const session of replica.sessions()) sessions.push(session)
  return { sessions, tombstones: replica.status().tombstones }
}

const show = (held: unknown): string => JSON.stringify(held, undefined, 2)
