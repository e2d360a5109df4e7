/**
 * Injects and repairs faults on the client side of a simulated run: cut or slow connections between apps and servers,
 * apps that pause or die, and servers that crash just before or after they send an answer.
 */

import type { SimulatedRegion } from '../regions/region.js'
import { Repairs } from '../regions/repairs.js'
import { WireFaults } from '../regions/wire-faults.js'
import type { AppFaultWindow } from '../world/history.js'
import type { ClientFaultKind, ClientFaultStep } from '../world/plan.js'
import type { World } from '../world/world.js'
import type { App } from './app.js'

/** Time for a process to end after its client was closed. */
const RESTART_MS = 1_000

/** A planned crash of a server, at the answer that brings `answersLeft` to 0: either just before or just after it. */
interface PendingCrash {
  answersLeft: number
  readonly isBeforeSend: boolean
  readonly downMs: number
}

export class ClientFaults {
  readonly #world: World
  readonly #apps: ReadonlyMap<string, App>
  readonly #regions: ReadonlyMap<string, SimulatedRegion>
  readonly #repairs: Repairs
  readonly #wireFaults: WireFaults
  readonly #pendingCrashes = new Map<string, PendingCrash>()
  readonly faultWindows: AppFaultWindow[] = []
  readonly injected = new Map<ClientFaultKind, number>()

  constructor(world: World, apps: ReadonlyMap<string, App>, regions: ReadonlyMap<string, SimulatedRegion>) {
    this.#world = world
    this.#apps = apps
    this.#regions = regions
    this.#repairs = new Repairs(world.time)
    this.#wireFaults = new WireFaults(world.network, world.plan.clients!.wires, this.#repairs)
  }

  inject(step: ClientFaultStep): void {
    const app = this.#apps.get(step.app)!
    if (!this.#apply(step, app)) return
    this.injected.set(step.fault, (this.injected.get(step.fault) ?? 0) + 1)
    const { region, ways, ms, amount } = step
    const { now } = this.#world.time
    this.faultWindows.push({ app: step.app, region, from: now, until: now + ms })
    this.#world.trace.report(
      step.app,
      `*** ${step.fault} ${region} ${ways}${amount ? ` (${amount})` : ''} for ${(ms / 1_000).toFixed(1)} s`,
    )
  }

  /** Returns false if the fault has nothing to affect. */
  #apply(step: ClientFaultStep, app: App): boolean {
    const { network } = this.#world
    const { fault, region, ms, amount = 0 } = step
    switch (fault) {
      case 'app-cut':
        this.#wireFaults.cut(waysOf(step), step.reset ?? false, ms)
        return true
      case 'app-reset':
        network.reset(app.name, region)
        return true
      case 'app-slow':
        this.#wireFaults.degrade(waysOf(step), ms, (wire) => ({ ...wire, bytesPerMs: amount }))
        return true
      case 'app-spike':
        this.#wireFaults.degrade(waysOf(step), ms, (wire) => ({ ...wire, latencyMs: wire.latencyMs + amount }))
        return true
      case 'app-duplication':
        this.#wireFaults.degrade(waysOf(step), ms, (wire) => ({ ...wire, duplication: amount }))
        return true
      case 'app-pause':
        if (!app.pause()) return false
        this.#repairs.scheduleRepair(ms, () => app.resume())
        return true
      case 'app-kill':
      case 'app-close':
        if (!app.isRunning) return false
        if (fault === 'app-kill') app.kill()
        else app.close()
        this.#repairs.scheduleRepair(ms + 200, () => app.start())
        return true
      case 'answer-crash':
        this.#pendingCrashes.set(region, { answersLeft: amount, isBeforeSend: step.before ?? false, downMs: ms })
        return true
      default:
        return fault satisfies never
    }
  }

  /** Counts down to a pending crash. Called before and after a region sends a frame to a client. */
  onSend(region: string, isSent: boolean): void {
    const crash = this.#pendingCrashes.get(region)
    if (crash === undefined || crash.isBeforeSend === isSent || --crash.answersLeft > 0) return
    this.#pendingCrashes.delete(region)
    this.#world.trace.report(region, `*** dies ${isSent ? 'after' : 'before'} an answer`)
    const server = this.#regions.get(region)!
    server.kill(true)
    const { now } = this.#world.time
    this.#world.faults.faultWindows.push({ region, ways: [], from: now, until: now + crash.downMs })
    this.#repairs.scheduleRepair(crash.downMs, () => server.start())
  }

  /** Repairs everything and stops further faults. Call it after the network has unblocked all directions. */
  healAll(): void {
    this.#repairs.repairAll()
    this.#pendingCrashes.clear()
    for (const app of this.#apps.values()) app.resume()
    const startAll = () => {
      for (const app of this.#apps.values()) app.start()
    }
    startAll()
    // An app that is still closing can only be started after it has ended.
    this.#world.time.schedule(RESTART_MS, startAll)
  }
}

const waysOf = ({ app, region, ways = 'both' }: ClientFaultStep): string[] => [
  ...(ways === 'from' ? [] : [`${app}>${region}`]),
  ...(ways === 'to' ? [] : [`${region}>${app}`]),
]
