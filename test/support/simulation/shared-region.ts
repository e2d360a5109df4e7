/** One region of several processes in virtual time, with sessions in every shard. */
import type { Region, RegionOptions } from '@sojourn/region'
import { onTestFinished } from 'vitest'
import { SECRET } from '../regions/regions.js'
import { MovingWorld } from './moving-world.js'

export const SHARDS = 4

/** Starts the region's first process. @param common the options of all processes. Default location: a database */
export const startSharedRegion = async (common: Partial<RegionOptions> = {}) => {
  const world = new MovingWorld('bad days')
  onTestFinished(() => world.close())
  const open = (name: string, options: Partial<RegionOptions> = {}) =>
    world.open(name, { location: 'db', shards: SHARDS, secret: SECRET, ...common, ...options })
  const first = await open('eu-1')
  const ids = await Promise.all(Array.from({ length: 24 }, async () => (await first.region.create({ n: 0 })).id))
  const addSecond = async () => {
    const second = await open('eu-2')
    await world.until(() => [first, second].every(({ region }) => region.replicas.size === SHARDS / 2))
    return second
  }
  /** Writes to every session, and returns the errors. */
  const write = async (region: Region) =>
    (await Promise.allSettled(ids.map((id) => region.increment(id, '/n', 1)))).flatMap((result) =>
      result.status === 'rejected' ? result.reason : [],
    )
  const setWire = (how: 'block' | 'unblock', a: string, b: string) => {
    world.network[how](a, b)
    world.network[how](b, a)
  }
  return { world, open, first, ids, addSecond, write, setWire }
}
