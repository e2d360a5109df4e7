/**
 * Counts the writes that a store of the demo page has lost, using only its acknowledgements and reads. The same code
 * scores both Sojourn and the last-writer-wins store that the page compares it with.
 *
 * A verdict depends only on what the shops showed at each click, and on what they show now. The states in between do
 * not count: after a partition, one store passes through every missed version, and the other goes straight to the last.
 */
import { byName, isDelivery, type Product, REGIONS, type RegionName, type ShopAction } from './clicks.js'

/** A write that a click in one of the shops caused. */
export interface ShopWrite {
  /** Counts from 1. It is also the `order` of the cart line that the write adds. */
  readonly number: number
  /** Counts the user's sessions from 1. Each login starts one. */
  readonly session: number
  readonly region: RegionName
  readonly action: ShopAction
  readonly at: number
}

export interface CartLine {
  readonly order: number
  readonly product: Product
}

/** The cart that a read of a session returned. Undefined if the session is not live. */
export type ReadResult = readonly CartLine[] | undefined

/** The state of one acknowledged write, as reads have revealed it. */
export interface WriteFate {
  /** The time at which each region first showed the write, or a logout that supersedes it. */
  readonly arrivals: { [region in RegionName]?: number }
  /** True if the region that acknowledged the write no longer shows it, although there was no logout. */
  isLost: boolean
  /** True if a logout ended the session of this login or cart line. */
  isEnded: boolean
  /** True if the user has seen this delivery and chosen another, or has chosen it again elsewhere. That is no loss. */
  isReplaced?: boolean
  /** The write whose copy or delivery overwrote it, if that is known. */
  lostTo?: ShopWrite | undefined
  /** Whether it was lost or replaced when the user last clicked in its session. */
  atLastClick?: 'lost' | 'replaced' | undefined
}

export class Ledger {
  /** The acknowledged writes. */
  readonly fates = new Map<ShopWrite, WriteFate>()
  readonly #bySession = new Map<number, ShopWrite[]>()
  /** The last read of each session in each region. */
  readonly #lastReads = byName(REGIONS, () => new Map<number, ReadResult>())
  /** The write whose delivery each of those reads showed. */
  readonly #deliveries = byName(REGIONS, () => new Map<number, ShopWrite | undefined>())
  /** The sessions that those reads have found live. */
  readonly #liveSessions = byName(REGIONS, () => new Set<number>())
  #lostCount = 0

  /** The number of acknowledged writes that are currently lost. */
  get lost(): number {
    return this.#lostCount
  }

  /** Returns the latest session that is live in a region, which its shop displays. Without one, `session` is 0. */
  shownIn(region: RegionName): {
    readonly session: number
    readonly cart: ReadResult
    readonly delivery: ShopWrite | undefined
  } {
    const session = Math.max(0, ...this.#liveSessions[region])
    return { session, cart: this.#lastReads[region].get(session), delivery: this.#deliveries[region].get(session) }
  }

  /** True if a region still serves a session that is older than the latest login. */
  get hasEarlierSession(): boolean {
    const latest = Math.max(...this.#bySession.keys())
    return REGIONS.some((region) => Math.min(...this.#liveSessions[region]) < latest)
  }

  /** True if all regions have the same copy of every session. */
  get agrees(): boolean {
    const textsOf = (session: number) =>
      REGIONS.map((region) =>
        JSON.stringify([this.#lastReads[region].get(session), this.#deliveries[region].get(session)]),
      )
    return [...this.#bySession.keys()].every((session) => new Set(textsOf(session)).size === 1)
  }

  /** Returns the writes to a session that are currently lost. */
  lostIn(session: number): ShopWrite[] {
    return (this.#bySession.get(session) ?? []).filter((write) => this.fates.get(write)!.isLost)
  }

  /** Returns a logout that ended the session without having seen this write, if any. */
  concurrentLogout(write: ShopWrite): ShopWrite | undefined {
    if (!this.fates.get(write)?.isEnded) return undefined
    return this.concurrentWith(write).find(({ action }) => action === 'logout')
  }

  verdictOn(write: ShopWrite): 'refused' | 'lost' | 'replaced' | 'logout won' | 'kept' | 'on its way' {
    const fate = this.fates.get(write)
    if (fate === undefined) return 'refused'
    if (fate.isLost) return 'lost'
    if (fate.isReplaced) return 'replaced'
    if (this.concurrentLogout(write)) return 'logout won'
    return REGIONS.every((region) => region in fate.arrivals) ? 'kept' : 'on its way'
  }

  /**
   * Returns the writes to the same session that were concurrent with this one: neither had reached the other's region.
   */
  concurrentWith(write: ShopWrite): ShopWrite[] {
    const hadSeen = (later: ShopWrite, earlier: ShopWrite) =>
      (this.fates.get(earlier)?.arrivals[later.region] ?? Number.POSITIVE_INFINITY) <= later.at
    return (this.#bySession.get(write.session) ?? []).filter(
      (other) => other.region !== write.region && !hadSeen(write, other) && !hadSeen(other, write),
    )
  }

  /** Records the verdicts that the user can see while clicking in a session. */
  recordClick(session: number): void {
    for (const write of this.#bySession.get(session) ?? []) {
      const fate = this.fates.get(write)!
      fate.atLastClick = fate.isLost ? 'lost' : fate.isReplaced ? 'replaced' : undefined
    }
  }

  recordAcknowledgement(write: ShopWrite): void {
    const shown = this.#deliveries[write.region].get(write.session)
    const previous = shown && isDelivery(write.action) ? this.fates.get(shown) : undefined
    if (previous && previous.atLastClick !== 'lost') {
      this.#setLost(previous, false)
      previous.isReplaced = true
      previous.atLastClick = 'replaced'
    }
    this.fates.set(write, { arrivals: {}, isLost: false, isEnded: false })
    this.#bySession.getOrInsert(write.session, []).push(write)
  }

  /**
   * Records the result of a read in a region, and updates the fates of the session's writes. A write counts as lost
   * only while the region that acknowledged it does not show it: the other regions may not have received it yet.
   * @param deliveryNumber the number of the write whose delivery the session has
   * @param writer the write whose copy of the whole session was read
   */
  recordRead(
    region: RegionName,
    session: number,
    cart: ReadResult,
    at: number,
    deliveryNumber?: number,
    writer?: ShopWrite,
  ): void {
    const writes = this.#bySession.get(session) ?? []
    const delivery = writes.find(({ number }) => number === deliveryNumber)
    this.#lastReads[region].set(session, cart)
    this.#deliveries[region].set(session, delivery)
    if (cart === undefined) this.#liveSessions[region].delete(session)
    else this.#liveSessions[region].add(session)
    const isLoggedOut = cart === undefined && writes.some(({ action }) => action === 'logout')
    const shownWriteNumbers = new Set([deliveryNumber, ...(cart ?? []).map(({ order }) => order)])
    const loggedOutRegions = isLoggedOut ? this.#regionsWithout(session) : []
    for (const write of writes) {
      const fate = this.fates.get(write)!
      if (fate.atLastClick === 'replaced') continue
      const isShown =
        isLoggedOut || (cart !== undefined && (write.action === 'login' || shownWriteNumbers.has(write.number)))
      if (isShown) fate.arrivals[region] ??= at
      if (region !== write.region) continue
      // A write changes nothing in a region that a logout has reached before it, so no read there reports it.
      for (const other of loggedOutRegions) fate.arrivals[other] ??= at
      const isRepeated = write !== delivery && write.action === delivery?.action
      // A later logout, or the same choice again, does not make up for a loss that the user could see.
      const isLost = isLoggedOut || isRepeated ? fate.atLastClick === 'lost' : !isShown
      fate.isEnded = isLoggedOut && !isLost && write.action !== 'logout'
      fate.isReplaced = isRepeated && !isLost
      this.#setLost(fate, isLost, writer ?? (isDelivery(write.action) ? delivery : undefined))
    }
  }

  /** Returns the regions whose last read of a session found it ended. */
  #regionsWithout(session: number): RegionName[] {
    return REGIONS.filter((region) => this.#lastReads[region].has(session) && !this.#lastReads[region].get(session))
  }

  #setLost(fate: WriteFate, isLost: boolean, winner?: ShopWrite): void {
    if (fate.isLost === isLost) return
    fate.isLost = isLost
    fate.lostTo = isLost ? winner : undefined
    this.#lostCount += isLost ? 1 : -1
  }
}
