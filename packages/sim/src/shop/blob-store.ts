/**
 * The conventional store that the demo page compares Sojourn with: a session is one value, and the last writer wins. To
 * keep the comparison fair, it has every advantage except merging: exact clocks, tombstones, relays around cut links,
 * and no lost messages.
 */
import type { Network } from '../machine/network.js'
import type { WorldTime } from '../machine/time.js'
import { byName, isDelivery, REGIONS, type RegionName } from './clicks.js'
import { Ledger, type ReadResult, type ShopWrite } from './ledger.js'

/** One state of a session: its cart (`copy`, undefined after a logout), and the write that produced it. */
interface BlobVersion {
  readonly copy: ReadResult
  /** The number of the write that chose its delivery. */
  readonly delivery?: number | undefined
  readonly writer: ShopWrite
}

const nextVersion = (current: BlobVersion | undefined, writer: ShopWrite): BlobVersion => {
  const { action, number } = writer
  if (action === 'login') return { copy: [], writer }
  if (action === 'logout') return { copy: undefined, writer }
  if (isDelivery(action)) return { ...current!, delivery: number, writer }
  return { ...current, copy: [...current!.copy!, { order: number, product: action }], writer }
}

export class BlobStore {
  readonly ledger = new Ledger()
  readonly #time: WorldTime
  readonly #network: Network
  readonly #versions = byName(REGIONS, () => new Map<number, BlobVersion>())
  /** The versions that wait for each stopped region. */
  readonly #backlogs = new Map<RegionName, BlobVersion[]>()

  constructor(time: WorldTime, network: Network) {
    this.#time = time
    this.#network = network
  }

  /** Reads the session, changes it and writes it back. Refuses a write that the state of the session does not allow. */
  write(write: ShopWrite): void {
    const { region, session, action } = write
    const current = this.#versions[region].get(session)
    if (action !== 'login' && !current?.copy) return
    this.ledger.recordAcknowledgement(write)
    this.#receive(region, nextVersion(current, write))
  }

  stop(region: RegionName): void {
    this.#backlogs.set(region, [])
  }

  start(region: RegionName): void {
    const backlog = this.#backlogs.get(region) ?? []
    this.#backlogs.delete(region)
    for (const version of backlog) this.#receive(region, version)
  }

  /** Stores a version if it is newer than the region's, and relays it to the other regions. */
  #receive(region: RegionName, version: BlobVersion): void {
    const { copy: cart, delivery, writer } = version
    const current = this.#versions[region].get(writer.session)
    if (this.#backlogs.has(region)) this.#backlogs.get(region)!.push(version)
    else if (current === undefined || current.writer.at < writer.at) {
      this.#versions[region].set(writer.session, version)
      this.ledger.recordRead(region, writer.session, cart, this.#time.now, delivery, writer)
      for (const to of REGIONS)
        if (to !== region) this.#network.sendDatagram(region, to, () => this.#receive(to, version))
    }
  }
}
