/** The pace of the background scrub. */

import { openReplica } from '@sojourn/replica'
import { expect, it, vi } from 'vitest'
import { remoteEngine } from '#support/stores/remote-engine.js'
import { SimulatedProcess } from '../../../sim/src/machine/host.js'
import { Network } from '../../../sim/src/machine/network.js'
import { Prng } from '../../../sim/src/machine/prng.js'
import { MachineClock, WorldTime } from '../../../sim/src/machine/time.js'
import { Scrub } from '../../src/agreement/scrub.js'

it.each([300, 1_200])('the scrub reads 512 bytes a second from a database of %i sessions', async (count) => {
  await using replica = await openReplica({ region: 'eu', location: ':memory:', ports: { storage: remoteEngine() } })
  await Promise.all(Array.from({ length: count }, () => replica.create({ text: 'x'.repeat(4_700) })))
  const { store } = replica.runtime
  const reads = vi.spyOn(store, 'readCommitted')
  const time = new WorldTime()
  const network = new Network(time, new Prng('scrub'), () => {}, true)
  const { clock } = new SimulatedProcess({ name: 'eu', time, network, clock: new MachineClock(time, 0) })
  const scrub = new Scrub({ ...replica.runtime, clock: clock as typeof replica.runtime.clock })
  scrub.start()
  await time.advance(600_000)
  scrub.close()
  // Each read costs a little more than 5,000 bytes, and so ten seconds.
  expect(reads.mock.calls.length).toBeGreaterThan(25)
  expect(reads.mock.calls.length).toBeLessThanOrEqual(62)
})
