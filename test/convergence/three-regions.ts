/** Three regions with LevelDB and WebSockets, which a test can partition and restart, and whose clock can skip ahead. */
import { type Clock, systemClock } from '@sojourn/core/internal'
import { openRegions, steppedClock } from '#support/regions/region.js'
import { until } from '#support/until.js'

export const NAMES = ['eu', 'us', 'ap'] as const
export type Name = (typeof NAMES)[number]

/** Returns the real clock with a function that skips time, and fires the timers that fall into it. */
const skippingClock = () => {
  const stepped = steppedClock()
  const dueTimes = new Map<() => void, number>()
  const after: Clock['after'] = (delayMs, callback) => {
    const cancel = () => {
      timer.cancel()
      dueTimes.delete(fire)
    }
    const fire = () => {
      cancel()
      callback()
    }
    const timer = systemClock.after(delayMs, fire)
    dueTimes.set(fire, stepped.monotonic() + delayMs)
    return { ...timer, cancel }
  }
  const skip = (ms: number) => {
    stepped.advance(ms)
    for (const [fire, dueAt] of [...dueTimes]) if (dueAt <= stepped.monotonic() && dueTimes.has(fire)) fire()
  }
  return { clock: { ...stepped, after }, skip }
}

export const openThreeRegions = async () => {
  const { clock, skip } = skippingClock()
  const regions = await openRegions(NAMES, { disk: true, ports: { clock } })
  const partitioned = new Set<Name>()
  const linked = () => NAMES.filter((name) => !partitioned.has(name))

  /** Links the regions that are not partitioned, and waits until those links are live. */
  const relink = async () => {
    for (const one of linked()) for (const other of linked()) if (one < other) regions.heal(one, other)
    const isLive = (one: Name) =>
      linked().every((other) => one === other || regions[one].status().links[other]!.state === 'live')
    await until(() => linked().every(isLive), 'the links to open')
  }

  return {
    region: (name: Name) => regions[name],
    hasMajority: (name: Name) => !partitioned.has(name) && linked().length >= 2,
    async partition(name: Name) {
      partitioned.add(name)
      await regions.cutOff(name)
    },
    async heal(...names: Name[]) {
      for (const name of names) partitioned.delete(name)
      await relink()
    },
    async restart(name: Name) {
      await regions.cutOff(name)
      await regions.reopen(name)
      await relink()
    },
    /** No message may be under way during the skip, because its sender's clock would look wrong. */
    async skip(ms: number) {
      await regions.cutAll()
      skip(ms)
      await relink()
    },
    /** Waits until each region has received everything from the others. Returns an error if their sessions differ. */
    difference: () => regions.settled().catch((error: Error) => error),
    [Symbol.asyncDispose]: regions.close,
  }
}

export type ThreeRegions = Awaited<ReturnType<typeof openThreeRegions>>
