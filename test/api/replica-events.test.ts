import { sessionKey } from '@sojourn/core'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { closeOpened, listen, open, refuses } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe('the events of a replica', () => {
  it('session events are emitted in every region, with their origin and without ids', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const [atEu, atUs] = [eu, us].map((replica) => listen(replica, 'created', 'updated', 'ended'))
    const { id } = await eu.create({ n: 0 })
    const key = sessionKey(id)
    await regions.settled()
    await us.update(id, { n: 1 })
    await regions.settled()
    await eu.increment(id, '/n')
    await eu.replace(id, { n: 2 })
    await eu.touch(id, { idleTimeout: '1h' })
    await regions.settled()
    await us.end(id, { reason: 'revoked' })
    await regions.settled()
    const emitted = (eu: string, us: string) => [
      ['created', { handle: key, origin: eu }],
      ['updated', { handle: key, origin: us }],
      ['updated', { handle: key, origin: eu }],
      ['ended', { handle: key, origin: us, reason: 'revoked' }],
    ]
    expect(atEu).toEqual(emitted('local', 'us'))
    expect(atUs).toEqual(emitted('eu', 'local'))
    expect(JSON.stringify([atEu, atUs])).not.toContain(id)
  })

  it('every region emits and counts an expiry soon after it happens', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const [atEu, atUs] = [eu, us].map((replica) => listen(replica, 'expired'))
    await eu.create({})
    const idle = await eu.create({}, { idleTimeout: 1 })
    const absolute = await eu.create({}, { maxLifetime: 1 })
    const expected = [
      ['expired', { handle: sessionKey(idle.id), origin: 'local', cause: 'idle' }],
      ['expired', { handle: sessionKey(absolute.id), origin: 'local', cause: 'absolute' }],
    ]
    await until(() => atEu!.length === 2, 'the expiries in eu')
    expect(atEu).toEqual(expect.arrayContaining(expected))
    expect(await eu.count()).toBe(1)
    expect(eu.status()).toMatchObject({ sessions: 1, expired: 2 })
    await until(() => atUs!.length === 2, 'the expiries in us')
    expect(atUs).toEqual(expect.arrayContaining(expected))
    expect(await us.count()).toBe(1)
  })

  it('an expiry is emitted soon, even if the session was created during a sweep for expired sessions', async () => {
    const turn = () => new Promise<void>((resolve) => setImmediate(resolve))
    await Promise.all(
      Array.from({ length: 25 }, async (_, index) => {
        const eu = await open({})
        const emitted = listen(eu, 'expired')
        await eu.create({}, { idleTimeout: 30 })
        await until(() => emitted.length === 1, 'the first expiry')
        for (let n = 0; n < index * 4; n++) await turn()
        await eu.create({}, { idleTimeout: 30 })
        await until(() => emitted.length === 2, `the expiry of a session made ${index * 4} turns later`)
      }),
    )
  })

  it('a replica emits the changes of its links until the listener is removed', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu } = regions
    const emitted = listen(eu, 'link')
    const taken: unknown[] = []
    const listener = (event: unknown) => taken.push(event)
    eu.on('created', listener)
    await eu.create({})
    eu.off('created', listener)
    await eu.create({})
    expect(taken.length).toBe(1)
    await regions.cut('eu', 'us')
    expect(emitted).toContainEqual(['link', expect.objectContaining({ region: 'us', state: 'down' })])
    emitted.length = 0
    regions.healAll()
    await regions.settled()
    expect(emitted).toContainEqual(['link', expect.objectContaining({ region: 'us', state: 'up' })])
    expect(emitted).toContainEqual(['link', expect.objectContaining({ region: 'us', state: 'live' })])
  })
})

describe('two regions', () => {
  it('two regions each see every write of the other', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const both = async (id: string) => {
      await regions.settled()
      const [here, there] = await Promise.all([eu.get(id), us.get(id)])
      expect(there).toEqual(here)
      return there
    }
    const { id } = await eu.create({ n: 0 }, { idleTimeout: '20m', maxLifetime: '2h' })
    expect((await both(id))?.data).toEqual({ n: 0 })
    await us.update(id, { a: { b: 1 } })
    expect((await both(id))?.data).toEqual({ n: 0, a: { b: 1 } })
    await eu.replace(id, { n: 0, a: { c: 2 } })
    expect((await both(id))?.data).toEqual({ n: 0, a: { c: 2 } })
    await us.increment(id, '/n', 3)
    expect((await both(id))?.data).toEqual({ n: 3, a: { c: 2 } })
    const touched = await eu.touch(id, { idleTimeout: '1h' })
    expect((await both(id))?.expiresAt).toBe(touched!.expiresAt)
    const rotated = await us.rotate(id)
    expect(await both(id)).toBeUndefined()
    expect(await both(rotated.id)).toEqual(rotated)
    expect(await eu.end(rotated.id)).toBe(true)
    expect(await both(rotated.id)).toBeUndefined()
    await refuses(us.create({}, { id: rotated.id }), 'SESSION_EXISTS', { state: 'ended' })
    expect(regions.faults).toEqual([])
  })
})
