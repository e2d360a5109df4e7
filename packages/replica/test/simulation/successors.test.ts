/** A logout of a session that a rotation or a step-up moves to another handle, because the app chose its id. */
import type { Session } from '@sojourn/core'
import { decodeRecord, encodeItem } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { describe, expect, it, vi } from 'vitest'
import { type Regions, withRegions } from '#support/simulation/virtual-regions.js'

type Step<T> = (replica: Replica, session: Session<object>) => Promise<T>

const NAMES = ['eu', 'us', 'ap'] as const
const ADA = { subject: 'ada' } as const
const OWN_ID = { id: 'an-id-that-the-app-chose', write: 'all' } as const

const rotate: Step<Session<object>> = (replica, { id }) => replica.rotate(id)
const stepUp: Step<Session<object>> = (replica, { id }) => replica.elevate(id, { ...ADA, auth: { amr: ['otp'] } })

const MOVES: Record<string, typeof rotate> = {
  'a rotation': rotate,
  'a step-up': stepUp,
  'a rotation and a step-up': async (replica, session) => stepUp(replica, await rotate(replica, session)),
}

const LOGOUTS: Record<string, Step<unknown>> = {
  end: (replica, { id }) => replica.end(id),
  endHandle: (replica, { handle }) => replica.endHandle(handle, { reason: 'revoked' }),
  endAll: (replica) => replica.endAll(),
}

const regionsThatOpen = async ({ all }: Regions<(typeof NAMES)[number]>, { id }: Session<object>) => {
  const sessions = await Promise.all(all.map((replica) => replica.get(id)))
  return NAMES.filter((_, index) => sessions[index])
}

const storedIn = async ({ runtime }: Replica, { handle }: Session<object>) =>
  ((await runtime.store.journaled(handle)) as { encoded: Uint8Array }).encoded

describe.each(Object.entries(MOVES))('[END-1] after %s', (_, move) => {
  it.each(Object.keys(LOGOUTS).flatMap((name) => ['before', 'after'].map((order) => [name, order] as const)))(
    'in a cut-off region, the new id opens nowhere if %s came %s it in another',
    (name, order) =>
      withRegions(NAMES, { seed: 1 }, async (regions) => {
        const { eu, us } = regions
        const session = await eu.create({}, { ...OWN_ID, ...ADA })
        await regions.cutOff('us')
        if (order === 'before') await LOGOUTS[name]!(eu, session)
        const moved = await move(us, session)
        if (order === 'after') await LOGOUTS[name]!(eu, session)
        expect(moved.handle).not.toBe(session.handle)
        regions.healAll()
        await regions.settled()
        expect(await regionsThatOpen(regions, moved)).toEqual([])
        expect(await us.inspect(moved.handle)).toMatchObject({ cause: name === 'endHandle' ? 'revoked' : 'logout' })
        expect(regions.faults).toEqual([])
      }),
  )

  it('the previous id and handle end nothing in a region that knows of the move', () =>
    withRegions(NAMES, { seed: 1 }, async (regions) => {
      const { eu } = regions
      const session = await eu.create({}, { ...OWN_ID, ...ADA })
      const moved = await move(eu, session)
      await regions.settled()
      expect(await eu.end(session.id)).toBe(false)
      expect(await eu.endHandle(session.handle, { subject: 'eve' })).toMatchObject({ ended: 0 })
      expect(await eu.endHandle(session.handle, { reason: 'displaced' })).toMatchObject({ ended: 0 })
      const receipt = await eu.endHandle(session.handle, ADA)
      expect(receipt).toEqual({ ended: 0, regions: { eu: 'held', us: 'held', ap: 'held' } })
      await regions.settled()
      expect(await regionsThatOpen(regions, moved)).toEqual(NAMES)
    }))

  it.each<[string, Step<unknown>]>([
    ['the background task', async () => {}],
    ['a logout with the previous id', (replica, { id }) => replica.end(id)],
    ['a logout with the previous handle', (replica, { handle }) => replica.endHandle(handle)],
  ])('a cutoff that spares the successor keeps it, if %s applies it to the original in a lagging region', (_, apply) =>
    withRegions(NAMES, { seed: 1 }, async (regions) => {
      const { eu, us } = regions
      const session = await eu.create({}, { ...OWN_ID, ...ADA })
      await regions.cutOff('us')
      const moved = await move(eu, session)
      await Promise.all([us.endSubject('ada', { except: [moved.handle] }), apply(us, session)])
      await regions.until(async () => decodeRecord(await storedIn(us, session)).kind === 'ended', 'the tombstone')
      regions.healAll()
      await regions.settled()
      expect(await regionsThatOpen(regions, moved)).toEqual(NAMES)
    }),
  )

  it('a later cutoff ends a successor that its region does not know', () =>
    withRegions(NAMES, { seed: 1 }, async (regions, { time }) => {
      const session = await regions.eu.create({}, { ...OWN_ID, ...ADA })
      await regions.cutOff('us')
      const moved = await move(regions.us, session)
      await time.sleep(10)
      await regions.eu.endSubject('ada')
      regions.healAll()
      await regions.settled()
      expect(await regionsThatOpen(regions, moved)).toEqual([])
    }))

  it('a concurrent logout ends the successor, even if an earlier cutoff has spared it', () =>
    withRegions(NAMES, { seed: 1 }, async (regions) => {
      const { eu, us, ap } = regions
      const session = await eu.create({}, { ...OWN_ID, ...ADA })
      await regions.cutAll()
      const moved = await move(eu, session)
      await us.endSubject('ada', { except: [moved.handle] })
      regions.heal('eu', 'us')
      await regions.settled('eu', 'us')
      await ap.end(session.id)
      regions.healAll()
      await regions.settled()
      expect(await regionsThatOpen(regions, moved)).toEqual([])
    }))
})

it('a region confirms a logout only when it has ended the successor', () =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time }) => {
    const session = await regions.eu.create({}, OWN_ID)
    regions.stall('eu', 'us')
    const moved = await rotate(regions.us, session)
    void time.sleep(100).then(() => regions.flow('eu', 'us'))
    expect(await regions.eu.endHandle(session.handle)).toMatchObject({ regions: { us: 'held' } })
    expect(await regions.us.isLive(moved.handle)).toBe(false)
  }))

it('a logout ends the successors of two regions, even if those have met before', () =>
  withRegions(NAMES, { seed: 1 }, async (regions) => {
    const session = await regions.eu.create({}, OWN_ID)
    await regions.cutAll()
    const moved = [await rotate(regions.us, session), await rotate(regions.ap, session)]
    regions.heal('us', 'ap')
    await regions.settled('us', 'ap')
    for (const { handle } of moved) expect(await regions.us.isLive(handle)).toBe(true)
    await regions.eu.end(session.id)
    regions.healAll()
    await regions.settled()
    for (const each of moved) expect(await regionsThatOpen(regions, each)).toEqual([])
  }))

it.each([
  ['a visitor', {}],
  ['another user', { subject: 'eve' }],
])('the logout of %s spares a concurrent login', (_, previous) =>
  withRegions(NAMES, { seed: 1 }, async (regions) => {
    const session = await regions.eu.create({}, { ...OWN_ID, ...previous })
    await regions.cutOff('us')
    const login = await regions.us.elevate(session.id, ADA)
    await regions.eu.end(session.id)
    regions.healAll()
    await regions.settled()
    expect(await regionsThatOpen(regions, login)).toEqual(NAMES)
  }),
)

describe('a logout that meets the tombstone of a rotation', () => {
  const withLogout = (test: (us: Replica, logout: { key: string; record: Uint8Array }) => Promise<unknown>) =>
    withRegions(['eu', 'us'], { seed: 1 }, async (regions) => {
      const { eu, us } = regions
      const session = await eu.create({}, OWN_ID)
      await regions.cutAll()
      const moved = await rotate(us, session)
      await eu.end(session.id)
      await test(us, { key: session.handle, record: await storedIn(eu, session) })
      expect(await us.isLive(moved.handle)).toBe(false)
    })

  it('ends the successor if it arrives in a repair', () =>
    withLogout((us, logout) => us.runtime.intake.mergeRecords([logout], 'eu')))

  it('ends the successor when it is sent again, if the first attempt has failed', () =>
    withLogout(async ({ runtime: { intake, store } }, logout) => {
      const items = [encodeItem({ type: 'record', ...logout })]
      const origin = { feed: 'ab'.repeat(16), sequence: 1 }
      const receive = async () =>
        Promise.all((await intake.applyItems({ region: 'eu', items, origin, arrival: 'ahead' })).writes)
      vi.spyOn(store, 'transact').mockRejectedValueOnce(new Error('the read has failed'))
      await expect(receive()).rejects.toThrow('the read has failed')
      await receive()
    }))
})
