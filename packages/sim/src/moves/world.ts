/**
 * A world (one simulated run) whose regions split into more shards or move to another storage location while they
 * serve. Each region has an operator (operator.ts) that makes its moves, and a watcher (location-watcher.ts) that
 * reports their phases. When a move reaches a phase, this class runs the faults and calls that the plan has tied to it.
 */

import type { ProcessesPlan } from '../processes/plan.js'
import type { RegionProcess } from '../processes/region-process.js'
import { ProcessWorld } from '../processes/world.js'
import type { History } from '../world/history.js'
import type { Plan, Step, TriggeredStep } from '../world/plan.js'
import type { RunResult } from '../world/result.js'
import type { World } from '../world/world.js'
import { Accounts } from './accounts.js'
import type { MovesHistory } from './history.js'
import { LinkPauses } from './link-pauses.js'
import { LocationWatcher } from './location-watcher.js'
import { Operator } from './operator.js'
import type { MovePhase, Rollout } from './plan.js'

/** Shards count as balanced once none has changed its owner for this long, in milliseconds. */
const HANDOVER_MS = 1_500
/** Time for the last reads of accounts, in milliseconds. */
const FINAL_READS_MS = 3_000

/** After a fault, a process may be unable to follow, a peer may be late with its split, and a sink may be down. */
const EXPECTED_AFTER_FAULTS = ['STORE_MOVED', 'OPTIONS_DIFFER', 'SINK_FAILED']

export class MoveWorld extends ProcessWorld {
  readonly #watchers: LocationWatcher[] = []
  readonly #operators = new Map<string, Operator>()
  readonly #accounts = new Accounts(this, () => Math.max(...[...this.sites.values()].map(({ wall }) => wall[1])))
  readonly #linkPauses = new LinkPauses([...this.sites.values()], this.time)
  /** The armed triggers, each with the number of times that its phase is still to be ignored. */
  readonly #triggers = new Map<TriggeredStep, number>()
  /** The number of faults that were injected at each phase, for the totals. */
  readonly #faultCounts: { [label: string]: number } = {}
  #isHealed = false
  #settledAt = Number.POSITIVE_INFINITY

  constructor(plan: Plan, processes: ProcessesPlan) {
    super(plan, processes)
    for (const site of this.sites.values()) {
      const watcher = new LocationWatcher(site, this, (phase, process) => this.#onPhase(phase, process))
      this.#watchers.push(watcher)
      this.#operators.set(site.name, new Operator(site, this, watcher))
    }
    for (const { expectedFaultCodes, region } of this.#isCalm ? [] : this.programs) {
      const failsOver = processes.rollouts![region]!.some(({ mishap }) => mishap?.kind === 'failover')
      for (const code of [...EXPECTED_AFTER_FAULTS, ...(failsOver ? ['STORE_CORRUPT'] : [])])
        expectedFaultCodes.add(code)
    }
  }

  protected override get shardCount(): number {
    return this.processes.rollouts![this.plan.regions[0]!]!.at(-1)!.placement.shards
  }

  /** True if the plan has no faults, and leaves no process with options that no longer lead to the region. */
  get #isCalm(): boolean {
    const isFault = (step: Step): boolean => 'fault' in step || (step.do === 'ambush' && step.steps.some(isFault))
    const strandsProcess = (region: string) => {
      const { processes, later = [] } = this.processes.sites[region]!
      const apps = processes.flatMap(({ role }, number) => (role === 'command' ? [] : number))
      // If all apps try the new options, the region may move, and then refuses the old options that follow.
      const isWholeTrial = (rollout: Rollout) =>
        rollout.kind === 'trial' && apps.every((app) => rollout.processes.includes(app))
      // A move does not wait for a command, so it may leave one behind.
      return (
        this.processes.rollouts![region]!.some(isWholeTrial) || (later.length > 0 && apps.length < processes.length)
      )
    }
    const hasMishap = Object.values(this.processes.rollouts!).some((rollouts) => rollouts.some(({ mishap }) => mishap))
    return !hasMishap && !this.plan.steps.some(isFault) && !this.plan.regions.some(strandsProcess)
  }

  override start(): void {
    super.start()
    for (const [region, operator] of this.#operators) void operator.run(this.processes.rollouts![region]!)
    if (this.#isCalm) this.#linkPauses.watch(() => this.time.now >= this.#settledAt)
  }

  protected override runStep(step: Step): void {
    if (step.do === 'ambush') this.#triggers.set(step, step.skips)
    else if (step.do === 'account') this.call(step, (target) => void this.#accounts.perform(step, target))
    else super.runStep(step)
  }

  /**
   * Schedules the steps whose trigger waits for this phase. Stored plans call a trigger an `ambush`, and its phase a
   * `moment`.
   */
  #onPhase(phase: MovePhase, { region, number }: RegionProcess): void {
    this.#operators.get(region)!.mishaps.onPhase(phase)
    for (const [trigger, remainingSkips] of this.#isHealed ? [] : this.#triggers) {
      if (trigger.moment !== phase || trigger.region !== region) continue
      this.#triggers.set(trigger, remainingSkips - 1)
      if (remainingSkips > 0) continue
      this.#triggers.delete(trigger)
      for (const step of trigger.steps) this.time.schedule(step.at, () => this.#runTriggeredStep(step, phase, number))
    }
  }

  #runTriggeredStep(step: Step, phase: MovePhase, process: number): void {
    if (this.#isHealed) return
    const earlierFaultCount = this.faults.faultWindows.length
    if (step.do === 'process-fault') this.trace.report(step.region, `*** at the moment ${phase}:`)
    this.runStep(step.do === 'process-fault' ? { ...step, process: step.process ?? process } : step)
    if (this.faults.faultWindows.length === earlierFaultCount || ('fault' in step && step.fault === 'sink-down')) return
    const label = `faults at the moment "${phase}"`
    this.#faultCounts[label] = (this.#faultCounts[label] ?? 0) + 1
  }

  override healAll(): void {
    this.#isHealed = true
    super.healAll()
  }

  override describeDisagreement(): string | undefined {
    const pendingWork = [...this.#operators.values()].map((operator) => operator.pendingWork).find(Boolean)
    const isRebalancing = [...this.sites.values()].some(
      ({ openings }) => openings.at(-1)!.at > this.time.now - HANDOVER_MS,
    )
    return pendingWork ?? (isRebalancing ? 'shards are still handed over' : super.describeDisagreement())
  }

  /** Lets the regions settle, and then reads every device's session in every region, with its last position. */
  override async settle(): Promise<void> {
    await super.settle()
    this.#settledAt = this.time.now
    for (const region of this.sites.keys())
      for (const device of this.#accounts.loggedInDevices)
        this.runStep({ do: 'account', at: this.time.now, call: 'read', region, process: 0, write: 'local', ...device })
    await this.time.advance(FINAL_READS_MS, () =>
      this.#accounts.calls.every(({ from, until }) => until || from < this.#settledAt),
    )
  }

  override get totals(): Pick<RunResult['totals'], 'faults' | 'clients'> {
    const { faults, clients } = super.totals
    const laterStores = [...this.sites.values()].flatMap(({ usedStores }) => usedStores.slice(1))
    const splitCount = laterStores.filter((storeName) => storeName.includes('#')).length
    const { starts, accountCalls, isCalm } = this.#history
    const counts = {
      'splits in a location': splitCount,
      'moves to another location': laterStores.length - splitCount,
      'starts that were refused, because the region had moved': starts.filter(({ error }) => isRefusal(error)).length,
      'calls with logins, positions and cutoffs': accountCalls.length,
      'worlds without faults': Number(isCalm),
    }
    return { faults, clients: { ...clients, ...counts, ...this.#faultCounts } }
  }

  get #history(): MovesHistory {
    const starts = [...this.#operators.values()].flatMap((operator) => operator.starts)
    const leftoverRows = [...this.sites.values()].map((site) => [
      site.name,
      site.countRows(site.usedStores.slice(0, -1)).r ?? 0,
    ])
    return {
      replicaOpenings: this.#watchers.flatMap(({ replicaOpenings }) => replicaOpenings),
      lastAppends: this.#watchers.flatMap(({ lastAppends }) => [...lastAppends.values()]),
      starts,
      accountCalls: this.#accounts.calls,
      settledAt: this.#settledAt,
      leftoverRows: Object.fromEntries(leftoverRows),
      isCalm: this.#isCalm,
      linkPause: this.#linkPauses.longest,
    }
  }

  override history(finalStates: Parameters<World['history']>[0]): History {
    return { ...super.history(finalStates), moves: this.#history }
  }
}

const isRefusal = (error: { readonly code: string } | undefined): boolean =>
  error?.code === 'STORE_MOVED' || error?.code === 'INVALID_OPTION'
