/**
 * The regions of a history, real or virtual, with their links and their clock. The wall clock moves only between two
 * steps, so the model knows the time of every write and every deadline exactly, even on a busy machine.
 */
import type { Duration } from '@sojourn/core/internal'
import { allPairs, type Regions, steppedClock, unsettled } from '#support/regions/regions.js'
import { LINK_WAIT_MS } from '../../packages/replica/src/peering/sync/link-waits.js'
import type { History, Name } from './histories.js'
import { IDLE_TIMEOUT, MAX_LIFETIME, PURGE_GRACE } from './model.js'

export const MINUTE = 60_000
const START = Date.UTC(2030, 0, 1)

/** Converts a time of the product to one of the model. */
export const minuteOf = (time: number): number => (time - START) / MINUTE

export const optionsFor = ({ granularity }: History, heartbeat: Duration) => {
  const clock = Object.assign(steppedClock(), { minute: 0, now: (): number => START + clock.minute * MINUTE })
  return {
    ports: { clock },
    session: {
      idleTimeout: IDLE_TIMEOUT * MINUTE,
      maxLifetime: MAX_LIFETIME * MINUTE,
      touchGranularity: granularity * MINUTE,
      merge: ['/cart'],
    },
    purgeGrace: PURGE_GRACE * MINUTE,
    // Regions must not take the steps of the clock for a wrong clock, or for a pause of their process.
    maxClockSkew: '12h',
    links: { timeout: '2h', heartbeat },
    consistency: { timeout: '30s' },
  } as const
}

type Link = readonly [Name, Name]
type WallClock = ReturnType<typeof optionsFor>['ports']['clock']

export class Cluster {
  readonly regions: Regions<Name>
  readonly clock: WallClock
  readonly links: readonly Link[]
  readonly #cutLinks = new Set<string>()

  constructor(regions: Regions<Name>, clock: WallClock) {
    this.regions = regions
    this.clock = clock
    this.links = allPairs(regions.names)
  }

  /** This region and those to which it has a link. */
  linkedTo(at: Name): Name[] {
    return this.regions.names.filter((name) => !this.#cutLinks.has(nameOf([at, name])))
  }

  /** The regions on this one's side of a partition, including those that it reaches only through others. */
  sideOf(at: Name): Name[] {
    const side = new Set([at])
    for (const name of side) for (const next of this.linkedTo(name)) side.add(next)
    return [...side].sort()
  }

  get sides(): Name[][] {
    return this.regions.names.filter((name) => this.sideOf(name)[0] === name).map((name) => this.sideOf(name))
  }

  /** Cuts links, and skips the time for which calls wait for their return. */
  async cut(links: readonly Link[]): Promise<void> {
    for (const link of links) this.#cutLinks.add(nameOf(link))
    await Promise.all(links.map((link) => this.regions.cut(...link)))
    this.clock.advance(LINK_WAIT_MS)
  }

  heal(links: readonly Link[]): void {
    for (const link of links) if (this.#cutLinks.delete(nameOf(link))) this.regions.heal(...link)
  }

  /** Restarts a region. If it has no link, this skips the minute for which it waits for a peer's clock. */
  async restart(name: Name): Promise<void> {
    let skippedMs = 0
    const clock = { ...this.clock, monotonic: () => this.clock.monotonic() + skippedMs }
    await this.regions.reopen(name, { ports: { clock } })
    if (this.linkedTo(name).length === 1) skippedMs = MINUTE
  }

  async pass(minutes: number): Promise<void> {
    this.clock.minute += minutes
    await this.#collectGarbage()
  }

  /** Waits until each region has the commits of its side. */
  async settle(): Promise<void> {
    const { regions } = this
    const isLinked = (a: string, b: string) => !this.#cutLinks.has(nameOf([a, b] as Link))
    for (const side of this.sides.filter(({ length }) => length > 1)) {
      const obstacle = () =>
        unsettled(
          side.map((name) => regions[name]),
          isLinked,
        )
      await regions.until(
        () => obstacle() === undefined,
        () => `the regions to settle: ${obstacle()}`,
      )
    }
    await this.#collectGarbage()
  }

  /** Wakes the reapers, whose timers miss a step of the wall clock. garbage-collection.ci.test.ts checks the timers. */
  async #collectGarbage(): Promise<void> {
    const busy = () =>
      this.regions.all.filter(
        ({ runtime: { store } }) => store.index.nextDue <= this.clock.now() || store.pendingCommits > 0,
      )
    if (busy().length === 0) return
    for (const { runtime } of busy()) runtime.reaper.wake()
    await this.regions.until(() => busy().length === 0, 'the garbage collection')
  }
}

const nameOf = ([a, b]: Link): string => (a < b ? a + b : b + a)
