/**
 * Carries out a *mishap*: a problem with the target location of a simulated move. The target holds an outdated clone of
 * the region, a clone competes for it, or its database fails over. The operator (operator.ts) then applies the remedy
 * that the manual prescribes, so that both the refusal and the recovery are tested.
 */
import type { RegionProcess } from '../processes/region-process.js'
import type { Site } from '../processes/site.js'
import type { World } from '../world/world.js'
import { CloneProcess } from './clone-process.js'
import type { LocationWatcher } from './location-watcher.js'
import type { MovePhase, Rollout } from './plan.js'

/** How long a process runs with an outdated clone before the operator reacts, milliseconds. */
const TRIAL_MS = 1_500
/** How long the database is unavailable while its standby takes over, milliseconds. */
const FAILOVER_MS = 100

/** Restarts a process with the options of a rollout (one rolling restart of the region). */
type Restart = (process: RegionProcess, rollout: Rollout) => Promise<void>

export class Mishaps {
  readonly #site: Site
  readonly #world: World
  readonly #watcher: LocationWatcher
  readonly #restart: Restart
  /** Resolves the current wait for a phase of the move. */
  #phaseListener: ((phase: MovePhase) => void) | undefined
  /** True once a process has refused the target since its standby began to lag. */
  #isTargetRefused = false
  /** True from when the standby begins to lag until the region has recovered from the failover. */
  isStandbyLagging = false

  constructor(site: Site, world: World, watcher: LocationWatcher, restart: Restart) {
    this.#site = site
    this.#world = world
    this.#watcher = watcher
    this.#restart = restart
  }

  /** Called whenever the region's move reaches a phase. */
  onPhase(phase: MovePhase): void {
    this.#phaseListener?.(phase)
  }

  /** Called with each fault that a process reports, and each error of a start. */
  recordError({ code }: { readonly code: string }): void {
    if (code === 'STORE_CORRUPT' || code === 'INVALID_OPTION') this.#isTargetRefused = true
  }

  /**
   * Performs a rollout together with its mishap.
   * @param restartAll restarts all processes with the options of the rollout
   */
  async runWithMishap(rollout: Rollout, restartAll: (rollout: Rollout) => Promise<void>): Promise<void> {
    const { kind } = rollout.mishap!
    this.#report(`mishap: ${kind}`)
    if (kind === 'failover') return this.#failOver(rollout, restartAll)
    await (kind === 'rival' ? this.#startRival(rollout) : this.#tryOutdatedTarget(rollout))
    await restartAll(rollout)
  }

  /**
   * Fills the target with a clone of the old store, directly or by moving a clone there, and restarts one process with
   * the new options. Unless the region has moved, it then empties the target, and restarts the process again.
   */
  async #tryOutdatedTarget(rollout: Rollout): Promise<void> {
    const { time } = this.#world
    const { locations, usedStores } = this.#site
    const { placement, mishap } = rollout
    const target = locations[placement.location]!
    if (mishap!.kind === 'seeded') target.copyFrom(locations[placement.movedFrom!]!)
    else await this.#withCloneProcess(rollout, (clone) => time.until(() => clone.hasMoved))
    await time.sleep(mishap!.afterMs)
    const firstProcess = this.#site.processes[rollout.processes[0]!]!
    await this.#restart(firstProcess, { ...rollout, kind: 'spoilt' })
    await time.sleep(TRIAL_MS)
    if (target.containsStore(usedStores.at(-1)!)) return
    this.#report('the target is emptied')
    firstProcess.kill()
    target.erase()
    await this.#restart(firstProcess, rollout)
  }

  /**
   * While the move waits for the other processes, starts one that moves a clone of the old store to the same target.
   */
  async #startRival(rollout: Rollout): Promise<void> {
    const { time } = this.#world
    const { placement, mishap, processes } = rollout
    const firstProcess = this.#site.processes[processes[0]!]!
    const target = this.#site.locations[placement.location]!
    await this.#restart(firstProcess, rollout)
    // The real region must have reserved the target, or the clone would be the first to request it.
    if (!target.metadataIn(target.name)?.has('arrival')) return
    await this.#withCloneProcess(rollout, () => time.sleep(TRIAL_MS), mishap!.afterMs)
  }

  /** Copies the old store to the spare (last) location, and runs a process that moves it from there to the target. */
  async #withCloneProcess(
    { placement }: Rollout,
    whileRunning: (clone: CloneProcess) => Promise<void>,
    afterMs = 0,
  ): Promise<void> {
    const { locations } = this.#site
    locations.at(-1)!.copyFrom(locations[placement.movedFrom!]!)
    await this.#world.time.sleep(afterMs)
    const clone = new CloneProcess(this.#site, this.#world, { ...placement, movedFrom: locations.length - 1 })
    this.#site.cloneProcesses.push(clone)
    clone.start()
    await whileRunning(clone)
    clone.stopForGood()
  }

  /**
   * Fails the target's database over soon after the move:
   * 1. When the copying begins, the standby stops receiving writes.
   * 2. After the region has switched to the target, the standby takes over with only some of those writes.
   * 3. If the region then refuses the target, the move is undone and made again.
   */
  async #failOver(rollout: Rollout, restartAll: (rollout: Rollout) => Promise<void>): Promise<void> {
    const { time } = this.#world
    const { name, locations, processes } = this.#site
    const { placement, mishap } = rollout
    const target = locations[placement.location]!
    const database = target.database!
    const pendingRestarts = restartAll({ ...rollout, kind: 'spoilt' })
    await this.#waitForPhase('copy', 'finish')
    database.lagMs = Number.POSITIVE_INFINITY
    this.#isTargetRefused = false
    this.isStandbyLagging = true
    await this.#waitForPhase('depart', 'arrive')
    const switchedAt = time.now
    await time.sleep(mishap!.afterMs)
    this.#report('the standby of the target takes over')
    const failedAt = time.now
    const lostFrom = database.failOver(FAILOVER_MS, mishap!.maxKept)
    database.lagMs = 0
    this.#world.recordLoss(name, lostFrom && Math.max(lostFrom, switchedAt), 'failover')
    this.#world.faults.faultWindows.push({ region: name, ways: [], from: failedAt, until: failedAt + FAILOVER_MS })
    // A shard's storage also opens if its replica then refuses it.
    const isReopened = (shard: number) =>
      this.#watcher.replicaOpenings.some(
        (use) => use.storeName === target.name && use.shard === shard && use.from > failedAt,
      )
    const isServingAgain = () => {
      const reopenedShards = new Set(this.#site.shards.map(({ shard }) => shard).filter(isReopened))
      return reopenedShards.size === placement.shards
    }
    await pendingRestarts
    await time.until(() => this.#isTargetRefused || isServingAgain())
    if (this.#isTargetRefused) {
      this.#report('the move is undone, and the target is emptied')
      for (const process of processes) process.kill()
      target.erase()
      this.#watcher.undoMove(target)
      this.#world.recordLoss(name, switchedAt, 'failover')
    }
    this.isStandbyLagging = false
    await restartAll(rollout)
  }

  #waitForPhase(...phases: MovePhase[]): Promise<void> {
    return new Promise((resolve) => {
      this.#phaseListener = (phase) => phases.includes(phase) && resolve()
    })
  }

  #report(message: string): void {
    this.#world.trace.report(this.#site.name, `=== ${message}`)
  }
}
