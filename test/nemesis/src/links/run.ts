/**
 * Plays the situations of `npm run nemesis -- links`. Each has four steps:
 * 1. The fault happens under steady traffic.
 * 2. The traffic continues until all links are in sync (judge.ts).
 * 3. The traffic stops, and the wires become unlimited until every region has all writes.
 * 4. Every session is read in every region, and compared with the ledger of acknowledged requests.
 */
import type { Regions } from '../app/regions.js'
import { atRate, holdsWithin, newSignal } from '../pause.js'
import { randomFrom } from '../random.js'
import { UNLIMITED, Wan } from '../wan.js'
import { type CatchUpFigures, type Outcome, whyNotInSync, whyNotLinked } from './judge.js'
import type { Situation, Stage } from './situations.js'
import { SESSION_BYTES, Users } from './users.js'

export interface RunSettings {
  readonly sessions: number
  /** The writes a second of all regions together. */
  readonly rate: number
  readonly mbit: number
  readonly faultMs: number
  /** The longest wait for links to get in sync, and for a logout. */
  readonly maxWaitMs: number
  readonly seed: number
}

const LOGOUTS_A_SECOND = 1
/** Logouts are skipped while this many are on their way, because each one is polled. */
const MAX_TIMED_LOGOUTS = 16
/** Twice the longest pause between two attempts to dial. */
const MAX_REDIAL_MS = 10_000
/** The longest wait for the last writes, without traffic and without a limit of the bandwidth. */
const MAX_DRAIN_MS = 120_000
const PROGRESS_EVERY_MS = 10_000

export class LinksRun {
  readonly #regions: Regions
  readonly #wan: Wan
  readonly #users: Users
  readonly #settings: RunSettings
  readonly #log: (text: string) => void

  constructor(regions: Regions, settings: RunSettings, log: (text: string) => void) {
    this.#regions = regions
    this.#wan = new Wan(regions.wires)
    this.#settings = settings
    this.#log = log
    this.#users = new Users(regions.pick, randomFrom(settings.seed), log)
  }

  /** Resolves with the remaining backlog, or with undefined once at most `slack` commits are missing on each link. */
  async #awaitSync(slack: number, ms: number): Promise<string | undefined> {
    let backlog: string | undefined
    let loggedAt = performance.now()
    await holdsWithin(ms, async () => {
      backlog = whyNotInSync(await this.#regions.survey(), this.#regions.shardCount, slack)
      if (backlog && performance.now() - loggedAt > PROGRESS_EVERY_MS) {
        loggedAt = performance.now()
        this.#log(backlog)
      }
      return backlog === undefined
    })
    return backlog
  }

  /** Lets every region get all writes, so that a situation that failed does not spoil the next. */
  async #drain(): Promise<void> {
    this.#wan.limit(UNLIMITED)
    const backlog = await this.#awaitSync(0, MAX_DRAIN_MS)
    if (backlog) throw new Error(`the links are not in sync even without traffic and limits: ${backlog}`)
  }

  async #prepare(situation: Situation, stage: Stage): Promise<void> {
    const { regions, users, sessions } = stage
    const hasThird = regions.names.includes('ap')
    if (situation.regions === 3 && !hasThird) await regions.add('ap')
    if (situation.regions !== 3 && hasThird) {
      await regions.remove('ap')
      users.forget('ap')
    }
    await situation.prepare?.(stage)
    await this.#drain()
    users.settleIn(regions.names)
    await users.resize(sessions, 'eu')
    await this.#drain()
    users.settleIn(situation.homes ?? regions.names)
  }

  /** Times a logout every second until the signal. @param linked logouts before it count from then on */
  async #timeLogouts(situation: Situation, linked: Promise<void>, signal: AbortSignal): Promise<number[]> {
    const [from, to] = situation.way ?? ['eu', 'us']
    let isLinked = false
    void linked.then(() => {
      isLinked = true
    })
    const delays: number[] = []
    await atRate(LOGOUTS_A_SECOND, signal, async (_, open) => {
      // Logouts during a partition leave half of the places to those during the backlog.
      if (open >= (isLinked ? MAX_TIMED_LOGOUTS : MAX_TIMED_LOGOUTS / 2)) return
      const ms = await this.#users.timeLogout(from, to, linked, this.#settings.maxWaitMs)
      if (ms !== undefined) delays.push(ms)
    })
    return delays
  }

  async #awaitLinks(): Promise<void> {
    const isLinked = async () => whyNotLinked(await this.#regions.survey(), this.#regions.shardCount) === undefined
    await holdsWithin(MAX_REDIAL_MS, isLinked, 50)
  }

  /** Begins to measure a catch-up of two regions. The result returns the figures so far. */
  #measureCatchUp(): () => CatchUpFigures {
    const changed = () => this.#users.tally.changedBytes / 2
    const sent = () => this.#wan.bytes() / 2
    const start = { at: performance.now(), changed: changed(), sent: sent() }
    return () => ({
      ms: performance.now() - start.at,
      backlogBytes: start.changed,
      writtenBytes: changed() - start.changed,
      wireBytes: sent() - start.sent,
    })
  }

  async play(name: string, situation: Situation): Promise<Outcome> {
    const { sessions, faultMs, maxWaitMs } = this.#settings
    const rate = this.#settings.rate * (situation.traffic ?? 1)
    const regions = this.#regions
    const users = this.#users
    const over = newSignal()
    const stage = { regions, users, sessions, faultMs, signal: over.signal }
    await this.#prepare(situation, stage)
    const prepared = users.takeTally()
    const mbit = this.#settings.mbit * (situation.bandwidth ?? 1)
    const regionsBefore = regions.names.length
    const bytesBefore = this.#wan.bytes()
    this.#wan.limit(mbit)

    this.#log(`${name}: ${situation.what}`)
    const shopping = users.shop(rate, over.signal)
    const fault = situation.play(stage)
    const linked = situation.isPartition ? fault.then(() => this.#awaitLinks()).catch(() => {}) : Promise.resolve()
    const logouts = this.#timeLogouts(situation, linked, over.signal)
    const trips = users.alternate(situation.travellers ?? 0, linked, over.signal)
    const measuring = linked.then(() => this.#measureCatchUp())
    await fault
    const healedAt = performance.now()
    const backlog = await this.#awaitSync(rate, maxWaitMs)
    const inSyncMs = backlog ? undefined : performance.now() - healedAt
    if (backlog) this.#log(`NOT IN SYNC: ${backlog}`)
    const catchUp = situation.isSteady && !backlog ? (await measuring)() : undefined
    const wireBytes = this.#wan.bytes() - bytesBefore
    const { changedBytes } = users.tally
    over.abort()
    const [logoutsMs, tripsMs] = await Promise.all([logouts, trips, shopping])
    const { requests, failed, slow, wrong } = users.takeTally()

    await this.#drain()
    const { length } = regions.names
    return {
      name,
      regions: length,
      mbit,
      maxWaitMs,
      inSyncMs,
      wireBytes,
      changedBytes: changedBytes * (length - 1) + sessions * SESSION_BYTES * (length - regionsBefore),
      catchUp,
      logoutsMs,
      tripsMs,
      requests,
      failed,
      slow,
      wrong: prepared.wrong + wrong + (await this.audit('new')),
    }
  }

  /** Compares every region with the ledger, and returns the number of differences. */
  async audit(logouts: 'new' | 'all'): Promise<number> {
    await this.#users.audit(this.#regions.names, logouts)
    return this.#users.takeTally().wrong
  }
}
