/** A request's save carries only the new values of its ordered fields, and the owner has the earlier ones. */
import {
  type AnyData,
  asOwnWrite,
  type Data,
  type LazySession,
  type RequestCalls,
  type Session,
  withContext,
} from '@sojourn/core/internal'
import { JSON_TEXTS } from '@sojourn/wire'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { Opened, type ServeOptions } from '#support/regions/serve.js'
import { saveAsRequest } from '#support/request-save.js'
import { Channel } from '../../src/channel.js'

const opened = new Opened()
afterEach(() => opened.close())

const DRAFT = 'x'.repeat(20_000)

const openSession = async (data: Data, options?: ServeOptions) => {
  const { url, listener, replica } = await opened.serve(options)
  const client = await opened.connect({ url })
  const session = await client.create<Data>(data)
  /** Returns what a save has cost on the wire. */
  const save = async (read: Session<Data>, next: Data, counters?: string[]) => {
    const before = listener.status().totals
    const saved = await saveAsRequest(client, read, next, { counters })
    const { requests, bytesIn, bytesOut } = listener.status().totals
    const [bytes, replyBytes] = [bytesIn - before.bytesIn, bytesOut - before.bytesOut]
    return { saved, requests: requests - before.requests, bytes, replyBytes }
  }
  return { replica, client, session, save }
}

describe("a request's save", () => {
  it('does not send the earlier value of a field that it replaces or deletes', async () => {
    const { session, save } = await openSession({ draft: { text: DRAFT }, notes: [DRAFT], theme: 'dark' })
    const { saved, requests, bytes } = await save(session, { draft: { text: 'short' }, theme: 'dark', lang: 'de' })
    expect(JSON.stringify(saved.data)).toBe('{"draft":{"text":"short"},"theme":"dark","lang":"de"}')
    expect(requests).toBe(1)
    expect(bytes).toBeLessThan(1_000)
  })

  it('gets a reply without the data that it already has', async () => {
    const { session, save } = await openSession({ draft: DRAFT, theme: 'dark' })
    const { saved, replyBytes } = await save(session, { ...session.data, theme: 'light' })
    expect(saved.data).toEqual({ draft: DRAFT, theme: 'light' })
    expect(replyBytes).toBeLessThan(1_000)
  })

  it('keeps an order of fields that the request has changed', async () => {
    const { session, save } = await openSession({ a: 1, b: 2, c: 3 })
    expect(Object.keys((await save(session, { b: 2, c: 4, a: 1 })).saved.data)).toEqual(['b', 'c', 'a'])
  })

  it('is sent again with all that it has read if another write has overlapped it', async () => {
    const { replica, session, save } = await openSession({ draft: DRAFT, theme: 'dark', views: 1 })
    await replica.increment(session.id, '/views')
    const { saved, requests } = await save(session, { draft: DRAFT, theme: 'light', views: 2 }, ['/views'])
    expect(saved.data).toEqual({ draft: DRAFT, theme: 'light', views: 3 })
    expect(requests).toBe(2)
  })

  it('keeps its place before later calls if it has to be sent again', async () => {
    const { replica, client, session, save } = await openSession({ theme: 'dark' })
    await replica.update(session.id, { other: 1 })
    const [, read] = await Promise.all([
      save(session, { theme: 'saved' }),
      client.get(session.id),
      client.update(session.id, { theme: 'updated' }),
    ])
    expect([read!.data.theme, (await replica.get(session.id))!.data.theme]).toEqual(['saved', 'updated'])
  })

  it('keeps its place before a later call that names its session by the handle', async () => {
    const { replica, client, session, save } = await openSession({ theme: 'dark' })
    await replica.update(session.id, { other: 1 })
    await Promise.all([
      save(session, { theme: 'saved', last: 'save' }),
      client.updateHandle(session.handle, { theme: 'by handle', last: 'handle' }),
      client.update(session.id, { last: 'id' }),
    ])
    expect((await replica.get(session.id))!.data).toMatchObject({ theme: 'by handle', last: 'id' })
  })

  it('replaces objects and arrays with their order of keys, and reports no conflict', async () => {
    const { replica, session, save } = await openSession({ cart: [{ sku: 'tea', qty: 1 }], user: { b: 1, a: 2 } })
    const next = {
      cart: [
        { qty: 2, sku: 'tea' },
        { z: 1, a: 2 },
      ],
      user: { a: 2, b: 1 },
    }
    await save(session, next)
    expect(JSON.stringify((await replica.get(session.id))!.data)).toBe(JSON.stringify(next))
    expect(replica.status().totals.conflicts).toBe(0)
  })

  it('sends edits from the second time on if only the server declares a field', async () => {
    const { session, save } = await openSession({ likes: { tea: 1 } }, { region: { session: { merge: ['/likes'] } } })
    const first = await save(session, { likes: { tea: 1, cake: 1 } })
    const second = await save(first.saved, { likes: { cake: 1 } })
    expect(second.saved.data).toEqual({ likes: { cake: 1 } })
    expect([first.requests, second.requests]).toEqual([2, 1])
  })
})

describe('the JSON text of an object or array in a save', () => {
  /** Sends a save with this edit of the field `cart`, as any client could. */
  const sendEdit = async (part: unknown, options?: ServeOptions) => {
    const { client, replica, session } = await openSession({ cart: { tea: [1] } }, options)
    const uses = { readAt: session.written, assigns: [], request: 1, isStale: false, prevails: false, mayLogOut: false }
    const changes = { edit: ['fields', false, 'cart', part] as never, base: {}, replaced: [] }
    const saving = (client as unknown as RequestCalls).save(session.id, changes, withContext({}, { uses }))
    const outcome = await Promise.resolve(saving).then(
      () => 'saved',
      (error) => error.code,
    )
    const stored = (await replica.get(session.id)) as LazySession<Data>
    return { outcome, cart: stored.data.cart, bytes: Buffer.from(stored.document!).toString() }
  }
  const nested = (depth: number) => '['.repeat(depth) + ']'.repeat(depth)

  it.each([
    ['broken JSON', '[1,'],
    ['a scalar', '1'],
    ['a number in place of a text', 1],
    ['the key __proto__', '[{"__proto__":{"isAdmin":true}}]'],
    ['that key, escaped', '{"\\u005f_proto__":1}'],
    ['a special value', '[{"$date":"soon"}]'],
    ['an escaped $', '[{"\\u0024bytes":1}]'],
    ['a lone surrogate', '["\\ud800"]'],
    ['a lone surrogate in a key', '{"\\ud800":1}'],
    ['an infinite number', '[1e999]'],
    ['minus zero', '[-0]'],
    ['100,000 levels', nested(100_000)],
  ])('is refused with %s, and nothing is stored', async (_, text) =>
    expect(await sendEdit(['json', text])).toMatchObject({ outcome: 'FRAME_INVALID', cart: { tea: [1] } }),
  )

  it('is refused inside a field, and for a field that merges', async () => {
    expect((await sendEdit(['fields', false, 'tea', ['json', '[2]']])).outcome).toBe('FRAME_INVALID')
    const declared = await sendEdit(['json', '{}'], { region: { session: { merge: ['/cart'] } } })
    expect(declared).toMatchObject({ outcome: 'SESSION_CHANGED', cart: { tea: [1] } })
  })

  it("is bound by the owner's limits of depth and size", async () => {
    const region = { limits: { maxDepth: 4, maxSessionBytes: 4_096 } }
    const outcomeOf = async (text: string) => (await sendEdit(['json', text], { region })).outcome
    expect([await outcomeOf(nested(3)), await outcomeOf(nested(4))]).toEqual(['saved', 'INVALID_DATA'])
    const [small, large] = [3_000, 5_000].map((length) => JSON.stringify(['x'.repeat(length)]))
    expect([await outcomeOf(small!), await outcomeOf(large!)]).toEqual(['saved', 'SESSION_TOO_LARGE'])
  })

  it('is stored without its white space and its repeated keys', async () => {
    const { cart, bytes } = await sendEdit(['json', ' { "tea": "hidden", "tea": 1.0, "cup": "\\u0061" } '])
    expect(cart).toEqual({ tea: 1, cup: 'a' })
    expect(bytes).toContain('{"tea":1,"cup":"a"}')
  })

  it.each([
    ['this release', true, ['json', '[{"b":1,"a":2}]']],
    ['the previous release', false, ['set', [{ b: 1, a: 2 }]]],
  ])('[UPGRADE-1] reaches a server of %s in a form that it takes', async (_, takesTexts, part) => {
    const send = vi.spyOn(Channel.prototype, 'send')
    const { replica, session, save } = await openSession({ cart: [] })
    const channel = send.mock.contexts[0] as Channel
    send.mockRestore()
    if (!takesTexts) vi.spyOn(channel, 'can').mockImplementation((name) => name !== JSON_TEXTS)
    const perform = vi.spyOn(replica as AnyData, 'perform')
    await save(session, { cart: [{ b: 1, a: 2 }] })
    expect(perform.mock.calls).toMatchObject([[{ args: [session.id, { edit: ['fields', false, 'cart', part] }, {}] }]])
    expect(JSON.stringify((await replica.get(session.id))!.data)).toBe('{"cart":[{"b":1,"a":2}]}')
  })
})

describe.each([
  ['its quorum', { write: 'all', timeout: '1m' }],
  ['the linked regions', asOwnWrite({ timeout: '1m' } as const, /* isFollowed */ false)],
] as const)('a save that waits for %s', (_, options) => {
  it.each(['its server', 'a server that passes it on'])(
    '[NET-16] lets later calls go on after its commit at %s',
    async (way) => {
      await using regions = await openRegions(['eu', 'us'])
      let { url } = await opened.serve({ on: regions.eu })
      if (way !== 'its server') {
        const toOwner = await opened.connect({ url })
        ;({ url } = await opened.serve({ around: () => toOwner }))
      }
      const client = await opened.connect({ url })
      const session = await client.create<Data>({ theme: 'dark' }, { write: 'all' })
      regions.stall('eu', 'us')
      let isAnswered = false
      const saved = saveAsRequest(client, session, { theme: 'light' }, options).finally(() => (isAnswered = true))
      expect([(await client.get(session.id))!.data, isAnswered]).toEqual([{ theme: 'light' }, false])
      regions.flow('eu', 'us')
      await saved
    },
  )
})
