/** A journey moves a small region four times, and injects faults at chosen steps of each move. */

import { isSojournError } from '@sojourn/core/internal'
import { openRegion, type RegionOptions } from '@sojourn/region'
import { Directory } from '../directory.js'
import { pause, until } from '../pause.js'
import { Contenders } from '../processes/contenders.js'
import { Fleet } from '../processes/fleet.js'
import { Member } from '../processes/member.js'
import { STEPS, type Step } from '../processes/steps.js'
import { Visitors } from '../processes/visitors.js'
import type { Told } from '../processes/worker.js'
import { oneOf } from '../random.js'
import { addressOf, BURST_MS, COMMON, type Run, traceTold } from './run.js'

export type Kind = 'kills' | 'outages'

/** What all journeys of a case have found. */
export interface Tally {
  /** No move begins after so many faults. */
  readonly enough: number
  readonly faults: { readonly step: Step; readonly what: string }[]
  readonly broken: string[]
  /** Times at which the old and the new place both opened. */
  readonly inBoth: string[]
  moves: number
  calls: number
}

const BEFORE = STEPS.slice(0, STEPS.indexOf('decided'))
/** These steps last a while, so their fault comes at a random time within so many milliseconds. */
const SPREAD_MS: { readonly [step in Step]?: number } = { starting: 300, opening: 80, erasing: 80 }
/** Shorter than a lease, and longer than an attempt. Milliseconds. */
const OUTAGE_MS = [300, 1_500, 4_000]
const LEASE_MS = 1_000
const VISITORS = 6
const THINK_MS = 50
const IDLE_SESSIONS = 300
const RECOVERY_MS = 30_000
/** The longest time for a move with all its faults. */
const MOVE_MS = 60_000

const isDatabase = (location: unknown): boolean => String(location).startsWith('postgres:')

/** False if the place refuses to open, because the region is elsewhere. */
const opens = async (options: RegionOptions): Promise<boolean> => {
  try {
    await (await openRegion(options)).close()
    return true
  } catch (error) {
    if (isSojournError(error, 'STORE_MOVED')) return false
    throw error
  }
}

export class Journey {
  readonly #run: Run
  readonly #name: string
  readonly #kind: Kind
  readonly #tally: Tally
  readonly #disks: readonly Directory[]
  readonly #fleet: Fleet
  readonly #visitors: Visitors
  /** The steps at which this move still meets a fault. */
  #plan: Step[] = []
  /** The fault that is under way. */
  #fault: Promise<void> | undefined
  #onDecided = () => {}

  constructor(run: Run, name: string, kind: Kind, tally: Tally) {
    this.#run = run
    this.#name = name
    this.#kind = kind
    this.#tally = tally
    this.#disks = ['first', 'last'].map((each) => new Directory(run.directory, `${name}-${each}`))
    const processes = { host: '127.0.0.1', lease: LEASE_MS }
    const options = { ...COMMON, region: 'eu', location: this.#disks[0]!.path, shards: 1, processes }
    this.#fleet = new Fleet(options, (current) => new Member(current, (told, member) => this.#heard(told, member)))
    this.#visitors = new Visitors(this.#fleet.running, run.random, VISITORS)
  }

  async travel(): Promise<void> {
    const [fleet, visitors, tally] = [this.#fleet, this.#visitors, this.#tally]
    for (const disk of this.#kind === 'outages' ? this.#disks : []) {
      const why = disk.mount()
      if (why !== undefined) process.stderr.write(`SKIPPED: a full disk, because ${why}\n`)
    }
    const contenders = new Contenders(fleet.running, this.#run.random, BURST_MS)
    try {
      await fleet.scale(2)
      await visitors.populate(IDLE_SESSIONS)
      const visiting = visitors.run(THINK_MS)
      await this.#move(2)
      await this.#move(oneOf([2, 4], this.#run.random), addressOf(this.#run, this.#name))
      await this.#move(8)
      await this.#move(8, this.#disks[1]!.path)
      visitors.stop()
      await visiting
      await visitors.settle()
    } catch (error) {
      const view = JSON.stringify(fleet.lastViews)
      tally.broken.push(`${this.#name}, ${visitors.fault}: ${(error as Error).message}. Last seen: ${view}`)
    }
    visitors.stop()
    await Promise.all([contenders.stop(), fleet.stop()])
    for (const disk of this.#disks) disk.unmount(false)
    await this.#run.porcupine.judge(contenders.take())
    tally.calls += visitors.findings.calls
    tally.broken.push(...visitors.findings.broken.map((text) => `${this.#name}: ${text}`))
  }

  /** @param location undefined for a split in place */
  async #move(shards: number, location?: string): Promise<void> {
    if (this.#tally.faults.length >= this.#tally.enough) return
    const { random } = this.#run
    const fleet = this.#fleet
    const { movedFrom: _, ...before } = fleet.options
    const early = Array.from({ length: this.#kind === 'kills' ? 4 : 2 }, () => oneOf(BEFORE, random))
    this.#plan = [...early, oneOf(['decided', 'opening'] as const, random), 'erasing']
    await fleet.restart({ ...before, shards, ...(location && { location, movedFrom: before.location }) })
    await until('the end of the move', async () => (await fleet.isSettled()) && !this.#fault, MOVE_MS)
    this.#plan = []
    await this.#fault
    await this.#visitors.recovered(RECOVERY_MS)
    if (location && (await opens(before))) this.#tally.inBoth.push(`${this.#name}: the old place opens after the move`)
    this.#tally.moves++
  }

  async #heard(told: Told, member: Member): Promise<void> {
    traceTold(this.#run, this.#name, told)
    if ('step' in told && told.step === 'decided') this.#onDecided()
    if (!('step' in told) || this.#fault || member.isStopped || !this.#plan.includes(told.step)) return
    const { step } = told
    const spreadMs = SPREAD_MS[step]
    this.#plan.splice(this.#plan.indexOf(step), 1)
    // The step goes on when the fault has begun.
    await new Promise<void>((goOn) => {
      const bring = async () => {
        if (spreadMs !== undefined) {
          goOn()
          await pause(this.#run.random() * spreadMs)
        }
        await (this.#kind === 'kills' ? this.#kill(step, member) : this.#cutOff(step, goOn))
      }
      this.#fault = bring()
        .catch((error: unknown) => void this.#tally.broken.push(`${this.#name}, ${step}: ${(error as Error).message}`))
        .finally(() => {
          this.#fault = undefined
          goOn()
        })
    })
  }

  #record(step: Step, what: string): void {
    this.#visitors.fault = `${what}, ${step}`
    this.#run.trace(`${this.#name}: ${this.#visitors.fault}`)
    this.#tally.faults.push({ step, what })
  }

  /** @param member the process that has reached the step */
  async #kill(step: Step, member: Member): Promise<void> {
    const { members, options } = this.#fleet
    const victims = {
      'that process': [member],
      'the other process': members.filter((each) => each !== member),
      'all processes': [...members],
    }
    const what = oneOf(
      ['that process', 'that process', 'the other process', 'all processes'] as const,
      this.#run.random,
    )
    this.#record(step, what)
    const killing = Promise.all(victims[what].map((victim) => victim.stop('SIGKILL')))
    const isProbed = what === 'all processes' && step !== 'starting' && options.movedFrom && this.#run.random() < 0.7
    await (isProbed ? this.#fleet.holding(killing.then(() => this.#probe(step))) : killing)
  }

  /** Tries both places without `movedFrom`, as an operator does who gives the move up or believes it to be done. */
  async #probe(step: Step): Promise<void> {
    const { movedFrom, shards: _, ...options } = this.#fleet.options
    const [isOld, isNew] = [await opens({ ...options, location: movedFrom! }), await opens(options)]
    this.#run.trace(`${this.#name}: the old place opens: ${isOld}, the new one: ${isNew}`)
    if (isOld && isNew) this.#tally.inBoth.push(`${this.#name}: both places open after a kill at ${step}`)
  }

  /** Takes the storage of the old or the new place away for a while. */
  async #cutOff(step: Step, begun: () => void): Promise<void> {
    const { random, postgres } = this.#run
    const { location, movedFrom } = this.#fleet.options
    const lost = oneOf([location, movedFrom ?? location], random)
    const disk = this.#disks.find(({ path }) => path === lost)
    if (disk?.isSmall === false) return
    this.#record(step, isDatabase(lost) ? 'PostgreSQL killed' : 'disk full')
    if (disk) disk.fill(oneOf([0, 4_096, 65_536], random))
    else await postgres.run('crash')
    const decided = new Promise<void>((resolve) => {
      this.#onDecided = resolve
    })
    begun()
    await pause(oneOf(OUTAGE_MS, random))
    // The region does not need the new place until it has moved there. It may still do so on a full disk, if its last
    // writes fit into blocks that it already has.
    const isNeeded = lost !== location || movedFrom === undefined || !['copying', 'draining'].includes(step)
    if (!isNeeded) await Promise.race([this.#visitors.recovered(RECOVERY_MS), decided])
    if (disk) disk.free()
    else await postgres.run('start')
  }
}
