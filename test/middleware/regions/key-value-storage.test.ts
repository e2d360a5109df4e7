/** The keys of Better Auth and unstorage when browsers are faster than links, during partitions, and over months. */
import { randomUUID } from 'node:crypto'
import { KEY_DEVICE_PREFIX, type SessionApi, withContext } from '@sojourn/core/internal'
import { sessionCookie } from '@sojourn/identity'
import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'

const DAY_S = 86_400
const DAY_MS = 1_000 * DAY_S
const LIST = 'active-sessions-ada'
const tokenOf = (number: number) => String(number).padStart(32, 't')
const TOKEN = tokenOf(0)
const loginOf = (role: string, renewals = 0) => JSON.stringify({ session: { userId: 'ada', renewals }, user: { role } })

/** Returns a store that lists its calls. A question to the peers is listed as `ask`. */
const recording = (sessions: SessionApi, calls: string[]) =>
  new Proxy(sessions, {
    get(target, name: string) {
      const member = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return (...args: { after?: string }[]) => {
        if (name !== 'now' && name !== 'lifetimes') calls.push(args[1]?.after ? 'ask' : name)
        return member.apply(target, args)
      }
    },
  })

const open = async (names: ('eu' | 'us')[] = ['eu', 'us'], options = {}) => {
  const clock = steppedClock()
  const regions = await openRegions(names, { ports: { clock }, ...options })
  onTestFinished(() => regions.close())
  const calls: string[] = []
  const eu = secondaryStorage({ sessions: recording(regions.eu, calls) })
  const us = secondaryStorage({ sessions: regions[names.at(-1)!] })
  /** Runs calls during a partition, and waits until the regions agree again. */
  const apart = async (run: () => Promise<unknown>) => {
    await regions.settled()
    await regions.cut('eu', 'us')
    await run()
    regions.heal('eu', 'us')
    await regions.settled()
  }
  /** Runs a read right after a write, on a link that stalls for a moment. */
  const beforeArrival = async <T>(write: () => Promise<unknown>, read: () => Promise<T>) => {
    await regions.settled()
    regions.stall('eu', 'us')
    clock.after(50, () => regions.flow('eu', 'us'))
    await write()
    return read()
  }
  /** Stores a session of a key as version 0.4 did. */
  const storeEarlier = (key: string, data: object) => {
    const [subject, device] = [`better-auth:${key}`, randomUUID().slice(0, 22)]
    return regions.eu.create(data, { id: `${subject}:${device}`, subject, device, idleTimeout: '7d' })
  }
  return { clock, regions, calls, eu, us, apart, beforeArrival, storeEarlier }
}

describe('a value that has not arrived', () => {
  it('is asked for if it is a session of Better Auth, whose read fails if the link stalls briefly', async () => {
    // With rare heartbeats, the peer does not count as silent.
    const { eu, us, regions, clock } = await open(['eu', 'us'], { links: { heartbeat: '20s' } })
    await regions.settled()
    regions.stall('eu', 'us')
    await eu.set(TOKEN, loginOf('user'), 60)
    clock.after(50, () => regions.flow('eu', 'us'))
    expect(await us.get(TOKEN)).toBe(loginOf('user'))
    regions.stall('eu', 'us')
    await expect(us.get(tokenOf(1))).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    regions.flow('eu', 'us')
  })

  it('is awaited by its write if it is a verification, also under a key that was used before', async () => {
    const { eu, us, beforeArrival } = await open()
    for (const code of ['1', '2', '3'])
      expect(
        await beforeArrival(
          () => eu.set('verification:otp', code, 60),
          () => us.getAndDelete('verification:otp'),
        ),
      ).toBe(code)
  })

  it.each([
    ['a session of Astro', randomUUID(), 0],
    ['any key of a driver with deletedFor', 'sid', 60_000],
  ])('is awaited by its write if it is %s', async (_, key, deletedFor) => {
    const { regions, beforeArrival } = await open()
    const [eu, us] = regions.all.map((sessions) => sojournDriver({ sessions, deletedFor, ttl: 60 }))
    expect(
      await beforeArrival(
        () => eu!.setItem(key, '[1]'),
        () => us!.getItem(key),
      ),
    ).toBe('[1]')
  })

  it('is asked for if it is a session or a verification whose write has not waited', async () => {
    const { regions, eu, us, beforeArrival } = await open(['eu', 'us'], { consistency: { write: 'local' } })
    const [writer, reader] = regions.all.map((sessions) => sojournDriver({ sessions, ttl: 60 }))
    const key = randomUUID()
    const session = await beforeArrival(
      () => writer!.setItem(key, '[1]'),
      () => reader!.getItem(key),
    )
    const code = await beforeArrival(
      () => eu.set('verification:otp', '7', 60),
      () => us.get('verification:otp'),
    )
    expect([session, code]).toEqual(['[1]', '7'])
    regions.stall('eu', 'us')
    expect(await reader!.getItem(randomUUID())).toBe(null)
    regions.flow('eu', 'us')
  })

  it('is not asked for if its key is usually missing', async () => {
    const { eu, calls } = await open()
    for (const key of ['127.0.0.1|/sign-in', 'revoked-sessions-before-ada', LIST]) expect(await eu.get(key)).toBe(null)
    await eu.increment('127.0.0.1|/sign-in', 10)
    await eu.set(TOKEN, loginOf('user'), 60)
    expect(calls).not.toContain('ask')
  })

  it.each([0, 60_000])('stays deleted after a partition, with a deletedFor of %i', async (deletedFor) => {
    const { regions, clock, apart } = await open()
    const [eu, us] = regions.all.map((sessions) => sojournDriver({ sessions, deletedFor, ttl: 600 }))
    await apart(async () => {
      await eu!.setItem('sid', '[1]')
      await us!.removeItem('sid')
      clock.advance(120_000)
    })
    expect([await eu!.getItem('sid'), await us!.getItem('sid')]).toEqual([null, null])
  })

  it('is refused for deletedFor after its deletion, and accepted afterwards', async () => {
    const { regions, clock } = await open(['eu'])
    const driver = sojournDriver({ sessions: regions.eu, deletedFor: '1m', ttl: 600 })
    await driver.removeItem('sid')
    for (const expected of [null, '[1]']) {
      await driver.setItem('sid', '[1]')
      expect(await driver.getItem('sid')).toBe(expected)
      clock.advance(61_000)
    }
  })

  it('is neither hidden nor shortened by a read that has missed it', async () => {
    const { eu, us, clock, apart } = await open()
    const key = 'revoked-sessions-before-ada'
    await apart(async () => {
      await eu.set(key, '17', 7 * DAY_S)
      clock.advance(1_000)
      expect(await us.get(key)).toBe(null)
    })
    clock.advance(6 * DAY_MS)
    expect([await eu.get(key), await us.get(key)]).toEqual(['17', '17'])
  })

  it.each([
    ['{"a":1}', 'text'],
    ['text', '{"a":1}'],
  ])('loses against a later one: %s, then %s', async (earlier, later) => {
    const { eu, us, clock, apart } = await open()
    await apart(async () => {
      await eu.set('key', earlier, 60)
      clock.advance(1_000)
      await us.set('key', later, 60)
    })
    expect([await eu.get('key'), await us.get('key')]).toEqual([later, later])
  })
})

describe('a renewal beyond the lifetime of the first write', () => {
  it.each(['this version', 'version 0.4'])(
    'keeps a concurrent demotion in a login of %s, without a warning',
    async (writer) => {
      const warned = vi.spyOn(process, 'emitWarning')
      onTestFinished(() => warned.mockRestore())
      const { eu, us, clock, apart, storeEarlier } = await open()
      const expiry = clock.now() + 30 * DAY_MS
      if (writer === 'this version') await eu.set(TOKEN, loginOf('admin'), 30 * DAY_S)
      else await storeEarlier(TOKEN, { fields: JSON.parse(loginOf('admin')), isTimed: true })
      await apart(async () => {
        clock.advance(5 * DAY_MS)
        await eu.set(TOKEN, loginOf('user'), Math.floor((expiry - clock.now()) / 1_000))
        clock.advance(1_000)
        await us.set(TOKEN, loginOf('admin', 1), 30 * DAY_S)
      })
      clock.advance(29 * DAY_MS)
      expect([await eu.get(TOKEN), await us.get(TOKEN)]).toEqual([loginOf('user', 1), loginOf('user', 1)])
      expect(warned.mock.calls.join()).not.toMatch(/was lost/)
    },
  )

  it('loses against a concurrent logout', async () => {
    const { eu, us, clock, apart } = await open()
    await eu.set(TOKEN, loginOf('user'), 30 * DAY_S)
    await apart(async () => {
      await eu.delete(TOKEN)
      clock.advance(29 * DAY_MS)
      await us.set(TOKEN, loginOf('user', 1), 30 * DAY_S)
      clock.advance(20 * DAY_MS)
    })
    expect([await eu.get(TOKEN), await us.get(TOKEN)]).toEqual([null, null])
  })

  it('reopens no session that has ended, or that has another subject', async () => {
    const { eu } = (await open(['eu'])).regions
    const reopen = (subject: string) => eu.create({}, withContext({ id: 'chosen', subject }, { reopens: true }))
    await reopen('ada')
    await expect(reopen('bob')).rejects.toMatchObject({ code: 'SESSION_EXISTS' })
    await eu.endSubject('ada')
    await expect(reopen('ada')).rejects.toMatchObject({ code: 'SESSION_EXISTS' })
  })
})

describe('a counter', () => {
  it('is found by its key, and keeps its first ttl', async () => {
    const { eu, clock } = await open(['eu'])
    const counts: number[] = []
    for (const ttl of [250, 10, 900, 900]) {
      counts.push(await eu.increment('proof', ttl))
      clock.advance(100_000)
    }
    expect([...counts, await eu.get('proof')]).toEqual([1, 2, 3, 1, '1'])
  })

  it('counts each concurrent increment once, window after window', async () => {
    const { eu, clock } = await open(['eu'])
    for (let window = 0; window < 20; window++) {
      expect((await Promise.all([1, 2, 3].map(() => eu.increment('limit', 10)))).sort()).toEqual([1, 2, 3])
      if (window === 10) await eu.delete('limit')
      clock.advance(11_000)
    }
  })

  it('adds up the increments of regions that each begin a window', async () => {
    const { eu, us, clock, apart } = await open()
    for (let window = 0; window < 2; window++) {
      await apart(() => {
        clock.advance(601_000)
        return Promise.all([eu, us, us].map((storage) => storage.increment('limit', 600)))
      })
      expect(await eu.increment('limit', 600)).toBe(4)
    }
  })
})

describe('the calls of a key', () => {
  const logIn = async ({ eu, clock, calls }: Awaited<ReturnType<typeof open>>, token: string) => {
    calls.length = 0
    const list = [...JSON.parse((await eu.get(LIST)) ?? '[]'), { token, expiresAt: clock.now() + 7 * DAY_MS }]
    await eu.set(LIST, JSON.stringify(list), 7 * DAY_S)
    await eu.set(token, loginOf('user'), 7 * DAY_S)
    return list.length
  }

  it('do not grow with months of logins', async () => {
    const site = await open(['eu'])
    for (let login = 1; login <= 100; login++) {
      expect(await logIn(site, tokenOf(login))).toBe(Math.min(login, 12))
      expect(site.calls.length).toBeLessThanOrEqual(15)
      site.clock.advance(0.6 * DAY_MS)
    }
  })

  it('shrink after the first write of a list of version 0.4, which loses no entry to full pages', async () => {
    const site = await open(['eu'], { limits: { maxSessionBytes: 16_384 } })
    for (let login = 1; login <= 500; login++)
      await site.storeEarlier(LIST, { fields: { [tokenOf(login)]: site.clock.now() + DAY_MS } })
    expect([await logIn(site, tokenOf(501)), await logIn(site, tokenOf(502))]).toEqual([501, 502])
    expect(site.calls.length).toBeLessThanOrEqual(20)
  })

  it('are one lookup for each read of a request', async () => {
    const { eu, calls, clock } = await open(['eu'])
    await eu.set(TOKEN, loginOf('user'), 600)
    for (let request = 0; request <= 50; request++) {
      if (request === 1) calls.length = 0
      for (const key of [TOKEN, 'revoked-sessions-before-ada']) await eu.get(key)
      clock.advance(1_000)
    }
    expect(calls).toEqual(Array(100).fill('getNow'))
  })
})

describe('a store in which version 0.4 has run', () => {
  /** Has two logins. That version has ended one of them, before it had arrived. */
  const upgraded = async () => {
    const site = await open(['eu'])
    const { regions, clock, calls } = site
    for (const token of [TOKEN, tokenOf(1)]) await site.eu.set(token, loginOf('user'), 20 * DAY_S)
    await site.storeEarlier(TOKEN, { deletedUntil: clock.now() + 7 * DAY_MS })
    const [subject, device] = ['sojourn:sojourn-earlier-writers', `${KEY_DEVICE_PREFIX}0`]
    const until = { fields: null, text: String(clock.now() + DAY_MS), isTimed: true }
    await regions.eu.create(until, { id: `${subject}:${device}`, subject, device, idleTimeout: '30d' })
    clock.advance(2 * DAY_MS)
    return { ...site, restarted: secondaryStorage({ sessions: recording(regions.eu, calls) }) }
  }

  it('keeps its logout of a login that had not arrived, and the other logins', async () => {
    const { restarted } = await upgraded()
    expect([await restarted.get(TOKEN), await restarted.get(tokenOf(1))]).toEqual([null, loginOf('user')])
  })

  it('reads a later value with one lookup', async () => {
    const { restarted, calls } = await upgraded()
    await restarted.set(tokenOf(2), loginOf('user'), 60)
    await restarted.get(tokenOf(2))
    calls.length = 0
    expect([await restarted.get(tokenOf(2)), calls]).toEqual([loginOf('user'), ['getNow']])
  })

  it('keeps its values, and its count in the current window', async () => {
    const { regions, eu, clock, storeEarlier } = await open(['eu'])
    await storeEarlier(TOKEN, { fields: JSON.parse(loginOf('user')), isTimed: true })
    await regions.eu.create({ count: 3 }, { id: `better-auth:limit:${Math.floor(clock.now() / 60_000)}` })
    expect([await eu.get(TOKEN), await eu.increment('limit', 60)]).toEqual([loginOf('user'), 4])
  })

  it('a logout during a partition holds for its login, even after deletedFor', async () => {
    const { regions, eu, clock, apart, storeEarlier } = await open()
    await apart(async () => {
      await storeEarlier('sid', { text: '[1]' })
      await sojournDriver({ sessions: regions.us, base: 'better-auth', deletedFor: '1m' }).removeItem('sid')
      clock.advance(120_000)
    })
    expect(await eu.get('sid')).toBe(null)
  })
})

const dateOf = (seconds: number) => new Date(seconds * 1_000).toISOString()

describe("a user's row", () => {
  const OTHER = tokenOf(1)
  const rowOf = (role: string, changedAt: number, loginAt = 1) =>
    JSON.stringify({
      session: { userId: 'ada', createdAt: dateOf(loginAt) },
      user: { role, updatedAt: dateOf(changedAt) },
    })

  it.each([0, 2])('reaches a login that had not arrived, despite a later write of row %i', async (before) => {
    const { eu, us, clock, apart } = await open()
    await eu.set(TOKEN, rowOf('admin', before), 600)
    await apart(async () => {
      await eu.set(TOKEN, rowOf('user', 4), 600)
      clock.advance(1_000)
      await us.set(OTHER, rowOf('admin', 3), 7 * DAY_S)
    })
    clock.advance(6 * DAY_MS)
    for (const storage of [eu, us]) expect(await storage.get(OTHER)).toBe(rowOf('user', 4))
  })

  it('reaches the only login of a user, although the changing region has never seen it', async () => {
    const { eu, us, apart } = await open()
    const demoted = { id: 'ada', role: 'user', updatedAt: new Date(dateOf(4)) }
    await apart(async () => {
      await us.set(TOKEN, rowOf('admin', 0), 600)
      await eu.databaseHooks.user.update.after(demoted)
    })
    for (const storage of [eu, us]) expect(JSON.parse((await storage.get(TOKEN))!).user.role).toBe('user')
  })

  it('loses a role whose grant had not arrived', async () => {
    const { eu, us, clock, apart } = await open()
    await eu.set(TOKEN, rowOf('user', 0), 600)
    await apart(async () => {
      await us.set(TOKEN, rowOf('admin', 2), 600)
      clock.advance(1_000)
      await eu.set(TOKEN, rowOf('user', 3), 600)
    })
    for (const storage of [eu, us]) expect(await storage.get(TOKEN)).toBe(rowOf('user', 3))
  })

  it.each([0, 4, 5])('follows the database when its updatedAt goes from 5 to %i', async (changedAt) => {
    const { eu } = await open(['eu'])
    await eu.set(TOKEN, rowOf('admin', 5), 600)
    await eu.set(TOKEN, rowOf('user', changedAt), 600)
    expect(await eu.get(TOKEN)).toBe(rowOf('user', changedAt))
  })

  it('is erased when the user is deleted', async () => {
    const { eu, regions } = await open(['eu'])
    await eu.set(TOKEN, rowOf('admin', 2), 600)
    await eu.set('revoked-sessions-before-ada', '3000', 600)
    await eu.delete(TOKEN)
    const stored = []
    for await (const { data } of regions.eu.sessions()) stored.push(data)
    expect(JSON.stringify(stored)).not.toContain('admin')
  })
})

describe('a one-time code', () => {
  const KEY = 'verification:otp'
  const codeOf = (attempts: number, sentAt = 0) =>
    JSON.stringify({ value: `123:${attempts}`, createdAt: dateOf(sentAt), expiresAt: dateOf(sentAt + 300) })

  it('is deleted across a partition', async () => {
    const { eu, us, apart } = await open()
    await apart(async () => {
      await us.set(KEY, codeOf(0), 300)
      for (const key of [`${KEY}-1`, `${KEY}-2`, KEY]) await eu.delete(key)
    })
    expect([await eu.get(KEY), await us.get(KEY)]).toEqual([null, null])
  })

  it('replaces the previous code, even if it is typed before it arrives', async () => {
    const { eu, us, beforeArrival } = await open()
    await eu.set(KEY, codeOf(0), 300)
    const resend = () => eu.set(KEY, codeOf(0, 1), 300)
    expect(await beforeArrival(resend, () => us.getAndDelete(KEY))).toBe(codeOf(0, 1))
  })

  it.each([
    ['is refused if it was mistyped in one region and used in the other', null],
    ['still works if it was mistyped in both regions', codeOf(1)],
  ])('%s, and the next code works', async (_, writtenBack) => {
    const { eu, us, apart } = await open()
    await eu.set(KEY, codeOf(0), 300)
    await apart(async () => {
      for (const storage of [eu, us]) expect(await storage.getAndDelete(KEY)).toBe(codeOf(0))
      await eu.set(KEY, codeOf(1), 300)
      if (writtenBack) await us.set(KEY, writtenBack, 300)
    })
    expect([await eu.get(KEY), await us.getAndDelete(KEY)]).toEqual([writtenBack, writtenBack])
    await us.set(KEY, codeOf(0, 1), 300)
    expect(await us.getAndDelete(KEY)).toBe(codeOf(0, 1))
  })
})

it('no cookie opens the session of a key', async () => {
  const { eu, regions } = await open(['eu'])
  await eu.set('verification:otp', '1', 600)
  const cookie = sessionCookie()
  const presented = (id: string) =>
    cookie.read(cookie.serialize({ id, expiresAt: Date.now() + DAY_MS }).split(';')[0])?.id
  const id = 'better-auth:verification:otp:sojourn-key-0'
  expect(await regions.eu.get(id)).toBeDefined()
  expect([presented(id), presented('chosen:0')]).toEqual([undefined, 'chosen:0'])
})
