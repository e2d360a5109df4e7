/** Stores with damaged files. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Replica } from '@sojourn/replica'
import type { Seeded } from '../seeded.js'
import { until } from '../until.js'

export const rowsAt = (location: string): string => join(location, 'rows')
export const journalAt = (location: string): string => join(location, 'journal')

export const make = async (replica: Replica, count: number): Promise<string[]> =>
  Promise.all(
    Array.from(
      { length: count },
      async (_, n) => (await replica.create({ user: `user ${n}`, n, cart: { [`item${n}`]: n } })).id,
    ),
  )

/**
 * Repeats digests until everything is healed. Messages are lost if a link is closed or replaced, and the next round
 * finds the rest.
 */
export const compareUntil = (region: { compareDigests(): Promise<unknown> }, isHealed: () => Promise<boolean>) =>
  until(async () => {
    await region.compareDigests()
    await new Promise((resolve) => setImmediate(resolve))
    return isHealed()
  }, 'all to be healed')

/** Flips bits of a file. */
export const flipIn = async (path: string, random: Seeded, count: number): Promise<void> => {
  const bytes = await readFile(path)
  for (let left = count; left > 0; left--) {
    const at = random.below(bytes.length)
    bytes[at] = bytes[at]! ^ (1 << random.below(8))
  }
  await writeFile(path, bytes)
}
