/** Work whose cost only a clock can show. Each bound is far from the usual figure, and far from that of the fault. */
import { isSojournError, readView } from '@sojourn/core/internal'
import { SessionMiddleware } from '@sojourn/middleware'
import { openReplica } from '@sojourn/replica'
import { planOf, runPlan } from '@sojourn/sim'
import * as fc from 'fast-check'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { cpuMs } from '#support/cpu-time.js'
import { type Change, type Draft, listRegions } from '#support/documents/list-world.js'
import { bytesOf, isFrozenThrough, listStates } from '#support/documents/views.js'
import { runs } from '#support/runs.js'

test.each<[string, Change]>([
  ['pushed to', ({ cart }) => cart.push({ id: -cart.length })],
  ['reversed', ({ cart }) => cart.reverse()],
  ['edited in every element', ({ cart }) => cart.map((line: Draft) => line.quantity++)],
  ['copied in reverse', (draft) => Object.assign(draft, { cart: structuredClone(draft.cart).reverse() })],
])('CPU time grows linearly with the length of an array that is %s', (_, change) => {
  /** The CPU time for 4,000 elements, in arrays of this length. */
  const cpuMsOf = (length: number): number => {
    let totalMs = 0
    for (let elements = 0; elements < 4_000; elements += length) {
      const [region, peer] = listRegions({ cart: Array.from({ length }, (_, id) => ({ id, quantity: 1 })) })
      const before = cpuMs()
      const meant = region.write(change, { merge: ['/cart'] })
      peer.take(region)
      totalMs += cpuMs() - before
      expect(peer.data).toEqual(meant)
    }
    return totalMs
  }
  const shortMs = cpuMsOf(100)
  // Linear work takes the same time in long arrays as in short ones, and quadratic work ten times as long.
  expect(cpuMsOf(1_000)).toBeLessThan(4 * shortMs)
})

test('the CPU time of two overlapping saves grows linearly with the number of their fields', async () => {
  await using sessions = await openReplica({ region: 'eu', location: ':memory:' })
  const middleware = new SessionMiddleware({ sessions })
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  /** The CPU time for 20,000 new fields, in sessions with this many. */
  const cpuMsOf = async (count: number): Promise<number> => {
    const before = cpuMs()
    for (let fields = 0; fields < 20_000; fields += count) {
      const { id } = await sessions.create({ views: 0 })
      const open = () => middleware.open({ method: 'POST', headers: { cookie: `__Host-sid=${id}` } })
      for (const [value, request] of [await open(), await open()].entries()) {
        request.session.views++
        for (let index = 0; index < count; index++) request.session[`f${index}`] = value
        await request.close()
      }
    }
    return cpuMs() - before
  }
  const shortMs = await cpuMsOf(1_000)
  expect(await cpuMsOf(20_000)).toBeLessThan(4 * shortMs)
})

describe('a view that is read from the bytes', () => {
  test('fails quickly and with a code, or gives data, for any damage to the bytes', async () => {
    const damages = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 8, 9, 0x7f, 0x80, 0xff), fc.nat(9)), {
      minLength: 1,
      maxLength: 3,
    })
    const documents = [1, 2, 3].flatMap(listStates).map(bytesOf)
    const property = fc.property(fc.constantFrom(...documents), damages, fc.nat(3), (document, changes, cut) => {
      const bytes = document.slice(0, document.length - cut)
      for (const [at, byte, count] of changes) bytes.fill(byte, at % bytes.length, (at % bytes.length) + count)
      const before = cpuMs()
      try {
        expect(isFrozenThrough(readView(bytes, 'FRAME_INVALID').data)).toBe(true)
      } catch (error) {
        if (!isSojournError(error, 'FRAME_INVALID')) throw error
      }
      expect(cpuMs() - before).toBeLessThan(2_000)
    })
    await fc.assert(property, { numRuns: runs(10_000) })
  })
})

describe('simulated runs', () => {
  test('the simulator runs three regions at least 100 times faster than real time', async () => {
    const plan = Array.from({ length: 100 }, (_, seed) => planOf(seed + 1)).find(({ regions }) => regions.length === 3)
    const before = cpuMs()
    const { totals } = await runPlan(plan!)
    expect(totals.simulatedMs / (cpuMs() - before)).toBeGreaterThan(100)
  })
})
