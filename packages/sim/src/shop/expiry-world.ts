/**
 * The simulation behind the demo's topic "Expiry": a session that lives for seconds. The world only reads the record
 * in each region's store. The real replicas renew, expire and collect it.
 */
import {
  expiresAt,
  invisibleEverywhereAt,
  isVisible,
  lifetimeEndOf,
  type SessionRecord,
  sessionKey,
} from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { QUIET_MS, REGIONS, type RegionName } from './clicks.js'
import { DemoWorld } from './demo-world.js'

export const LIFETIMES_MS = { idleTimeout: 10_000, maxLifetime: 30_000, purgeGrace: 3_000 }

/** The state of the session in one region. `leftMs` of `spanMs` remain until its expiry or its collection. */
export type LifeStage =
  | { readonly name: 'unknown' | 'collected' }
  | {
      readonly name: 'live' | 'expired' | 'tombstone'
      readonly leftMs: number
      readonly spanMs: number
      /** True if the deadline has reached `maxLifetime`, so that no use can move it. */
      readonly isAtLimit?: boolean
    }

export class ExpiryWorld extends DemoWorld<`${RegionName}.${'login' | 'use' | 'logout'}`> {
  /** Time must run until the last tombstone is collected. */
  protected override readonly quietMs = 2 * LIFETIMES_MS.maxLifetime + QUIET_MS
  /** The record of the latest session, in each region that has ever had it. */
  readonly #records = new Map<RegionName, SessionRecord | 'collected'>()
  /** The store chooses the id, as it does for an app. The tombstone of such a session stays for two lifetimes. */
  #sessionId = ''

  static async open(seed: number): Promise<ExpiryWorld> {
    const world = new ExpiryWorld(seed)
    await world.start((name) => world.#startRegion(name))
    return world
  }

  stageIn(region: RegionName): LifeStage {
    const record = this.#records.get(region) ?? 'unknown'
    if (typeof record === 'string') return { name: record }
    const { wall } = this.time
    const { idleTimeout, purgeGrace } = LIFETIMES_MS
    const purgeAt = invisibleEverywhereAt(record) + purgeGrace
    const leftMs = Math.max(0, purgeAt - wall)
    if (record.kind === 'ended') return { name: 'tombstone', leftMs, spanMs: purgeAt - record.end.timestamp.time }
    const deadline = expiresAt(record)
    if (!isVisible(record, wall)) return { name: 'expired', leftMs, spanMs: purgeAt - deadline }
    return { name: 'live', leftMs: deadline - wall, spanMs: idleTimeout, isAtLimit: deadline === lifetimeEndOf(record) }
  }

  /** The page follows one session, so a new login must wait until no region serves the previous one. */
  protected canPerform(region: RegionName, action: string): boolean {
    const isLiveIn = (name: RegionName) => this.stageIn(name).name === 'live'
    return action === 'login' ? !REGIONS.some(isLiveIn) : isLiveIn(region)
  }

  protected async perform(region: RegionName, action: string): Promise<void> {
    const { replica } = this.machines[region]
    if (action === 'use') await replica.touch(this.#sessionId)
    else if (action === 'logout') await replica.end(this.#sessionId, { reason: 'logout' })
    else {
      this.#sessionId = (await replica.create({})).id
      this.#records.clear()
      await this.#readRecord(region, replica)
    }
  }

  async #startRegion(name: RegionName): Promise<void> {
    const { purgeGrace, ...timeouts } = LIFETIMES_MS
    const replica = await this.machines[name].start({ session: { ...timeouts, touchGranularity: 0 }, purgeGrace })
    // A purge is a commit, too.
    replica.on('committed', () => this.#readRecord(name, replica))
  }

  /** Reads the store, because `get` shows neither tombstones nor expired sessions. */
  async #readRecord(name: RegionName, replica: Replica): Promise<void> {
    const reading = await replica.runtime.store.readCommitted(sessionKey(this.#sessionId), 'scan')
    if (reading.state === 'held') this.#records.set(name, reading.record)
    else if (this.#records.has(name)) this.#records.set(name, 'collected')
  }
}
