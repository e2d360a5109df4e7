/**
 * A world (one simulated run) whose links are too thin for a backlog. Users write steadily, which takes up to half of a
 * link, while one mishap makes the link lag. The other worlds let their users rest before they check anything, and so
 * cannot see a link that never recovers. This one checks its rules while the traffic goes on:
 * - The backlog ends, in about the time that its bytes need [CATCH-5].
 * - An end, a question and a write at `all` take a bounded time, whatever the backlog [CATCH-6].
 * - A region that says that it has caught up has what its peer had when they first linked [CATCH-10].
 * - A region that wakes from a pause shows no session that has ended meanwhile [CATCH-4].
 * - Records that are merely in flight are not repaired [CATCH-8].
 */
import { isSojournError } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import type { UnplannedRunResult } from '../logins/world.js'
import { waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { RegionWorld } from '../regions/world.js'
import type { Violation } from '../world/history.js'
import { DELTA_BYTES, type LinkSetting, planOfLinks, settingOf } from './plan.js'

const TICK_MS = 100
/** The time between two probes: a logout, a question or a write that waits for all regions. */
const PROBE_INTERVAL_MS = 2_000
/** The bytes that a probe may have to wait for: the smallest window, and a record of each lane, including its own. */
const QUEUED_BYTES = 32_000
/** The time to notice a lost link, to dial, and to start a process. */
const RELINK_MS = 6_000

interface User {
  readonly id: string
  readonly handle: string
  /** The last value that was written. */
  count: number
  /** True from the start of the logout. */
  isOut: boolean
}

/** Runs the world of a seed, and returns its violations and transcript. */
export const runLinks = (seed: number): Promise<UnplannedRunResult> => new LinkWorld(seed).play()

class LinkWorld {
  readonly #random: Prng
  readonly #setting: LinkSetting
  readonly #world: RegionWorld
  readonly #users: User[] = []
  readonly #violations: Violation[] = []
  /** When a link or a process last came or went. A probe that such a change has met proves nothing. */
  #disturbedAt = 0
  #owedWrites = 0
  /** The replica of us that is being watched, and the sessions that eu had before it. */
  #newcomer: { readonly replica: Replica | undefined; readonly sessions: number } | undefined

  constructor(seed: number) {
    this.#random = new Prng(`links ${seed}`)
    this.#setting = settingOf(this.#random)
    this.#world = new RegionWorld(planOfLinks(seed, this.#setting))
  }

  /** The region where users write, and the one that falls behind. Undefined while its process is down. */
  #replica(name: 'eu' | 'us'): Replica | undefined {
    return this.#world.regions.get(name)!.replica
  }

  async play(): Promise<UnplannedRunResult> {
    const world = this.#world
    const { time, trace, network, plan } = world
    trace.report('world', JSON.stringify(this.#setting))
    // The initial sync is not under test, so it takes a fast network.
    const setBandwidth = (bytesPerMs: number) => {
      for (const way of Object.keys(plan.wires)) {
        const [from, to] = way.split('>') as [string, string]
        network.setWire(from, to, { ...plan.wires[way]!, bytesPerMs })
      }
    }
    setBandwidth(10_000)
    world.start()
    await time.advance(3_000)
    await this.#logIn(this.#setting.sessions)
    await world.waitForAgreement(30)
    setBandwidth(this.#setting.bytesPerMs)
    // The window must first forget the fast network (ADR 82).
    await this.#runTraffic(8_000)
    await this.#awaitInSync(await this.#causeMishap())
    await this.#checkLedger()
    const crashes = world.unexpectedErrors.map((what) => ({ rule: 'crash', what }))
    world.kill()
    return { seed: plan.seed, violations: [...crashes, ...this.#violations], transcript: trace.lines }
  }

  async #logIn(count: number): Promise<void> {
    const token = () => this.#random.bytes(this.#setting.recordBytes / 2).toHex()
    const creating = Array.from({ length: count }, () => this.#replica('eu')!.create({ token: token(), count: 0 }))
    for (const { id, handle } of await this.#world.runUntilDone(Promise.all(creating)))
      this.#users.push({ id, handle, count: 0, isOut: false })
  }

  /** Makes the link from eu to us lag, and returns the bytes that us then lacks. */
  async #causeMishap(): Promise<number> {
    const { network, regions, faults, time, trace, plan } = this.#world
    const { mishap, sessions, recordBytes, cutMs, writesPerSecond } = this.#setting
    trace.report('world', `*** ${mishap}`)
    if (mishap === 'wave') {
      await this.#logIn(sessions / 2)
      return (sessions / 2) * recordBytes
    }
    if (mishap === 'pause') return this.#pause()
    network.cut(waysBetween(['us'], plan.regions), true)
    if (mishap === 'cut beyond the journal') await this.#restartWithJournalLimit(1)
    if (mishap === 'join') faults.inject({ do: 'fault', at: time.now, fault: 'wipe', region: 'us', ms: 100 })
    await this.#runTraffic(mishap === 'join' ? 1_000 : cutMs)
    // The journal must keep the writes during the scan that follows.
    if (mishap === 'cut beyond the journal') await this.#restartWithJournalLimit(2 ** 24)
    // No write is under way at the stop, so the ledger knows the outcome of each.
    await time.advance(3_000)
    if (mishap === 'cut and restart') regions.get('eu')!.stop()
    if (mishap === 'cut and crash') regions.get('eu')!.kill()
    await time.advance(2_000)
    regions.get('eu')!.start()
    network.unblockAll()
    if (mishap === 'join') this.#newcomer = { replica: this.#replica('us'), sessions }
    const missedBytes = (writesPerSecond * DELTA_BYTES * cutMs) / 1_000
    return mishap === 'join' || mishap === 'cut beyond the journal' ? sessions * recordBytes : missedBytes
  }

  /** Pauses us while a user logs out, and reads that session there at the moment when it wakes. */
  async #pause(): Promise<number> {
    const { time, faults } = this.#world
    const { cutMs, writesPerSecond } = this.#setting
    const user = this.#random.pick(this.#users)
    const wakesAt = time.now + cutMs
    faults.inject({ do: 'fault', at: time.now, fault: 'pause', region: 'us', ms: cutMs })
    await this.#runTraffic(cutMs - 1_000)
    user.isOut = true
    await this.#world.runUntilDone(this.#replica('eu')!.end(user.id))
    await time.advance(wakesAt - time.now + 1)
    if (await this.#world.runUntilDone(this.#replica('us')!.get(user.id)))
      this.#violations.push({ rule: 'CATCH-4', what: 'after a pause, us shows a session that has ended meanwhile' })
    return (writesPerSecond * DELTA_BYTES * cutMs) / 1_000
  }

  /** Once a peer has announced its sessions to a new region, that must not claim to have caught up without them. */
  #checkClaim(): void {
    const status = this.#newcomer?.replica?.status()
    if (!status?.isCaughtUp) return
    const has = status.sessions + status.tombstones
    const needs = this.#newcomer!.sessions
    if (has >= needs || Object.values(status.links).every(({ toReceive }) => toReceive === undefined)) return
    this.#violations.push({ rule: 'CATCH-10', what: `us has caught up with ${has} of ${needs} sessions` })
    this.#newcomer = undefined
  }

  async #restartWithJournalLimit(maxBacklogBytes: number): Promise<void> {
    const eu = this.#world.regions.get('eu')!
    eu.options = { ...eu.options, limits: { ...eu.options.limits, maxBacklogBytes } }
    eu.stop()
    await this.#world.time.advance(2_000)
    eu.start()
    await this.#world.time.advance(3_000)
  }

  /** Goes on with the traffic until all links are in sync, which must not take much longer than the bytes need. */
  async #awaitInSync(backlogBytes: number): Promise<void> {
    const { time, network, trace, plan } = this.#world
    const { bytesPerMs, load, resetMs } = this.#setting
    // Probes, headers and the bytes that a reset loses take a part of what the writes leave.
    const allowedMs = RELINK_MS + (backlogBytes / (bytesPerMs * (1 - load))) * (resetMs ? 4 : 2.5)
    const startedAt = time.now
    let resetAt = startedAt
    while (!this.#isInSync && time.now - startedAt < allowedMs) {
      await this.#runTraffic(PROBE_INTERVAL_MS)
      if (this.#areLinked) this.#probe()
      if (resetMs === undefined || time.now - resetAt < resetMs) continue
      resetAt = time.now
      this.#disturbedAt = time.now
      for (const region of plan.regions) if (region !== 'us') network.reset(region, 'us')
    }
    const text = `${Math.round(backlogBytes)} bytes were missing, and ${Math.round(time.now - startedAt)} ms have passed`
    trace.report('world', `=== ${text}`)
    if (!this.#isInSync) this.#violations.push({ rule: 'CATCH-5', what: `the links are not in sync: ${text}` })
  }

  get #links() {
    return this.#world.programs.flatMap(({ replica }) =>
      replica ? Object.values(replica.status().links) : [undefined],
    )
  }

  get #areLinked(): boolean {
    return this.#links.every((link) => link?.state === 'live' || link?.state === 'lagging')
  }

  get #isInSync(): boolean {
    return this.#links.every((link) => link?.state === 'live' && link.lag < 1_000 + this.#setting.roundTripMs)
  }

  /** Lets time pass, while random users write one field each. */
  async #runTraffic(ms: number): Promise<void> {
    const { time } = this.#world
    for (const end = time.now + ms; time.now < end; await time.advance(TICK_MS)) {
      if (!this.#areLinked) this.#disturbedAt = time.now
      this.#checkClaim()
      this.#owedWrites += (this.#setting.writesPerSecond * TICK_MS) / 1_000
      for (; this.#owedWrites >= 1; this.#owedWrites--) void this.#write(this.#random.pick(this.#users), 'local')
    }
  }

  /** Returns false if the write has missed its quorum. */
  async #write(user: User, level: 'local' | 'all'): Promise<boolean> {
    const replica = this.#replica('eu')
    if (replica === undefined || user.isOut) return true
    try {
      await replica.update(user.id, { count: ++user.count }, { write: level, timeout: 20_000 })
      return true
    } catch (error) {
      if (isSojournError(error, 'QUORUM_UNMET')) return false
      // A logout has passed this write.
      if (user.isOut) return true
      throw error
    }
  }

  /** Starts a call that must overtake the backlog, and checks its time unless a link has changed meanwhile. */
  #probe(): void {
    const { time, trace } = this.#world
    const { roundTripMs, bytesPerMs } = this.#setting
    const user = this.#random.pick(this.#users.filter(({ isOut }) => !isOut))
    const kind = this.#random.pick(['logout', 'question', 'write at all'] as const)
    // A write can need three trips: a region that has just started asks first, then sends the delta, and then the record
    // that the peer turns out to lack.
    const allowedMs = (kind === 'write at all' ? 3 : 1) * (400 + 2 * roundTripMs + QUEUED_BYTES / bytesPerMs)
    const startedAt = time.now
    let isDone = false
    const probes = {
      logout: () => this.#logOut(user, startedAt + allowedMs),
      question: () => this.#replica('us')!.get(user.id, { read: 'all', timeout: 20_000 }),
      'write at all': async () => (await this.#write(user, 'all')) || new Promise(() => {}),
    }
    probes[kind]().then(
      () => {
        isDone = true
        trace.report('world', `a ${kind} took ${Math.round(time.now - startedAt)} ms of ${Math.round(allowedMs)}`)
      },
      (error: unknown) => trace.report('world', `a ${kind} failed: ${error}`),
    )
    time.schedule(allowedMs, () => {
      if (isDone || this.#disturbedAt >= startedAt || !this.#areLinked) return
      this.#violations.push({ rule: 'CATCH-6', what: `a ${kind} at ${startedAt} ms took more than ${allowedMs} ms` })
    })
  }

  /** Ends a session in eu, and resolves when us has stored the end. It watches the event, because a read could ask eu. */
  async #logOut(user: User, deadline: number): Promise<void> {
    const us = this.#replica('us')!
    user.isOut = true
    await new Promise<void>((resolve, reject) => {
      const onEnded = ({ handle }: { readonly handle: string }) => handle === user.handle && resolve()
      us.on('ended', onEnded)
      this.#world.time.schedule(deadline - this.#world.time.now, () => us.off('ended', onEnded))
      this.#replica('eu')!.end(user.id).catch(reject)
    })
  }

  /** Lets the links come to rest, and compares each region with what the users have done. */
  async #checkLedger(): Promise<void> {
    const world = this.#world
    if ((await world.waitForAgreement(60, 5)) === undefined) {
      this.#violations.push({ rule: 'CONV-5', what: `the regions do not agree: ${world.describeDisagreement()}` })
      return
    }
    for (const { name, replica } of world.openRegions) {
      const sessions = await world.runUntilDone(Promise.all(this.#users.map(({ id }) => replica!.get(id))))
      const wrong = this.#users.filter(
        ({ isOut, count }, at) => sessions[at]?.data.count !== (isOut ? undefined : count),
      )
      if (wrong.length > 0)
        this.#violations.push({ rule: 'CONV-5', what: `${name} has ${wrong.length} wrong sessions` })
      const { digest } = replica!.status().totals.repaired
      if (digest > 0) this.#violations.push({ rule: 'CATCH-8', what: `${name} has repaired ${digest} intact records` })
    }
  }
}
