/** Objects that programs have built for the types of earlier versions still fit. The build checks this file. */
import type { Ports } from '@sojourn/replica'
import type { RegionPorts } from 'sojourn'
import { expectTypeOf, it } from 'vitest'

type ReplicaPort = 'clock' | 'random' | 'storage' | 'transport'

it('[UPGRADE-2] a complete set of ports needs none that came later', () => {
  expectTypeOf<Pick<Ports, ReplicaPort>>().toExtend<Ports>()
  expectTypeOf<Pick<RegionPorts, ReplicaPort | 'shared' | 'processes'>>().toExtend<RegionPorts>()
})
