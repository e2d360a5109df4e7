/** A region with more users than fit into its cache holds what its status says, and no more than its budget. */
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { heldBytes } from '#support/heap.js'

const MB = 2 ** 20
const CALLERS = 50

const line = (number: number) => ({ sku: `sku-${number}`, name: `Product ${number}`, quantity: 1, size: { eu: 'M' } })
const SESSIONS = {
  '4.5 kB': [2_500, () => ({ token: randomBytes(1_750).toString('hex'), cart: [...Array(10).keys()].map(line) })],
  '100 bytes': [15_000, () => ({ user: randomBytes(8).toString('hex'), roles: ['customer'], cart: { count: 1 } })],
} as const

/** Returns the status of a full region, and the memory that V8 holds while it is open. */
const fill = async (count: number, data: () => object) => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-memory-'))
  onTestFinished(() => rm(location, { recursive: true }))
  await using region = await openRegion({ region: 'eu', location, memory: '128MB', fsync: 'never' })
  const visit = async (number: number) => {
    const { id } = await region.create(data(), { id: `user-${number}` })
    expect((await region.get(id))?.data).toBeDefined()
  }
  for (let at = 0; at < count; at += CALLERS)
    await Promise.all(Array.from({ length: CALLERS }, (_, n) => visit(at + n)))
  return { bytes: await heldBytes(), ...region.status() }
}

describe('the budget of memory', () => {
  it.each(Object.entries(SESSIONS))(
    'the status shows what a region holds, which is within its budget: sessions of %s',
    async (_, [count, data]) => {
      // The first region pays for the compiled code.
      await fill(500, data)
      const before = await heldBytes()
      const { bytes, memory, shards } = await fill(count, data)
      expect(shards[0]!.replica!.cache.entries).toBeLessThan(count)
      expect(memory.budgetBytes).toBe(128 * MB)
      expect(memory.heldBytes).toBeLessThan(memory.budgetBytes)
      // LevelDB's memory is outside V8, and a region without peers keeps no commits for links.
      expect(memory.parts.engine).toBeGreaterThan(0)
      expect(memory.parts.recent).toBe(0)
      const ratio = (bytes - before) / (memory.heldBytes - memory.parts.engine!)
      expect(ratio).toBeGreaterThan(0.6)
      expect(ratio).toBeLessThan(1.4)
    },
  )
})
