/** Regions for tests of the session API: in virtual time for embedded replicas, and with sockets for clients. */

import { openRegions as openVirtual } from '../simulation/virtual-regions.js'
import { isEmbedded } from './entry-point.js'
import { openRegions as openSockets } from './region.js'
import type { Regions, RegionsOptions } from './regions.js'

export const openRegions = <const N extends string>(
  names: readonly N[],
  options?: RegionsOptions<N>,
): Promise<Regions<N>> => (isEmbedded ? openVirtual(names, options) : openSockets(names, options))
