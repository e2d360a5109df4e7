import { openRegion, type Region } from '@sojourn/region'
import { pause, until } from '../../pause.js'
import { openProxy, type TcpProxy } from '../../proxy.js'
import { keptBytes } from '../heap.js'
import { DAY_MS, HOUR_MS, skippingClock } from './clock.js'
import type { Sample } from './figures.js'
import type { MeteredStorage } from './storages.js'
import { Visitors } from './visitors.js'

const SAMPLES = 12
/** The pause in which the day's background work ends, and the time for which idle traffic is then measured. */
const QUIET_MS = 3_000
const IDLE_MS = 3_000
/** Lets the checkpoints and the erasure run that a skip has started. */
const EVENING_MS = 100
const WORKDAY_MS = 13 * HOUR_MS

const replicasOf = (region: Region) => region.status().shards.flatMap(({ replica }) => replica ?? [])

/** A session lasts a quarter of the run, so that its second half shows the steady state. */
export const lifetimeDaysOf = (days: number): number => days / 4

interface Deployed extends Pick<Sample, 'startBytes' | 'startCpuMs'> {
  readonly region: Region
  readonly storage: MeteredStorage
}

export class Pair {
  readonly #storages: readonly MeteredStorage[]
  readonly #days: number
  readonly #clock = skippingClock()
  readonly #visitors: Visitors
  readonly #deployed: Deployed[] = []

  constructor(storages: readonly MeteredStorage[], days: number) {
    this.#storages = storages
    this.#days = days
    this.#visitors = new Visitors(lifetimeDaysOf(days) * DAY_MS)
  }

  get #regions(): Region[] {
    return this.#deployed.map(({ region }) => region)
  }

  /** Yields a sample of each region, twelve times in the run. @throws if a call fails, or a logout does not hold */
  async *live(): AsyncGenerator<readonly Sample[]> {
    const link = await openProxy(() => this.#regions[0]?.address)
    const sampleEvery = this.#days / SAMPLES
    try {
      for (let day = 1; day <= this.#days; day++) {
        // With 120 days, the second region is away for the week after day 20.
        const isPeerAway = day > this.#days / 6 && day <= this.#days / 6 + Math.ceil(0.7 * sampleEvery)
        for (const storage of this.#storages.slice(0, isPeerAway ? 1 : 2)) await this.#deploy(storage, link)
        if (!isPeerAway) await this.#settle()
        await this.#visitors.visit(this.#regions[day % this.#regions.length]!)
        if (!isPeerAway) await this.#settle().then(() => this.#visitors.check(this.#regions))
        if (day % sampleEvery < 1 && !isPeerAway) yield await this.#sample(day)
        this.#clock.skip(WORKDAY_MS)
        await pause(EVENING_MS)
        await this.#stop()
        this.#clock.skip(DAY_MS - WORKDAY_MS)
      }
    } finally {
      await this.#stop()
      await link.close()
    }
  }

  async #deploy(storage: MeteredStorage, link: TcpProxy): Promise<void> {
    const [cpuBefore, sentBefore] = [process.cpuUsage(), storage.sentBytes()]
    const region = await openRegion({
      ...(this.#deployed.length === 0
        ? { region: 'eu', listen: { host: '127.0.0.1', port: 0 }, peers: { us: null } }
        : { region: 'us', peers: { eu: link.url } }),
      location: storage.location,
      secret: 'the secret of the months in the soak test',
      session: { maxLifetime: lifetimeDaysOf(this.#days) * DAY_MS },
      processes: { host: '127.0.0.1' },
      ports: { clock: this.#clock },
    })
    const startCpuMs = process.cpuUsage(cpuBefore).user / 1_000
    this.#deployed.push({ region, storage, startCpuMs, startBytes: storage.sentBytes() - sentBefore })
  }

  async #settle(): Promise<void> {
    const isInSync = () =>
      this.#regions
        .flatMap(replicasOf)
        .every(({ links }) => Object.values(links).every(({ state, unacked }) => state === 'live' && unacked === 0))
    await until('the regions to catch up', isInSync)
  }

  async #sample(day: number): Promise<Sample[]> {
    await pause(QUIET_MS)
    const sentBefore = this.#storages.map((storage) => storage.sentBytes())
    await pause(IDLE_MS)
    const idleBytes = this.#storages.map((storage, at) => storage.sentBytes() - sentBefore[at]!)
    const memoryBytes = keptBytes()
    return Promise.all(
      this.#deployed.map(async ({ region, storage, ...start }, at) => ({
        ...{ day, kind: storage.kind, shards: replicasOf(region).length, memoryBytes, ...start },
        tombstones: replicasOf(region).reduce((sum, { tombstones }) => sum + tombstones, 0),
        idleBytesPerSecond: (1_000 * idleBytes[at]!) / IDLE_MS,
        storedBytes: await storage.storedBytes(),
      })),
    )
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#deployed.splice(0).map(({ region }) => region.close()))
  }
}
