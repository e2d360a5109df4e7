/** Takes the same regions through one situation after the other, and measures each. */
import { holdsWithin, newSignal, pause } from '../pause.js'
import { randomFrom } from '../processes/random.js'
import { UNLIMITED } from '../wan.js'
import { type CatchUpFigures, type Outcome, whyNotLevel, whyNotLinked } from './judge.js'
import type { Regions } from './regions.js'
import type { Situation, Stage } from './situations.js'
import { SESSION_BYTES, Users } from './users.js'

export interface RunSettings {
  readonly sessions: number
  /** The writes a second of all regions together. */
  readonly rate: number
  readonly mbit: number
  readonly faultMs: number
  /** The longest wait for level links, and for a logout. */
  readonly patienceMs: number
  readonly seed: number
}

const LOGOUT_EVERY_MS = 1_000
/** Logouts are skipped while this many are on their way, because each one is polled. */
const MAX_TIMED_LOGOUTS = 16
/** Twice the longest pause between two attempts to dial. */
const MAX_REDIAL_MS = 10_000
/** The longest wait for the last writes, without traffic and without a limit of the bandwidth. */
const MAX_DRAIN_MS = 120_000
const PROGRESS_EVERY_MS = 10_000

export class LinksRun {
  readonly #regions: Regions
  readonly #users: Users
  readonly #settings: RunSettings
  readonly #note: (text: string) => void

  constructor(regions: Regions, settings: RunSettings, note: (text: string) => void) {
    this.#regions = regions
    this.#settings = settings
    this.#note = note
    this.#users = new Users((region) => regions.pick(region), randomFrom(settings.seed), note)
  }

  /** Resolves with the remaining backlog, or with undefined once at most `slack` commits are missing on each link. */
  async #awaitLevel(slack: number, ms: number): Promise<string | undefined> {
    let backlog: string | undefined
    let notedAt = performance.now()
    await holdsWithin(ms, async () => {
      backlog = whyNotLevel(await this.#regions.survey(), this.#regions.shardCount, slack)
      if (backlog && performance.now() - notedAt > PROGRESS_EVERY_MS) {
        notedAt = performance.now()
        this.#note(backlog)
      }
      return backlog === undefined
    })
    return backlog
  }

  /** Lets every region get all writes, so that a situation that failed does not spoil the next. */
  async #drain(): Promise<void> {
    this.#regions.wan.limit(UNLIMITED)
    const backlog = await this.#awaitLevel(0, MAX_DRAIN_MS)
    if (backlog) throw new Error(`the links are not level even without traffic and limits: ${backlog}`)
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
    const open = new Set<Promise<void>>()
    const timeOne = async () => {
      const ms = await this.#users.timeLogout(from, to, linked, this.#settings.patienceMs)
      if (ms !== undefined) delays.push(ms)
    }
    while (!signal.aborted) {
      // Logouts during a cut leave half of the places to those during the backlog.
      if (open.size < (isLinked ? MAX_TIMED_LOGOUTS : MAX_TIMED_LOGOUTS / 2)) {
        const logout: Promise<void> = timeOne().then(() => void open.delete(logout))
        open.add(logout)
      }
      await pause(LOGOUT_EVERY_MS, signal)
    }
    await Promise.all(open)
    return delays
  }

  async #awaitLinks(): Promise<void> {
    const isLinked = async () => whyNotLinked(await this.#regions.survey(), this.#regions.shardCount) === undefined
    await holdsWithin(MAX_REDIAL_MS, isLinked, 50)
  }

  /** Begins to measure a catch-up of two regions. The result returns the figures so far. */
  #measureCatchUp(): () => CatchUpFigures {
    const changed = () => this.#users.tally.changedBytes / 2
    const sent = () => this.#regions.wan.bytes() / 2
    const start = { at: performance.now(), changed: changed(), sent: sent() }
    return () => ({
      ms: performance.now() - start.at,
      backlogBytes: start.changed,
      writtenBytes: changed() - start.changed,
      wireBytes: sent() - start.sent,
    })
  }

  async play(name: string, situation: Situation): Promise<Outcome> {
    const { sessions, faultMs, patienceMs } = this.#settings
    const rate = this.#settings.rate * (situation.traffic ?? 1)
    const regions = this.#regions
    const users = this.#users
    const over = newSignal()
    const stage = { regions, users, sessions, faultMs, signal: over.signal }
    await this.#prepare(situation, stage)
    const prepared = users.takeTally()
    const mbit = this.#settings.mbit * (situation.bandwidth ?? 1)
    const regionsBefore = regions.names.length
    const bytesBefore = regions.wan.bytes()
    regions.wan.limit(mbit)

    this.#note(`${name}: ${situation.what}`)
    const shopping = users.shop(rate, over.signal)
    const fault = situation.play(stage)
    const linked = situation.isCut ? fault.then(() => this.#awaitLinks()).catch(() => {}) : Promise.resolve()
    const logouts = this.#timeLogouts(situation, linked, over.signal)
    const trips = users.alternate(situation.travellers ?? 0, linked, over.signal)
    const measuring = linked.then(() => this.#measureCatchUp())
    await fault
    const healedAt = performance.now()
    const backlog = await this.#awaitLevel(rate, patienceMs)
    const levelMs = backlog ? undefined : performance.now() - healedAt
    if (backlog) this.#note(`NOT LEVEL: ${backlog}`)
    const catchUp = situation.isSteady && !backlog ? (await measuring)() : undefined
    const wireBytes = regions.wan.bytes() - bytesBefore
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
      patienceMs,
      levelMs,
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
