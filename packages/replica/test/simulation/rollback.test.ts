/** Tests a region whose disk is rolled back to an earlier snapshot. */
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const REGIONS = ['ap', 'eu', 'us']

const PLAN = calmPlan(REGIONS, { links: { heartbeat: 1_000, timeout: 3_000, maxReconnectDelay: 1_000 } })

/** More time than the regions need to link and to confirm their previous incarnation. */
const SURE_MS = 10_000

const isolate = ({ network }: RegionWorld, region: string) => {
  for (const other of REGIONS.filter((name) => name !== region)) {
    network.block(region, other)
    network.block(other, region)
    network.reset(region, other)
  }
}

describe('disk rollbacks', () => {
  it.each([
    ['it is isolated', 'eu'],
    ['it reaches only a region that lacks those writes', 'us'],
  ])(
    '[FAULT-3] a region whose disk is rolled back keeps its writes since the snapshot, and new ones made while %s',
    async (_when, isolated) => {
      const world = new RegionWorld(PLAN)
      const { time, network } = world
      const eu = world.regions.get('eu')!
      const update = (name: string) =>
        world.runUntilDone(eu.replica!.update<{ [name: string]: number }>(id, (data) => ({ ...data, [name]: 1 })))
      for (const region of world.regions.values()) region.start()
      await time.advance(SURE_MS)
      const { id } = await world.runUntilDone(eu.replica!.create<{ [name: string]: number }>({ created: 1 }))
      await time.advance(SURE_MS)
      eu.stop()
      await time.advance(1_000)
      expect(eu.state).toBe('down')
      eu.machine.disk.takeBackup()
      eu.start()
      await time.advance(SURE_MS)

      isolate(world, 'ap')
      await update('forgotten')
      await time.advance(1_000)
      eu.kill(true)
      eu.machine.disk.restore()
      network.unblockAll()
      isolate(world, isolated)
      eu.start()
      await time.advance(isolated === 'eu' ? 100 : SURE_MS)
      await update('changed')
      await time.advance(1_000)
      network.unblockAll()
      await time.advance(SURE_MS)
      for (const { replica } of world.regions.values())
        expect((await replica!.get(id))?.data).toEqual({ created: 1, forgotten: 1, changed: 1 })
    },
  )
})
