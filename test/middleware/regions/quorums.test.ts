/** A handler chooses the quorum of `save`, `destroy` and `reload`. The adapter contract repeats this in each framework. */
import type { AnyData, SessionApi } from '@sojourn/core'
import { SojournStore } from 'sojourn/express'
import { type AppSession, sessionHandler } from 'sojourn/fetch'
import { createSojournSessionStorage } from 'sojourn/react-router'
import { describe, expect, it } from 'vitest'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'

type Handler = (session: AppSession) => unknown

const UNMET = { code: 'QUORUM_UNMET', status: 503, message: expect.stringContaining('The write is stored') }

/** Runs one request. Returns its response, and the id that the browser has afterwards. */
const request = async (sessions: SessionApi, id: string | undefined, handler: Handler) => {
  const options = { sessions, cookie: {}, counters: ['/views'], subject: (data: AnyData) => data.user }
  const response = await sessionHandler(options, async (_, session) => {
    await handler(session)
    return new Response()
  })(new Request('https://shop.test/', { headers: id ? { cookie: `__Host-sid=${id}` } : {} }))
  return { response, id: /=([\w-]{22}\.[\w-]{22})/.exec(response.headers.get('set-cookie') ?? '')?.[1] ?? id! }
}

describe.each<[string, AnyData, AnyData]>([
  ["a visitor's first write", undefined, { paid: true }],
  ['a change', { views: 1 }, { views: 2 }],
  ['no change', { views: 1 }, { views: 1 }],
  ['a login', { views: 1 }, { views: 2, user: 'ada' }],
  ['a change of the user', { user: 'bob' }, { user: 'ada' }],
  ['the removal of the user', { user: 'bob', theme: 'dark' }, { user: undefined, theme: 'dark' }],
])('%s', (_, before, after) => {
  const stored = async (sessions: SessionApi) => before && (await sessions.create(before, { subject: before.user })).id

  it('is stored whole if its quorum is unmet, and the response says so', async () => {
    await using regions = await openRegions(['eu', 'us'])
    await regions.cutAll()
    const { eu } = regions
    const { response, id } = await request(eu, await stored(eu), (session) =>
      Object.assign(session, after).save({ write: 'all' }),
    )
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('The write is stored')])
    expect([(await eu.get(id))?.data, await eu.count()]).toEqual([after, 1])
  })

  it('applies once if the handler repeats the call until the partition has healed', async () => {
    await using regions = await openRegions(['eu', 'us'])
    await regions.cutAll()
    const { response } = await request(regions.eu, await stored(regions.eu), async (session) => {
      Object.assign(session, after)
      for (const write of ['all', 2] as const) await expect(session.save({ write })).rejects.toMatchObject(UNMET)
      regions.heal('eu', 'us')
      await session.save({ write: 'all', timeout: '30s' })
      expect((await regions.us.get(session.id))?.data).toEqual(after)
    })
    expect(response.status).toBe(200)
  })
})

it("a level applies only to its call, and can be lower than the region's", async () => {
  await using regions = await openRegions(['eu', 'us'], { consistency: { write: 'all' } })
  await regions.cutAll()
  let handle: string | undefined
  const { response } = await request(regions.eu, undefined, async (session) => {
    await Object.assign(session, { step: 1 }).save({ write: 'local' })
    handle = session.handle
    session.step = 2
  })
  expect([handle, response.status]).toEqual([expect.any(String), 503])
})

it('a logout holds if its quorum is unmet, and fails for as long as the partition lasts', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id } = await regions.eu.create({ user: 'ada' }, { subject: 'ada', write: 'all' })
  await regions.cutAll()
  const { response } = await request(regions.eu, id, async (session) => {
    await expect(session.destroy({ write: 'all' })).rejects.toMatchObject(UNMET)
    expect(await new Promise((done) => session.destroy({ write: 'all' }, done))).toMatchObject(UNMET)
  })
  expect([response.status, await regions.eu.get(id)]).toEqual([200, undefined])
  expect((await request(regions.eu, id, (session) => session.destroy({ write: 'all' }))).response.status).toBe(503)
})

it('a quorum read sees a write that has not arrived yet', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id } = await regions.eu.create({ paid: false }, { write: 'all' })
  const seen: boolean[] = []
  await request(regions.eu, id, async (session) => {
    await regions.us.update(id, { paid: true })
    for (const read of ['local', 'all'] as const) seen.push(await session.reload({ read }).then(() => session.paid))
  })
  expect(seen).toEqual([false, true])
})

it('a quorum read after a logout fails with a status that does not blame the server', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id } = await regions.eu.create({}, { write: 'all' })
  const reading = request(regions.eu, id, async (session) => {
    await regions.us.end(id)
    await session.reload({ read: 'all' })
  })
  await expect(reading).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND', status: 404 })
})

it('a save with a level fails if a logout has dropped its data, but not for a visitor without data', async () => {
  await using regions = await openRegions(['eu'])
  const { id } = await regions.eu.create({})
  const paying = request(regions.eu, id, async (session) => {
    await regions.eu.end(id)
    await Object.assign(session, { paid: true }).save({ write: 'all' })
  })
  await expect(paying).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND' })
  const { response } = await request(regions.eu, undefined, (session) => session.save({ write: 'all' }))
  expect([response.status, await regions.eu.count()]).toEqual([200, 0])
})

it.each<[string, unknown, RegExp]>([
  ['save', { wirte: 'all' }, /wirte.*write/],
  ['save', { write: 'most' }, /most.*majority/],
  ['save', { write: 2, user: 'ada' }, /user/],
  ['save', 'all', /give an object/],
  ['reload', { write: 'all' }, /write/],
  ['destroy', { read: 'all' }, /read/],
])('%s refuses %j, and a logout still holds', async (method, options, message) => {
  await using regions = await openRegions(['eu'])
  const { id } = await regions.eu.create({})
  await expect(request(regions.eu, id, (session) => session[method](options))).rejects.toThrow(message)
  expect(await regions.eu.count()).toBe(method === 'destroy' ? 0 : 1)
})

it.each(['save', 'reload', 'destroy', 'regenerate'])(
  '%s({ user }) fails its request even if nobody awaits it, and does not show the data',
  async (method) => {
    await using regions = await openRegions(['eu'])
    const { id } = await regions.eu.create({})
    const error = await request(regions.eu, id, (session) => void session[method]({ user: 'ada' }, () => {})).catch(
      String,
    )
    expect(error).toMatch(method === 'save' ? /INVALID_OPTION.*assign it to the session/ : /INVALID_OPTION.*takes only/)
    expect(error).not.toContain('ada')
    expect(await regions.eu.count()).toBe(method === 'save' || method === 'reload' ? 1 : 0)
  },
)

it('destroy ignores an id as its argument', async () => {
  await using regions = await openRegions(['eu'])
  const { id } = await regions.eu.create({})
  await request(regions.eu, id, (session) => session.destroy(id as never))
  expect(await regions.eu.count()).toBe(0)
})

it("React Router's storage takes a quorum", async () => {
  await using regions = await openRegions(['eu', 'us'])
  await regions.cutAll()
  const { getSession, commitSession, destroySession } = createSojournSessionStorage({ sessions: regions.eu })
  const session = await getSession()
  session.set('paid', true)
  await expect(commitSession(session, { write: 'all' })).rejects.toMatchObject(UNMET)
  await expect(destroySession(session, { write: 'all' })).rejects.toMatchObject(UNMET)
})

describe('in a partition, with a default write quorum', () => {
  /** Opens regions that are partitioned, with a session whose renewal is due. */
  const partitioned = async () => {
    const clock = steppedClock()
    const consistency = { write: 'all', timeout: '50ms' } as const
    const regions = await openRegions(['eu', 'us'], { consistency, ports: { clock } })
    const found = await regions.eu.create({ user: 'ada' }, { subject: 'ada', idleTimeout: '1h' })
    await regions.cutAll()
    clock.advance(600_000)
    return Object.assign(regions, { found })
  }

  it.each<[string, Handler, number]>([
    ['only reads', () => {}, 200],
    ['chooses the timeout that its session has', (session) => session.remember('1h'), 200],
    ['chooses another timeout', (session) => session.remember('2h'), 503],
  ])('a request that %s renews the session, and only a new timeout needs the quorum', async (_, handler, status) => {
    await using regions = await partitioned()
    const { eu, found } = regions
    expect((await request(eu, found.id, handler)).response.status).toBe(status)
    expect((await eu.get(found.id))!.expiresAt).toBeGreaterThan(found.expiresAt)
  })

  it('SojournStore renews a session without a quorum', async () => {
    await using regions = await partitioned()
    const { eu, found } = regions
    const store = new SojournStore({ sessions: eu })
    await store.touch(found.id, (await store.get(found.id))!)
    expect((await eu.get(found.id))!.lastUsedAt).toBeGreaterThan(found.lastUsedAt)
  })

  it('the removal of the user keeps the remaining data', async () => {
    await using regions = await partitioned()
    const { eu, found } = regions
    const { response, id } = await request(eu, found.id, (session) =>
      Object.assign(session, { user: undefined, theme: 'dark' }),
    )
    expect([response.status, (await eu.get(id))?.data, await eu.count()]).toEqual([503, { theme: 'dark' }, 1])
  })

  it('a logout follows its session through a concurrent step-up', async () => {
    await using regions = await partitioned()
    const { eu, found } = regions
    const { response } = await request(eu, found.id, async (session) => {
      await eu.elevate(found.id, { subject: 'ada', write: 'local' })
      await session.destroy()
    })
    expect([response.status, await eu.count()]).toEqual([503, 0])
  })
})

it('a login works in a region that the app has frozen', async () => {
  await using regions = await openRegions(['eu'])
  const { eu } = regions
  const frozen = Object.freeze(eu) as typeof eu
  const visitor = await eu.create({ views: 1 })
  const { id } = await request(frozen, visitor.id, (session) => Object.assign(session, { user: 'ada' }))
  expect(await eu.get(id)).toMatchObject({ subject: 'ada', data: { views: 1, user: 'ada' } })
})
