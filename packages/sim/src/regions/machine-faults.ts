/**
 * Injects faults into the machine of a simulated region: its clock steps, drifts or oscillates, and its disk fills up,
 * stalls, corrupts data or is taken by another owner. Possible data losses are recorded for the checkers.
 */
import type { DiskPart } from '../machine/disk.js'
import { type FaultKind, type FaultStep, MACHINE_FAULTS, MAX_CLOCK_ERROR_MS } from '../world/plan.js'
import type { World } from '../world/world.js'
import type { SimulatedRegion } from './region.js'
import type { Repairs } from './repairs.js'

export type MachineFaultKind = (typeof MACHINE_FAULTS)[number]

export const isMachineFault = (fault: FaultKind): fault is MachineFaultKind =>
  (MACHINE_FAULTS as readonly FaultKind[]).includes(fault)

/** The combinations of disk parts that a `disk-full` fault can fill. */
const FULL_PARTS: readonly (readonly DiskPart[])[] = [['journal', 'rows'], ['journal'], ['rows']]

export class MachineFaults {
  readonly #world: World
  readonly #repairs: Repairs
  /** True once any wall clock has jumped. */
  clocksStepped = false

  constructor(world: World, repairs: Repairs) {
    this.#world = world
    this.#repairs = repairs
  }

  /** Returns false if the fault has nothing to affect. */
  apply(fault: MachineFaultKind, { ms, amount = 0 }: FaultStep, region: SimulatedRegion): boolean {
    const world = this.#world
    const { disk, clock } = region.machine
    switch (fault) {
      case 'clock-step':
        // `amount` is the error that the clock has after the jump, in milliseconds.
        this.#stepClock(region, amount - clock.errorMs)
        return true
      case 'clock-drift':
        clock.setRate(1 + amount)
        this.#repairs.scheduleRepair(ms, () => clock.setRate(1))
        return true
      case 'clock-strobe':
        for (let delayMs = 0, sign = 1; delayMs < ms; delayMs += 200, sign = -sign)
          this.#repairs.scheduleUnlessHealed(delayMs, () => this.#stepClock(region, sign * amount - clock.errorMs))
        return true
      case 'disk-full':
        for (const part of FULL_PARTS[amount % FULL_PARTS.length]!) disk.fullParts.add(part)
        this.#repairs.scheduleRepair(ms, () => disk.fullParts.clear())
        return true
      case 'disk-stall':
        disk.stalledUntil = world.time.now + ms
        return true
      case 'rot': {
        // One in four of these faults corrupts a journal entry, and the others corrupt a row.
        if (amount % 4 === 3) {
          if (disk.corruptEntry() === undefined) return false
          // Later commits may build on the lost entry, which makes their sessions unreadable. So any write that only
          // this region had may be lost.
          world.recordLoss(region.name, Number.NEGATIVE_INFINITY, 'rot')
          return true
        }
        const key = disk.corruptRow()
        if (key) world.recordLoss(region.name, Number.NEGATIVE_INFINITY, 'rot', key)
        return key !== undefined
      }
      case 'old-row': {
        const key = disk.revertRow()
        if (key) world.recordLoss(region.name, Number.NEGATIVE_INFINITY, 'old row', key)
        return key !== undefined
      }
      case 'fence':
        if (region.replica === undefined) return false
        disk.fenceOwner()
        return true
    }
  }

  heal(region: SimulatedRegion): void {
    const { disk, clock } = region.machine
    disk.fullParts.clear()
    disk.stalledUntil = 0
    clock.setRate(1)
    this.limitClockError(region)
  }

  /** Steps a clock back toward true time if its error exceeds `MAX_CLOCK_ERROR_MS`. */
  limitClockError(region: SimulatedRegion): void {
    const { clock } = region.machine
    const { errorMs } = clock
    if (Math.abs(errorMs) > MAX_CLOCK_ERROR_MS)
      this.#stepClock(region, Math.sign(errorMs) * MAX_CLOCK_ERROR_MS * 0.5 - errorMs)
  }

  #stepClock(region: SimulatedRegion, byMs: number): void {
    this.#world.users.recordClockStep(region.name)
    region.machine.clock.step(byMs)
    this.clocksStepped = true
    this.#world.users.recordClockStep(region.name)
  }
}
