/**
 * A simulated process that runs a clone of a region's data, as an operator might to rehearse a move. mishaps.ts uses it
 * to occupy the target of a real move. It has no peers and no users, and the checkers ignore it.
 */
import { hostRegion } from '@sojourn/region'
import { RegionProcess } from '../processes/region-process.js'
import type { Site } from '../processes/site.js'
import { splitLocation } from '../processes/tables.js'
import type { World } from '../world/world.js'
import type { LocationPlan } from './plan.js'

/** The clone needs its own port, because it shares the machine of the region's first process. */
const PORT = 7_301

export class CloneProcess extends RegionProcess {
  #isStoppedForGood = false

  constructor(site: Site, world: World, { shards, location, movedFrom }: LocationPlan) {
    super(0, 'app', site.processes[0]!.hostMachine, world, site)
    // The clone has no sinks, so its options differ from those of the processes that a copied database still lists.
    for (const code of ['STORE_MOVED', 'INVALID_OPTION', 'OPTIONS_DIFFER']) this.expectedFaultCodes.add(code)
    const engineOf = (number: number) => ({
      ...site.locations[number]!.engineFor(this.running!, () => () => {}),
      splitLocation,
    })
    this.opener = ({ listen, peers, events, processes, ports, ...options }) =>
      hostRegion(
        {
          ...{ ...options, shards, location: site.locations[location]!.name },
          movedFrom: site.locations[movedFrom!]!.name,
          processes: { ...processes, port: PORT },
          ports: { ...ports, shared: engineOf(location), movedFrom: engineOf(movedFrom!) },
        },
        { reportsMoves: true },
      )
  }

  get hasMoved(): boolean {
    const state = this.opened?.move?.state
    return state === 'erasing' || state === 'done'
  }

  override report(message: string): void {
    super.report(`with the clone: ${message}`)
  }

  override start(): void {
    if (!this.#isStoppedForGood) super.start()
  }

  stopForGood(): void {
    this.#isStoppedForGood = true
    this.kill()
  }
}
