/**
 * A world (one simulated run) that tests the delivery of session events. Regions send events to unreliable sinks while
 * they crash, are cut off and are removed; one of them, the victim, may also lose its data. Steps are drawn while the
 * world runs, and checkers.ts tests the received events.
 */
import {
  type Clock,
  type CloudEvent,
  type EventSink,
  eventKind,
  isSojournError,
  PARTIAL_SUFFIX,
} from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { planOfLogins, REGIONS } from '../logins/plan.js'
import type { UnplannedRunResult } from '../logins/world.js'
import { waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { RegionWorld } from '../regions/world.js'
import type { FaultKind, PlannedOptions } from '../world/plan.js'
import { checkEvents, type ReceivedEvent, SHARED_SINK, type TransitionAttempt } from './checkers.js'

const STEP_COUNT = 120
const IDLE_MS = 25_000
/** How long a region may be silent before the others deliver its events. */
const TAKEOVER_MS = 6_000
/** The calls, named by the event that each causes (except `touch`). Repeated entries are drawn more often. */
const CALLS = ['created', 'created', 'updated', 'updated', 'updated', 'elevated', 'rotated', 'ended', 'touch', 'touch']
/** `cut` starts a partition, and `heal` ends all of them. `sink` cuts a region off from the shared sink. */
const FAULTS = ['kill', 'crash-in-call', 'restart', 'pause', 'disk-full', 'cut', 'cut', 'heal', 'sink', 'sink'] as const
/**
 * Faults that lose data, which only the victim suffers. `gone` never returns; `removed` is also dropped by its peers.
 */
const DATA_LOSS_FAULTS = ['power', 'wipe', 'restore', 'gone', 'removed'] as const

const hasRepaired = (replica: Replica): boolean => Object.values(replica.status().totals.repaired).some(Boolean)

/** Runs the world of a seed, and returns its violations and transcript. */
export const runEvents = (seed: number): Promise<UnplannedRunResult> => new EventWorld(seed).play()

class EventWorld {
  readonly #random: Prng
  readonly #world: RegionWorld
  /** True if the run has no faults. */
  readonly #isCalm: boolean
  readonly #victim: string | undefined
  /** True if the victim loses nothing until the end, and then stops answering. */
  readonly #victimFallsSilent: boolean
  readonly #sessions: { id: string; readonly handle: string }[] = []
  readonly #attempts: TransitionAttempt[] = []
  readonly #received: ReceivedEvent[] = []
  /** The time until which each region cannot reach the shared sink. */
  readonly #sinkDownUntil = new Map<string, number>()
  #isHealed = false

  constructor(seed: number) {
    const random = new Prng(`events ${seed}`)
    this.#random = random
    this.#isCalm = seed % 8 === 0
    this.#victim = seed % 4 === 0 ? undefined : random.pick(REGIONS)
    this.#victimFallsSilent = seed % 8 === 1
    const disk = { writeMs: 1, syncMs: 2, appendMs: random.pick([0, 2]) }
    this.#world = new RegionWorld({
      ...planOfLogins(seed, random),
      disks: Object.fromEntries(REGIONS.map((name) => [name, disk])),
      options: Object.fromEntries(REGIONS.map((name) => [name, this.#optionsOf(name)])),
    })
  }

  #optionsOf(region: string): PlannedOptions {
    const random = this.#random
    const newSinks = () => [SHARED_SINK, region].map((name) => this.#createSink(name, region))
    const maxBatchEvents = random.pick([1, 3, 100])
    return {
      purgeGrace: random.pick([5_000, 60_000]),
      session: { idleTimeout: IDLE_MS, maxLifetime: 3_600_000 },
      links: { heartbeat: 1_000, timeout: 3_000, maxReconnectDelay: 1_000 },
      limits: { checkpointBytes: random.pick([500, 100_000]), maxRecentBytes: random.pick([2_000, 100_000]) },
      // A getter, so that each process gets its own sinks.
      get events() {
        return { sinks: newSinks(), takeoverAfter: TAKEOVER_MS, timeout: 2_000, maxRetryDelay: 1_000, maxBatchEvents }
      },
    }
  }

  /** Creates a sink that records its events. During faults, one batch in 20 breaks off halfway, and one in 20 hangs. */
  #createSink(name: string, region: string): EventSink {
    const { time, regions } = this.#world
    let clock: Clock
    const send = async (events: readonly CloudEvent[]) => {
      await new Promise<void>((resolve) => clock.after(this.#random.pick([1, 20, 200]), resolve))
      if (name === SHARED_SINK && time.now < (this.#sinkDownUntil.get(region) ?? 0)) throw new Error('the sink is down')
      const behavior =
        this.#isCalm || this.#isHealed ? 'takes' : this.#random.pick([...Array(18).fill('takes'), 'half', 'hangs'])
      for (const event of behavior === 'half' ? events.slice(0, events.length / 2) : events) {
        const { id, subject: handle = '', data } = event
        const at = regions.get(region)!.machine.clock.wall
        const isPartial = id.endsWith(PARTIAL_SUFFIX)
        const baseId = isPartial ? id.slice(0, -PARTIAL_SUFFIX.length) : id
        this.#received.push({ sink: name, region, at, id: baseId, isPartial, kind: eventKind(event), handle, data })
        this.#world.trace.report(region, `${name} gets ${eventKind(event)} of ${handle}: ${id} ${data.expiresAt ?? ''}`)
      }
      if (behavior === 'half') throw new Error('the connection broke')
      if (behavior === 'hangs') await new Promise(() => {})
    }
    const open: EventSink['open'] = async (context) => {
      clock = context.clock
    }
    return { name, data: ['/step'], open, send, close: async () => {} }
  }

  async play(): Promise<UnplannedRunResult> {
    const world = this.#world
    world.start()
    await world.time.advance(3_000)
    for (let step = 0; step < STEP_COUNT; step++) {
      const region = this.#random.pick([...world.members])
      if (!this.#isCalm && this.#random.chance(0.2)) this.#injectFault(region)
      else world.regions.get(region)!.call(() => void this.#attemptTransition(region, step))
      await world.time.advance(this.#random.pick([2, 5, 50, 400, 3_000]))
    }
    const survivors = await this.#heal()
    if (this.#victimFallsSilent) await this.#silenceVictim()
    // A region that has lost its peers distrusts its clock for a minute.
    await world.time.advance(IDLE_MS + TAKEOVER_MS + 70_000)
    // A record that arrives by repair counts as the receiver's own, so its event is repeated (ADR 30).
    const isCalm = this.#isCalm && world.openRegions.every(({ replica }) => !hasRepaired(replica!))
    const history = { attempts: this.#attempts, received: this.#received, victim: this.#victim, isCalm }
    // Ignores starts that failed on a full disk: it may have space again by the time that the failure is reported.
    const unexpectedErrors = world.unexpectedErrors
      .filter((message) => !/cannot open: .*no space left/.test(message))
      .map((message) => ({ rule: 'crash', what: message }))
    const violations = [...unexpectedErrors, ...checkEvents({ ...history, survivors })]
    world.kill()
    return { seed: world.plan.seed, violations, transcript: world.trace.lines }
  }

  /**
   * Lets the victim create a session and then vanish, so that another region must report the expiry. Random faults
   * rarely get there, because the other regions drop a vanished peer when they restart.
   */
  async #silenceVictim(): Promise<void> {
    const { regions, members, time, trace } = this.#world
    const victim = regions.get(this.#victim!)!
    victim.call(() => void this.#attemptTransition(this.#victim!, STEP_COUNT, 'created'))
    await time.advance(2_000)
    members.delete(this.#victim!)
    victim.kill(false)
    trace.report(this.#victim!, '*** gone')
  }

  /** Repairs all faults, and returns the deadlines of the sessions that are live afterwards. */
  async #heal(): Promise<Map<string, number>> {
    const world = this.#world
    this.#isHealed = true
    this.#sinkDownUntil.clear()
    world.network.unblockAll()
    world.healAll()
    if ((await world.waitForAgreement(90, 4)) === undefined)
      world.unexpectedErrors.push(`no agreement: ${world.describeDisagreement()}`)
    const survivors = new Map<string, number>()
    const collectSurvivors = async () => {
      for await (const { handle: key, expiresAt } of world.openRegions[0]!.replica!.sessions())
        survivors.set(key, expiresAt)
    }
    await world.runUntilDone(collectSurvivors())
    return survivors
  }

  #injectFault(region: string): void {
    const { network, time, trace, faults, members, regions } = this.#world
    const fault = this.#random.pick(
      region === this.#victim && !this.#victimFallsSilent ? [...FAULTS, ...DATA_LOSS_FAULTS] : FAULTS,
    )
    const ms = this.#random.pick([100, 2_000, 15_000])
    if (fault === 'cut') network.cut(waysBetween([region], this.#random.pick([REGIONS, REGIONS.slice(1)])), true)
    else if (fault === 'heal') network.unblockAll()
    else if (fault === 'sink') this.#sinkDownUntil.set(region, time.now + 2 * ms)
    else if (fault === 'gone' || fault === 'removed') {
      members.delete(region)
      regions.get(region)!.kill(false)
      if (fault === 'removed') for (const other of regions.values()) other.syncMembers()
    } else {
      faults.inject({
        do: 'fault',
        at: time.now,
        fault: fault satisfies FaultKind,
        region,
        ms,
        amount: this.#random.pick([1, 2, 3, 8]),
      })
      return
    }
    trace.report(region, `*** ${fault}`)
  }

  /** Makes a random call, and records it as an attempt, unless it certainly had no effect. */
  async #attemptTransition(region: string, step: number, forcedKind?: string): Promise<void> {
    const { regions, trace } = this.#world
    const { replica } = regions.get(region)!
    if (replica === undefined) return
    const kind = forcedKind ?? (this.#sessions.length === 0 ? 'created' : this.#random.pick(CALLS))
    const session = kind === 'created' ? undefined : this.#random.pick(this.#sessions.slice(-8))
    const attempt: TransitionAttempt = {
      kind,
      region,
      handle: session?.handle,
      step,
      at: this.#world.time.now,
      isAcknowledged: false,
    }
    this.#attempts.push(attempt)
    try {
      attempt.isAcknowledged = await this.#makeCall(replica, attempt, session)
      trace.report(region, `step ${step}: ${kind} of ${attempt.handle}`)
    } catch (error) {
      if (!isSojournError(error)) throw error
      if (!error.mayHaveApplied) this.#attempts.splice(this.#attempts.indexOf(attempt), 1)
    }
  }

  /** Makes a call. Returns true if it has certainly caused a transition. */
  async #makeCall(replica: Replica, attempt: TransitionAttempt, session: { id: string } | undefined): Promise<boolean> {
    const { kind, step } = attempt
    if (session === undefined) {
      const { id, handle } = await replica.create({ step, secret: 'for no sink' }, { subject: 'ada' })
      this.#sessions.push({ id, handle })
      attempt.handle = handle
    } else if (kind === 'updated') await replica.update(session.id, { step })
    else if (kind === 'elevated') session.id = (await replica.elevate(session.id, { subject: 'ada' })).id
    else if (kind === 'rotated') session.id = (await replica.rotate(session.id)).id
    else if (kind === 'ended') return replica.end(session.id)
    else await replica.touch(session.id)
    return kind !== 'touch'
  }
}
