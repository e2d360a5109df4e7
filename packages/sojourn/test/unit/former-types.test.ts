/** Objects that were built for the types of earlier versions still compile. The build checks this file. */
import type { Ports } from '@sojourn/replica'
import type { RegionPorts } from 'sojourn'
import { expectTypeOf, it } from 'vitest'

type ReplicaPort = 'clock' | 'random' | 'storage' | 'transport'

it('[UPGRADE-2] a set of ports from an earlier version compiles without the ports that were added later', () => {
  expectTypeOf<Pick<Ports, ReplicaPort>>().toExtend<Ports>()
  expectTypeOf<Pick<RegionPorts, ReplicaPort | 'shared' | 'processes'>>().toExtend<RegionPorts>()
})
