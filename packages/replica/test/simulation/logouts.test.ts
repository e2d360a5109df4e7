/** The guarantees of a confirmed logout. */
import { withContext } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { describe, expect, it } from 'vitest'
import { withRegions } from '#support/simulation/virtual-regions.js'

const LOCAL = { read: 'local' } as const

type LogOut = (replica: Replica, session: { readonly id: string; readonly handle: string }) => Promise<unknown>

describe.each<[string, LogOut]>([
  ['end', (replica, { id }) => replica.end(id)],
  ['endHandle', (replica, { handle }) => replica.endHandle(handle)],
  ['endSubject', (replica) => replica.endSubject('ada')],
  ['endAll', (replica) => replica.endAll()],
])('[QUO-30] %s', (_, logOut) => {
  it('is confirmed only when the linked regions have it', () =>
    withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time }) => {
      const session = await regions.eu.create({}, { subject: 'ada', write: 'all' })
      regions.stall('eu', 'us')
      void time.sleep(300).then(() => regions.flow('eu', 'us'))
      await logOut(regions.eu, session)
      expect(await regions.us.get(session.id, LOCAL)).toBeUndefined()
    }))

  it('survives a power loss', () =>
    withRegions(['eu'], { seed: 1 }, async ({ eu }, { time, disks }) => {
      const session = await eu.create({}, { subject: 'ada' })
      await time.sleep(2_100)
      await logOut(eu, session)
      expect(disks.get('eu')!.losePower()).toBeUndefined()
    }))
})

it('[QUO-30] only the first logout waits for a silent region, and none fails', () =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time }) => {
    const create = () => regions.eu.create({}, { write: 'all' })
    const sessions = [await create(), await create()]
    regions.stall('eu', 'us')
    const waits = []
    for (const { id } of sessions) {
      const startedAt = time.now
      expect(await regions.eu.end(id)).toBe(true)
      waits.push(Math.round((time.now - startedAt) / 1_000))
    }
    expect(waits).toEqual([1, 0])
  }))

it.each([
  ['with its own level', { write: 'local' } as const],
  ['of a visitor', withContext({}, { isVisitor: true })],
])('[QUO-30] an end %s waits for no other region', (_, options) =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time }) => {
    const { id } = await regions.eu.create({}, { write: 'all' })
    regions.stall('eu', 'us')
    const startedAt = time.now
    expect(await regions.eu.end(id, options)).toBe(true)
    expect(time.now - startedAt).toBeLessThan(100)
  }),
)
