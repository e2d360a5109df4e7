/** Creating, reading, renewing, rotating and ending sessions. */
import { type Duration, sessionKey } from '@sojourn/core'
import { openReplica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/api-regions.js'
import {
  all,
  closeOpened,
  EVERYTHING,
  HOUR,
  listen,
  MINUTE,
  open,
  openStepped,
  refuses,
} from '#support/regions/replica.js'

afterEach(closeOpened)

describe('the configured lifetimes', () => {
  it('a configured idle timeout above maxLifetime is refused, but the default one is shortened to fit', async () => {
    const refused = openReplica({
      region: 'eu',
      location: ':memory:',
      session: { idleTimeout: '24h', maxLifetime: '1h' },
    })
    await expect(refused).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option: 'session.idleTimeout',
      message: expect.stringMatching(/is 86400000 ms; give at most session\.maxLifetime, 3600000 ms/),
    })
    expect((await open()).lifetimes()).toMatchObject({
      idleTimeoutMs: 30 * MINUTE,
      maxLifetimeMs: 30 * 24 * 60 * MINUTE,
    })
    const short = await open({ session: { maxLifetime: '10m' } })
    expect(short.lifetimes()).toMatchObject({ idleTimeoutMs: 10 * MINUTE, maxLifetimeMs: 10 * MINUTE })
  })
})

describe('create', () => {
  it('create returns a session with an id of 256 random bits, its data and its times', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '10m', maxLifetime: '1h' } })
    const before = clock.now()
    const session = await eu.create({ user: 'ada' })
    expect(session.id).toMatch(/^[\w-]{22}\.[\w-]{22}$/)
    expect(session.data).toEqual({ user: 'ada' })
    expect(session.createdAt).toBeGreaterThanOrEqual(before)
    expect(session.createdAt).toBeLessThanOrEqual(clock.now())
    expect(session.expiresAt).toBe(session.createdAt + 10 * MINUTE)
    expect((await eu.create({})).id).not.toBe(session.id)
  })

  it('create accepts an id, an idle timeout and a lifetime, and caps the deadline at the lifetime', async () => {
    const eu = await open({ session: { idleTimeout: '10m', maxLifetime: '1h' } })
    const session = await eu.create({}, { id: 'chosen', idleTimeout: 1_000 })
    expect(session.id).toBe('chosen')
    expect(session.expiresAt).toBe(session.createdAt + 1_000)
    const short = await eu.create({}, { idleTimeout: '2h', maxLifetime: '30m' })
    expect(short.expiresAt).toBe(short.createdAt + 30 * MINUTE)
  })

  it('create refuses an id that is in use, and reports the state of its session', async () => {
    const [eu, clock] = await openStepped()
    await eu.create({}, { id: 'a' })
    await refuses(eu.create({}, { id: 'a' }), 'SESSION_EXISTS', { state: 'live' })
    await eu.end('a')
    await refuses(eu.create({}, { id: 'a' }), 'SESSION_EXISTS', { state: 'ended' })
    await eu.create({}, { id: 'b', idleTimeout: '1m' })
    clock.advance(MINUTE)
    await refuses(eu.create({}, { id: 'b' }), 'SESSION_EXISTS', { state: 'expired' })
    const { id } = await eu.create({})
    // The session continues with another secret.
    await eu.rotate(id)
    await refuses(eu.create({}, { id }), 'SESSION_EXISTS', { state: 'live' })
    await eu.create({}, { id: 'c' })
    await eu.rotate('c')
    await refuses(eu.create({}, { id: 'c' }), 'SESSION_EXISTS', { state: 'ended' })
  })

  it('create refuses the second of two calls with the same id in one tick', async () => {
    const eu = await open()
    const results = await Promise.allSettled([eu.create({ n: 1 }, { id: 'a' }), eu.create({ n: 2 }, { id: 'a' })])
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected'])
    expect((await eu.get('a'))?.data).toEqual({ n: 1 })
  })

  it('create refuses invalid options and names them', async () => {
    const eu = await open({ session: { maxLifetime: '1h' } })
    const refusedWith = (options: object, option: string) =>
      refuses(eu.create({}, options), 'INVALID_OPTION', { option }, JSON.stringify(options))
    for (const id of ['', 'x'.repeat(513), 7, {}]) await refusedWith({ id }, 'id')
    for (const bad of [0, -1, Number.NaN, Number.POSITIVE_INFINITY, '', 'soon', '5', '5 years', '-5m', {}]) {
      await refusedWith({ idleTimeout: bad }, 'idleTimeout')
      await refusedWith({ maxLifetime: bad }, 'maxLifetime')
    }
    await refusedWith({ maxLifetime: '61m' }, 'maxLifetime')
    await refusedWith({ write: 'most' }, 'write')
    expect(await eu.count()).toBe(0)
    expect((await eu.create({}, { id: 'x'.repeat(512) })).id.length).toBe(512)
  })
})

describe('get', () => {
  it('`get` returns undefined for an unknown, ended or expired session', async () => {
    const [eu, clock] = await openStepped()
    expect(await eu.get('unknown')).toBeUndefined()
    const { id } = await eu.create({ a: 1 }, { idleTimeout: '1h' })
    clock.advance(55 * MINUTE)
    expect(await eu.get(id)).toMatchObject({ id, data: { a: 1 } })
    clock.advance(5 * MINUTE)
    expect(await eu.get(id)).toBeUndefined()
    const ended = await eu.create({})
    await eu.end(ended.id)
    expect(await eu.get(ended.id)).toBeUndefined()
  })

  it('`get` does not renew the session', async () => {
    const [eu, clock] = await openStepped()
    const { id, expiresAt } = await eu.create({})
    clock.advance(10 * MINUTE)
    expect((await eu.get(id))?.expiresAt).toBe(expiresAt)
  })

  it('`get` refuses an id that is not a string', async () => {
    const eu = await open()
    for (const id of [undefined, 7, {}] as string[])
      await refuses(eu.get(id), 'INVALID_OPTION', { option: 'id' }, String(id).slice(0, 10))
  })
})

describe('touch', () => {
  it('[EXP-5] touch writes every renewal exactly if session.touchGranularity is 0', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m', touchGranularity: 0 } })
    const { id } = await eu.create({})
    for (const step of [10, 1_000, MINUTE]) {
      clock.advance(step)
      const { head } = eu.status()
      const before = clock.now()
      const { expiresAt } = (await eu.touch(id))!
      expect(expiresAt).toBeGreaterThanOrEqual(before + 20 * MINUTE)
      expect(expiresAt).toBeLessThanOrEqual(clock.now() + 20 * MINUTE)
      expect(eu.status().head).toBe(head + 1)
    }
    clock.advance(20 * MINUTE)
    expect(await eu.get(id)).toBeUndefined()
  })

  it('[EXP-5] with a larger touchGranularity, touch writes less often and extends the session by that much more', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m', touchGranularity: '5m' } })
    const { id, createdAt, expiresAt } = await eu.create({})
    expect(expiresAt).toBe(createdAt + 20 * MINUTE)
    clock.advance(1_000)
    const before = clock.now()
    const until = (await eu.touch(id))!.expiresAt
    expect(until).toBeGreaterThanOrEqual(before + 25 * MINUTE)
    expect(until).toBeLessThanOrEqual(clock.now() + 25 * MINUTE)
    const { head } = eu.status()
    clock.advance(4 * MINUTE)
    expect((await eu.touch(id))!.expiresAt).toBe(until)
    expect((await eu.update(id, { n: 1 })).expiresAt).toBe(until)
    expect(eu.status().head).toBe(head + 1)
    clock.advance(MINUTE + 1_000)
    expect((await eu.touch(id))!.expiresAt).toBeGreaterThanOrEqual(until + 5 * MINUTE)
    // At most doubled, even for a short idle timeout.
    const short = await eu.create({}, { idleTimeout: '1m' })
    clock.advance(10)
    expect((await eu.touch(short.id))!.expiresAt).toBeLessThanOrEqual(clock.now() + 2 * MINUTE)
  })

  it('touch renews the session, but skips the write if the deadline would barely move', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m' } })
    const { id } = await eu.create({})
    clock.advance(10 * MINUTE)
    const first = (await eu.touch(id))!
    expect(first.expiresAt).toBeGreaterThanOrEqual(clock.now() + 20 * MINUTE - 1_000)
    const { head } = eu.status()
    // A twentieth of the idle timeout is a minute. The deadline stays, and is late enough.
    clock.advance(0.9 * MINUTE)
    const second = (await eu.touch(id))!
    expect(second.expiresAt).toBe(first.expiresAt)
    expect(second.expiresAt).toBeGreaterThanOrEqual(clock.now() + 20 * MINUTE)
    expect(eu.status().head).toBe(head)
    clock.advance(0.2 * MINUTE)
    expect((await eu.touch(id))!.expiresAt).toBeGreaterThan(first.expiresAt)
    expect(eu.status().head).toBe(head + 1)
  })

  it('touch keeps a session alive for a full idle timeout after its last use', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m' } })
    const { id } = await eu.create({})
    for (const minutes of [0.1, 0.5, 0.9, 1.1, 3, 19.9, 0.2]) {
      clock.advance(minutes * MINUTE)
      await eu.touch(id)
      clock.advance(19.9 * MINUTE)
      expect(await eu.get(id), `${minutes} minutes`).toBeDefined()
      await eu.touch(id)
    }
  })

  it('touch can set a new idle timeout, which later renewals keep', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m', maxLifetime: '9h' } })
    const { id } = await eu.create({})
    const longer = (await eu.touch(id, { idleTimeout: '2h' }))!
    expect(longer.expiresAt).toBeGreaterThanOrEqual(clock.now() + 2 * HOUR - 1_000)
    clock.advance(1.5 * HOUR)
    expect((await eu.touch(id))!.expiresAt).toBeGreaterThanOrEqual(clock.now() + 2 * HOUR - 1_000)
    const shorter = (await eu.touch(id, { idleTimeout: '1m' }))!
    expect(shorter.expiresAt).toBeLessThan(clock.now() + 2 * MINUTE)
    await refuses(eu.touch(id, { idleTimeout: 'soon' as Duration }), 'INVALID_OPTION', { option: 'idleTimeout' })
  })

  it('touch never extends a session past its absolute lifetime', async () => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m', maxLifetime: '1h' } })
    const { id, createdAt } = await eu.create({})
    for (let minutes = 0; minutes < 55; minutes += 5) {
      clock.advance(5 * MINUTE)
      const { expiresAt } = (await eu.touch(id, { idleTimeout: '40m' }))!
      expect(expiresAt).toBeLessThanOrEqual(createdAt + HOUR)
    }
    clock.advance(5 * MINUTE)
    expect(await eu.touch(id)).toBeUndefined()
    await refuses(eu.update(id, { a: 1 }), 'SESSION_NOT_FOUND')
  })
})

describe('end', () => {
  it('`end` returns whether the session was live, and keeps the reason of the first end', async () => {
    const [eu, clock] = await openStepped()
    const emitted = listen(eu, 'ended')
    const { id } = await eu.create({ a: 1 })
    expect(await eu.end(id, { reason: 'revoked' })).toBe(true)
    expect(await eu.end(id)).toBe(false)
    const expired = await eu.create({}, { idleTimeout: '1m' })
    clock.advance(MINUTE)
    expect(await eu.end(expired.id)).toBe(false)
    expect(emitted[0]).toEqual(['ended', { handle: sessionKey(id), origin: 'local', reason: 'revoked' }])
  })

  it('`end` leaves no tombstone for an id that all regions confirm as unknown', async () => {
    await using regions = await openRegions(['eu', 'us'])
    expect(await regions.eu.end('unknown')).toBe(false)
    expect(regions.eu.status()).toMatchObject({ tombstones: 0, head: 0 })
    await regions.eu.create({}, { id: 'unknown' })
  })

  it('`end` leaves a tombstone for an id that a disconnected region may have, and ends the session there later', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    await regions.cut('eu', 'us')
    await us.create({}, { id: 'elsewhere' })
    expect(await eu.end('elsewhere')).toBe(false)
    await refuses(eu.create({}, { id: 'elsewhere' }), 'SESSION_EXISTS', { state: 'ended' })
    expect(await us.get('elsewhere')).toBeDefined()
    regions.heal('eu', 'us')
    await regions.settled()
    expect(await us.get('elsewhere')).toBeUndefined()
    expect(await us.end('elsewhere')).toBe(false)
  })

  it('`end` refuses an unknown reason', async () => {
    const eu = await open()
    const { id } = await eu.create({})
    for (const reason of ['bored', '', 1, null] as never[]) {
      await refuses(eu.end(id, { reason }), 'INVALID_OPTION', { option: 'reason' })
      await refuses(eu.endAll({ reason }), 'INVALID_OPTION', { option: 'reason' })
    }
    expect(await eu.get(id)).toBeDefined()
  })
})

describe('rotate', () => {
  it.each([
    ['that the store made goes on under its handle', undefined],
    ['that middleware chose goes on under another one', 'chosen'],
  ])('rotate keeps the data and the lifetime, and invalidates the old id: an id %s', async (_what, chosen) => {
    const [eu, clock] = await openStepped({ session: { idleTimeout: '20m', maxLifetime: '1h' } })
    const emitted = listen(eu, 'created', 'rotated', 'ended')
    const old = await eu.create({ ...EVERYTHING }, chosen === undefined ? {} : { id: chosen })
    clock.advance(10 * MINUTE)
    const rotated = await eu.rotate(old.id)
    expect(rotated.id).toMatch(/^[\w-]{22}\.[\w-]{22}$/)
    expect(rotated.id).not.toBe(old.id)
    expect(rotated.data).toStrictEqual(EVERYTHING)
    expect(rotated.createdAt).toBe(old.createdAt)
    expect(await eu.get(old.id)).toBeUndefined()
    await refuses(eu.update(old.id, {}), 'SESSION_NOT_FOUND')
    expect(await eu.count()).toBe(1)
    const [key, next] = [sessionKey(old.id), sessionKey(rotated.id)]
    expect(key === next).toBe(chosen === undefined)
    expect(emitted).toEqual([
      ['created', { handle: key, origin: 'local' }],
      ...(chosen === undefined
        ? [['rotated', { handle: key, origin: 'local' }]]
        : [
            ['created', { handle: next, origin: 'local' }],
            ['ended', { handle: key, origin: 'local', reason: 'rotated' }],
          ]),
    ])
    await eu.touch(rotated.id)
    for (let minutes = 10; minutes < 55; minutes += 15) {
      clock.advance(15 * MINUTE)
      expect((await eu.touch(rotated.id))!.expiresAt).toBeLessThanOrEqual(old.createdAt + HOUR)
    }
    clock.advance(5 * MINUTE)
    expect(await eu.get(rotated.id)).toBeUndefined()
  })

  it('rotate keeps the session’s own idle timeout', async () => {
    const [eu, clock] = await openStepped()
    const { id } = await eu.create({}, { idleTimeout: '5m' })
    const rotated = await eu.rotate(id)
    // A rotation renews the session like any use, a twentieth longer.
    clock.advance(5.25 * MINUTE)
    expect(await eu.get(rotated.id)).toBeUndefined()
  })

  it('rotate refuses the second of two calls with the same id in one tick', async () => {
    const eu = await open()
    const { id } = await eu.create({})
    const results = await Promise.allSettled([eu.rotate(id), eu.rotate(id)])
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected'])
    expect(await eu.count()).toBe(1)
  })
})

describe('calls on all sessions', () => {
  it('a region counts its sessions, and lists them in key order without ids', async () => {
    const [eu, clock] = await openStepped()
    const made = await Promise.all(Array.from({ length: 300 }, (_, n) => eu.create({ n })))
    await eu.end(made[0]!.id)
    await eu.create({}, { idleTimeout: '1m' })
    clock.advance(MINUTE)
    const listed = await all(eu)
    expect(listed.map(({ handle }) => handle)).toEqual(
      made
        .slice(1)
        .map(({ id }) => sessionKey(id))
        .sort(),
    )
    for (const session of listed) {
      expect(Object.keys(session).sort()).toEqual(['createdAt', 'data', 'expiresAt', 'handle'])
      const original = made[session.data.n as number]!
      expect(session).toEqual({
        handle: original.handle,
        data: original.data,
        createdAt: original.createdAt,
        expiresAt: original.expiresAt,
      })
    }
  })

  it('a scan of all sessions works during writes, and can be abandoned', async () => {
    const eu = await open()
    for (let n = 0; n < 300; n++) await eu.create({ n })
    for await (const _ of eu.sessions()) break
    let seen = 0
    for await (const _ of eu.sessions()) {
      seen++
      if (seen <= 5) await eu.create({})
    }
    expect(seen).toBeGreaterThanOrEqual(300)
    expect(await eu.count()).toBe(305)
  })

  it('one call ends all sessions', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const emitted = listen(us, 'ended')
    const ids = []
    for (let n = 0; n < 20; n++) ids.push((await (n % 2 ? eu : us).create({ n })).id)
    await regions.settled()
    await eu.end(ids[0]!)
    expect(await eu.endAll({ reason: 'revoked' })).toBe(19)
    expect(await eu.endAll()).toBe(0)
    await regions.settled()
    expect([await eu.count(), await us.count()]).toEqual([0, 0])
    for (const id of ids) expect(await us.get(id)).toBeUndefined()
    expect(emitted.filter(([, body]) => 'reason' in body && body.reason === 'revoked').length).toBe(19)
  })
})
