/** The processes of a directory show the same state of a session, in virtual time. */
import { isSojournError } from '@sojourn/core/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/region.js'
import { runs } from '#support/runs.js'
import { type VirtualProcess, VirtualProcesses } from '#support/simulation/virtual-processes.js'
import { Prng } from '../../../sim/src/machine/prng.js'

interface Counted {
  readonly n: number
}

let world: VirtualProcesses
afterEach(() => world.close())

const openThree = async (seed: string) => {
  world = new VirtualProcesses(seed, { subjectKey: SECRET })
  const owner = await world.open('owner')
  return { owner, reader: await world.open('reader'), other: await world.open('other') }
}

describe('[GUAR-2] the processes of a directory', () => {
  /** Callers in all processes write and read one session, while processes pause and connections fail. */
  const shake = async (seed: string, mayDie: boolean) => {
    const random = new Prng(seed)
    const { owner, reader, other } = await openThree(seed)
    const all = [owner, reader, other]
    const { id } = await owner.region.create<Counted>({ n: 0 })
    const endsAt = world.time.now + 8_000
    const stale: string[] = []
    let answered = 0
    const caller = async (at: VirtualProcess) => {
      while (world.time.now < endsAt && at.process.isAlive()) {
        await world.after(random.exponential(20))
        // A paused process makes no calls.
        if (at.process.isPaused || !at.process.isAlive()) continue
        const least = answered
        try {
          if (random.chance(0.1)) {
            const { data } = await at.region.update<{ n: number }>(id, (draft) => void draft.n++)
            answered = Math.max(answered, data.n)
            continue
          }
          const data = (await at.region.get<Counted>(id))?.data
          if (data === undefined || data.n < least) stale.push(`${at.name} showed ${data?.n} after ${least}`)
          // After the end of its owner, a session may show a write that nobody has answered.
          if (!mayDie) answered = Math.max(answered, data?.n ?? 0)
        } catch (error) {
          if (!isSojournError(error)) throw error
        }
      }
    }
    const trouble = async () => {
      while (world.time.now < endsAt) {
        await world.after(random.exponential(300))
        const [a, b] = random.chance(0.5) ? [reader, owner] : [other, owner]
        const ms = random.exponential(600)
        if (mayDie && owner.process.isAlive() && random.chance(0.2)) owner.process.kill(true)
        else if (random.chance(0.4)) {
          a.process.pause()
          await world.after(ms)
          a.process.resume()
        } else {
          world.part(a.name, b.name)
          if (random.chance(0.5)) world.reset(a.name, b.name)
          await world.after(ms)
          world.join(a.name, b.name)
        }
      }
    }
    const callers = [...all, ...all].map(caller)
    // The calls of a dead process are never answered.
    await Promise.race([Promise.all([trouble(), ...callers]), world.after(20_000)])
    return { stale, answered, lateMs: world.time.now - endsAt }
  }

  it.each([false, true])(
    'no process shows an older state than an earlier answer, despite pauses and partitions (owners die: %s)',
    async (mayDie) => {
      for (let n = 0; n < runs(15); n++) {
        const seed = `shaken ${mayDie} ${n}`
        const { stale, answered, lateMs } = await shake(seed, mayDie)
        if (!mayDie) expect({ seed, isLate: lateMs > 7_000 }).toEqual({ seed, isLate: false })
        expect({ seed, stale }).toEqual({ seed, stale: [] })
        expect(answered).toBeGreaterThan(10)
        await world.close()
      }
    },
  )

  it('an update function loses no increment, whichever processes run it', async () => {
    const all = Object.values(await openThree('counted'))
    const { id } = await all[0]!.region.create<Counted>({ n: 0 })
    const count = async ({ region }: VirtualProcess) => {
      for (let n = 0; n < 20; n++) await region.update<{ n: number }>(id, (draft) => void draft.n++)
    }
    await Promise.all([...all, ...all].map(count))
    for (const { region } of all) expect((await region.get<Counted>(id))?.data).toEqual({ n: 120 })
  })
})
