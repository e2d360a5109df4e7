/** `updateHandle`: a job changes the sessions that a list has given it. */
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { closeOpened, MINUTE, open, openStepped, refuses } from '#support/regions/replica.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'
const IDLE = { idleTimeout: '20m', maxLifetime: '1h', touchGranularity: 0 } as const

describe('updateHandle', () => {
  it("patches a user's sessions, and keeps their ids and subject", async () => {
    const eu = await open({ subjectKey })
    const chosen = await eu.create({ role: 'reader', hint: 1, cart: { tea: 1 } }, { id: 'chosen', subject: 'ada' })
    const created = await eu.create({ role: 'reader', hint: 1, cart: { tea: 1 } }, { subject: 'ada' })
    const rotated = await eu.rotate(created.id)
    const other = await eu.create({ role: 'reader' }, { subject: 'bob' })
    const patch = { role: 'editor', hint: null, cart: { jam: 2 }, subject: 'bob' }
    for await (const { handle } of eu.sessionsOf('ada')) expect(await eu.updateHandle(handle, patch)).toBe(true)
    for (const { id } of [chosen, rotated]) {
      const { data, subject } = (await eu.get(id))!
      expect([data, subject]).toEqual([{ role: 'editor', cart: { tea: 1, jam: 2 }, subject: 'bob' }, 'ada'])
    }
    expect(await eu.get(created.id)).toBeUndefined()
    expect((await eu.get(other.id))?.data).toEqual({ role: 'reader' })
  })

  it('renews the session only with touch', async () => {
    const [eu, clock] = await openStepped({ session: IDLE })
    const { id, handle, expiresAt } = await eu.create({})
    clock.advance(10 * MINUTE)
    await eu.updateHandle(handle, { n: 1 })
    await eu.updateHandle(handle, { n: 2 }, { idleTimeout: '30m' })
    expect(await eu.get(id)).toMatchObject({ data: { n: 2 }, expiresAt })
    await eu.updateHandle(handle, { n: 3 }, { touch: true })
    expect((await eu.get(id))?.expiresAt).toBeGreaterThanOrEqual(expiresAt + 10 * MINUTE)
  })

  it('neither creates a session, nor revives one', async () => {
    const [eu, clock] = await openStepped({ subjectKey, session: IDLE })
    const expired = await eu.create({}, { idleTimeout: '5m' })
    const ended = await eu.create({})
    const loggedOut = await eu.create({}, { subject: 'ada' })
    await eu.end(ended.id)
    await eu.endSubject('ada')
    clock.advance(10 * MINUTE)
    for (const handle of [expired.handle, ended.handle, loggedOut.handle, '0'.repeat(32)]) {
      expect(await eu.updateHandle(handle, { n: 1 }, { touch: true })).toBe(false)
      expect(await eu.isLive(handle)).toBe(false)
    }
  })

  it('refuses an id, a function and invalid data', async () => {
    const eu = await open()
    const { id, handle } = await eu.create({ n: 1 })
    await refuses(eu.updateHandle(id, { n: 2 }), 'INVALID_OPTION', { option: 'handle' })
    await refuses(eu.updateHandle(handle, (() => ({ n: 2 })) as never), 'INVALID_DATA')
    await refuses(eu.updateHandle(handle, { n: Number.NaN }), 'INVALID_DATA')
    await refuses(eu.updateHandle(handle, { n: 2 }, { subject: 'ada' } as never), 'INVALID_OPTION')
    expect((await eu.get(id))?.data).toEqual({ n: 1 })
  })

  it('[NET-16] keeps its order with calls by id, and is seen by the next read', async () => {
    const eu = await open()
    const { id, handle } = await eu.create({ n: 0 })
    await eu.get(id)
    const calls = [eu.update(id, { n: 1 }), eu.updateHandle(handle, { n: 2 }), eu.get(id), eu.end(id)] as const
    expect(await eu.updateHandle(handle, { n: 3 })).toBe(false)
    const [, isUpdated, read] = await Promise.all(calls)
    expect([isUpdated, read?.data]).toEqual([true, { n: 2 }])
  })

  it('waits for its quorum, and an error does not show the session', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { id, handle } = await regions.eu.create({ role: 'reader' }, { write: 'all' })
    await regions.us.updateHandle(handle, { role: 'editor' }, { write: 'all' })
    expect((await regions.eu.get(id))?.data).toEqual({ role: 'editor' })
    regions.cut('eu', 'us')
    const unread = regions.us.updateHandle(handle, { role: 'guest' }, { read: 'all', timeout: 50 })
    await refuses(unread, 'QUORUM_UNMET', { mayHaveApplied: false })
    expect((await regions.us.get(id))?.data).toEqual({ role: 'editor' })
    const unconfirmed = regions.us.updateHandle(handle, { role: 'guest' }, { write: 'all', timeout: 50 })
    const error = await unconfirmed.catch((thrown) => thrown)
    expect([error.code, error.mayHaveApplied, error.session]).toEqual(['QUORUM_UNMET', true, undefined])
  })
})
