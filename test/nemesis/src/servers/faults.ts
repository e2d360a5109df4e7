/** Injects the faults of a round's schedule into processes, disks, clocks and connections, and repairs them. */

import type { FaultWindow, Loss } from '@sojourn/sim'
import { countIn } from '../numbers.js'
import { newSignal, pause } from '../pause.js'
import type { Wires } from '../wires.js'
import { USERS } from '../wires.js'
import type { Region } from './region.js'
import { type FaultKind, type FaultStep, showStep } from './schedule.js'
import type { Watch } from './watch.js'

export interface FaultsHost {
  readonly now: () => number
  readonly region: (name: string) => Region
  readonly wires: Wires
  readonly watch: Watch
  /** The losses and fault windows of the run so far. */
  readonly losses: Loss[]
  readonly faultWindows: FaultWindow[]
  /** The kinds of faults that are impossible here, with the reasons. */
  readonly missing: ReadonlyMap<FaultKind, string>
  report(what: string): void
  /** Called if a fault could not be caused, which is a bug of the nemesis. */
  failed(error: unknown): void
}

/** The number of caused and skipped faults. */
export interface Tally {
  readonly injected: Map<FaultKind, number>
  /** By reason. */
  readonly skipped: Map<string, number>
}

/** Faults that concern a whole process. Only one of them at a time is possible in each region. */
const OF_PROCESSES: ReadonlySet<FaultKind> = new Set(['stop', 'kill', 'terminate', 'empty', 'restore'])

export class Faults {
  /** The windows of this round's faults of the kind `cut`. */
  readonly cuts: FaultWindow[] = []
  readonly #host: FaultsHost
  readonly #tally: Tally
  readonly #healing = newSignal()
  readonly #active = new Map<FaultStep, Promise<void>>()
  #clocksStepped = false

  constructor(host: FaultsHost, tally: Tally) {
    this.#host = host
    this.#tally = tally
  }

  get clocksStepped(): boolean {
    return this.#clocksStepped
  }

  /** The current faults. */
  get active(): readonly string[] {
    return [...this.#active.keys()].map(({ fault, region, ways }) =>
      ways === undefined
        ? `${fault} ${region}`
        : `${fault} ${ways.length > 2 ? `${ways.length} ways` : ways.join(' ')}`,
    )
  }

  /** Plays a schedule. Resolves when all faults have begun, or when the healing begins. */
  async play(steps: readonly FaultStep[]): Promise<void> {
    const start = this.#host.now()
    for (const step of steps) {
      await pause(start + step.at - this.#host.now(), this.#healing.signal)
      if (this.#healing.signal.aborted) return
      this.#inject(step)
    }
  }

  /** Repairs everything, and prevents further faults. Resolves when every process is running. */
  async heal(): Promise<void> {
    this.#healing.abort()
    await Promise.all(this.#active.values())
  }

  #inject(step: FaultStep): void {
    const { now, missing, watch, faultWindows } = this.#host
    const region = this.#host.region(step.region)
    const why = missing.get(step.fault) ?? this.#whyNot(step, region, watch)
    if (why !== undefined) {
      this.#skip(step, why)
      return
    }
    countIn(this.#tally.injected, step.fault)
    this.#host.report(`*** ${showStep({ ...step, at: now() })}`)
    const ways = (step.ways ?? []).filter((way) => !way.split('>').includes(USERS))
    const faultWindow = {
      region: step.ways === undefined ? step.region : undefined,
      ways,
      from: now(),
      until: Number.POSITIVE_INFINITY,
    }
    faultWindows.push(faultWindow)
    if (step.fault === 'cut') this.cuts.push(faultWindow)
    const done = this.#apply(step, region)
      .catch((error: unknown) => this.#host.failed(error))
      .finally(() => {
        faultWindow.until = now()
        this.#active.delete(step)
        this.#host.report(`*** over: ${step.fault} ${step.ways?.join(' ') ?? step.region}`)
      })
    this.#active.set(step, done)
  }

  #whyNot({ fault, region: name }: FaultStep, region: Region, watch: Watch): string | undefined {
    if (OF_PROCESSES.has(fault) && region.isBusy) return 'something else is done to the process'
    // Two losses in a row could affect a majority, and then the checkers could hardly prove anything.
    if (fault === 'empty' && !watch.isWhole) return 'a region has not caught up with an earlier loss'
    if (fault === 'fill' && region.isFull) return `the file system of ${name} is full already`
    if (fault === 'clock' && region.clock.isWrong) return `the clock of ${name} is off already`
    return undefined
  }

  #skip({ fault, region, at }: FaultStep, why: string): void {
    countIn(this.#tally.skipped, `${fault}: ${why}`)
    this.#host.report(`skipped ${fault} of ${region} (${(at / 1_000).toFixed(1)} s): ${why}`)
  }

  #apply(step: FaultStep, region: Region): Promise<void> {
    const { wires } = this.#host
    const { ways = [], amount = 0 } = step
    switch (step.fault) {
      case 'cut':
        return this.#while(step, () => wires.cut(ways))
      case 'flap':
        return this.#flap(step, amount)
      case 'stall':
      case 'swallow':
        return this.#while(step, () => wires.spoil(ways, { kind: step.fault as 'stall' | 'swallow' }))
      case 'delay':
        return this.#while(step, () => wires.spoil(ways, { kind: 'delay', ms: amount }))
      case 'slow':
        return this.#while(step, () => wires.spoil(ways, { kind: 'slow', bytesPerMs: amount }))
      case 'half-open':
        wires.halfOpen(ways)
        // Lasts until the silence is noticed.
        return this.#pause(step.ms)
      case 'fill':
        return this.#fill(step, region, amount)
      case 'clock':
        return this.#setClock(step, region, amount)
      default:
        return this.#alone(region, () => this.#ofProcess(step, region))
    }
  }

  #pause(ms: number): Promise<void> {
    return pause(ms, this.#healing.signal)
  }

  async #while({ ms }: FaultStep, begin: () => () => void): Promise<void> {
    const undo = begin()
    await this.#pause(ms)
    undo()
  }

  async #flap({ ms, ways = [] }: FaultStep, halfMs: number): Promise<void> {
    const until = this.#host.now() + ms
    do {
      const undo = this.#host.wires.cut(ways)
      await this.#pause(halfMs)
      undo()
      await this.#pause(halfMs)
    } while (this.#host.now() < until && !this.#healing.signal.aborted)
  }

  async #fill({ ms }: FaultStep, region: Region, left: number): Promise<void> {
    region.fill(left)
    await this.#pause(ms)
    region.free()
    // The process may have ended because of the full disk, and is being restarted.
    if (!region.isBusy && region.server.state !== 'ready') await region.server.start(this.#healing.signal)
  }

  async #setClock({ ms }: FaultStep, region: Region, offsetMs: number): Promise<void> {
    this.#clocksStepped = true
    region.clock.set(offsetMs)
    await this.#pause(ms)
    region.clock.set(0)
  }

  async #alone(region: Region, work: () => Promise<void>): Promise<void> {
    region.isBusy = true
    try {
      await work()
    } finally {
      region.isBusy = false
    }
  }

  async #ofProcess(step: FaultStep, region: Region): Promise<void> {
    const { server, directory } = region
    switch (step.fault) {
      case 'stop':
        return server.process?.freeze(step.ms, this.#healing.signal)
      case 'restore':
        return this.#restore(step, region)
      case 'terminate':
        await server.terminate()
        break
      default:
        // Recorded before the process has ended, because the next one answers later calls.
        if (step.fault === 'empty') this.#lost(region, Number.NEGATIVE_INFINITY, 'empty')
        await server.kill()
        if (step.fault === 'empty') directory.empty()
    }
    await this.#pause(step.ms)
    await server.start(this.#healing.signal)
  }

  async #restore(step: FaultStep, region: Region): Promise<void> {
    const { now, watch } = this.#host
    const { server, directory } = region
    if (step.isHard) await server.kill()
    else await server.terminate()
    directory.backUp(now())
    await server.start(this.#healing.signal)
    region.isBusy = false
    await this.#pause(step.amount!)
    if (this.#healing.signal.aborted || region.isBusy || region.isFull || !watch.isWhole) {
      this.#skip(step, 'backed up, and not restored: something else was done to the region')
      return
    }
    region.isBusy = true
    this.#lost(region, directory.backedUpAt!, 'restore')
    await server.kill()
    directory.restore()
    await this.#pause(step.ms)
    await server.start(this.#healing.signal)
  }

  #lost(region: Region, from: number, what: string): void {
    const { now, losses, watch } = this.#host
    losses.push({ region: region.name, at: now(), from, replicatedBefore: watch.safeAt, cause: what })
  }
}
