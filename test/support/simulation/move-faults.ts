/** One move under load, with a fault at one of its storage steps. */
import type { RegionOptions } from '@sojourn/region'
import { expect } from 'vitest'
import { MovingLoad } from './moving-load.js'
import { MovingWorld, type Step } from './moving-world.js'

type Options = Partial<RegionOptions>

export const MOVES = {
  'a split of a directory': [
    { location: 'dir', shards: 2 },
    { location: 'dir', shards: 4 },
  ],
  'a split of a database': [
    { location: 'db', shards: 2 },
    { location: 'db', shards: 4 },
  ],
  'a move to a database': [
    { location: 'dir', shards: 2 },
    { location: 'db', movedFrom: 'dir', shards: 4 },
  ],
  'a move to a directory': [
    { location: 'db', shards: 2 },
    { location: 'dir', movedFrom: 'db', shards: 2 },
  ],
} as const satisfies Record<string, readonly [Options, Options]>

export const FAULTS = ['kill', 'kill all', 'hang', 'full', 'lost answer'] as const
type Fault = (typeof FAULTS)[number]

/** Longer than a lease, and than an attempt to switch. Milliseconds. */
const FAULT_MS = 12_000
const NAMES = ['eu-1', 'eu-2']

/** Starts a process again until it opens, as a process manager does. */
const keepRunning = async (world: MovingWorld, name: string, options: Options, isWanted: () => boolean) => {
  while (isWanted()) {
    const opening = world.open(name, options)
    const host = world.lastHost
    opening.catch(() => world.kill(host))
    await world.until(() => !host.isAlive(), Number.POSITIVE_INFINITY)
    await world.after(world.random.pick([10, 1_000, 6_000]))
  }
}

/** Checks that the region arrives whole, and that the old place is empty and closed. @param at undefined for no fault */
export const moveWithFault = async (move: keyof typeof MOVES, fault: Fault, at: number | undefined) => {
  const [before, after] = MOVES[move]
  const world = new MovingWorld(`${move} ${fault} ${at}`)
  const load = new MovingLoad(world)
  let [steps, overAt] = [0, 0]
  let isDone = false
  let hit: Step | undefined
  const strike = (step: Step) => {
    hit = step
    overAt = world.time.now + (fault === 'hang' || fault === 'full' ? FAULT_MS : 0)
    if (fault === 'kill') world.kill(step.host)
    if (fault === 'kill all') world.killAll()
    if (fault === 'hang') step.host.pause()
    if (fault === 'hang') world.time.schedule(FAULT_MS, () => step.host.resume())
    return fault === 'lost answer' ? 'lost' : undefined
  }
  try {
    const old = [await world.open(NAMES[0]!, before), await world.open(NAMES[1]!, before)]
    await load.fill(old[0]!.region, 20)
    load.start(2, 100)
    for (const [number, name] of NAMES.entries()) {
      await world.stop(old[number]!)
      if (number === 1)
        world.stepping = (step) => {
          const outcome = steps++ === at ? strike(step) : undefined
          return fault === 'full' && step.location === hit?.location && world.time.now < overAt ? 'refused' : outcome
        }
      void keepRunning(world, name, after, () => !isDone)
      if (number === 0) await world.until(() => world.running.size === 2)
    }
    const isBack = () => world.running.size === 2 && world.time.now >= overAt
    do {
      await world.until(isBack)
      await world.moved(after.shards)
    } while (!isBack())
    world.stepping = () => undefined
    await load.stop()
    for (const { region } of world.running) await load.check(region)
    isDone = true
    world.killAll()
    const { movedFrom, ...last }: Options = after
    await load.check((await world.open('eu-3', last)).region)
    expect(world.recordsIn(before.location), 'sessions in the old place').toBe(0)
    if (movedFrom) await expect(world.open('eu-4', before)).rejects.toMatchObject({ code: 'STORE_MOVED' })
    return { steps, load }
  } catch (error) {
    throw new Error(`${move}, ${fault} at step ${at} (${hit?.location}: ${hit?.what}): ${error}`, { cause: error })
  } finally {
    await world.close()
  }
}
