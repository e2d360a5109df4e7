/** An app may reuse the arguments of a call as soon as it has made the call, even if that waits for other regions. */
import { withContext } from '@sojourn/core/internal'
import { describe, expect, it, vi } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

const openAt = (level: 'local' | 'all') =>
  openRegions(['eu', 'us'], { consistency: { read: level, write: level } }, { latencyMs: () => 10 })

describe.each(['update', 'replace'] as const)('%s', (call) => {
  it.each([
    ['[QUO-10] stores its data as it was before the prior read', 'all'],
    ['stores its data as it was before it asked about the id', 'local'],
  ] as const)('%s', async (_, level) => {
    await using regions = await openAt(level)
    const { id } = await regions.eu.create({})
    const newData = () => ({ n: 0, cart: Object.freeze([{ n: 0 }]), at: new Date(0), bytes: new Uint8Array(1) })
    const data = newData()
    const writing = regions.us[call](id, data)
    data.n = data.cart[0]!.n = data.bytes[0] = data.at.setTime(1)
    expect((await writing).data).toEqual(newData())
  })

  it('[QUO-10] refuses invalid data as it does without a prior read', async () => {
    await using regions = await openAt('all')
    const { eu } = regions
    const { id } = await eu.create({})
    const cycle: unknown[] = []
    cycle.push(cycle, cycle)
    const readHugeArray = vi.fn()
    const invalidValues = [
      cycle,
      new Map(),
      new Array(2),
      Object.assign([1], { extra: 1 }),
      [Object.defineProperty({}, Symbol('hidden'), {})],
      JSON.parse('{"__proto__":{}}'),
      Object.defineProperty(new Array(1e6), 0, { enumerable: true, get: readHugeArray }),
    ]
    for (const value of invalidValues) {
      const data = { value }
      const { code, message } = await eu[call](id, data, { write: 'local' }).catch((error) => error)
      const writing = eu[call](id, data)
      data.value = 'valid'
      await expect(writing).rejects.toMatchObject({ code, message })
    }
    expect(readHugeArray).not.toHaveBeenCalled()
  })
})

describe('[QUO-10] after a prior read', () => {
  it('replace compares with the base that it was given', async () => {
    await using regions = await openAt('all')
    const { id } = await regions.eu.create({ n: 0 })
    const base = { n: 0 }
    const writing = regions.eu.replace(id, { n: 1 }, { base })
    base.n = 1
    expect((await writing).data).toEqual({ n: 1 })
  })

  it.each([0, new Date(0)])('replace still recognizes the objects that were read (with %o)', async (at) => {
    await using regions = await openAt('all')
    const { eu } = regions
    const { id, data: base } = await eu.create({ user: { name: 'ada', at }, cart: [{ at }] })
    await eu.update(id, (draft) => {
      draft.user = { name: 'bob' }
    })
    await eu.replace(id, { ...base, user: { ...base.user, role: 'admin' } }, { base })
    for (const n of [1, 2]) await eu.replace(id, { ...base, cart: [...base.cart, { n }] }, { base })
    const { user, cart } = (await eu.get(id))!.data
    expect(user).toEqual({ name: 'bob' })
    expect(cart).toHaveLength(3)
  })

  it('replace removes the item that the app has removed from an edited array with dates', async () => {
    await using regions = await openAt('all')
    const { eu } = regions
    const item = (n: number) => ({ n, at: new Date(0) })
    const { id } = await eu.create({ cart: [item(1), item(2)] })
    const { data: base } = await eu.update(id, (draft) => void draft.cart.unshift(item(0)))
    await eu.update(id, (draft) => void draft.cart.push(item(3)))
    const { data } = await eu.replace(id, { cart: base.cart.slice(1) }, { base })
    expect(data.cart).toEqual([1, 2, 3].map(item))
  })

  it('update keeps an object atomic if its options said so', async () => {
    await using regions = await openAt('all')
    const { eu, us } = regions
    const { id } = await eu.create({ point: { x: 0, y: 0 } })
    const options = { atomic: ['/point'] }
    const writes = [eu.update(id, { point: { x: 1 } }, options), us.update(id, { point: { y: 1 } }, options)]
    options.atomic.pop()
    await Promise.all(writes)
    const { x, y } = (await eu.get(id))!.data.point
    expect([x, y].sort()).toEqual([0, 1])
  })

  it('an expired key gets the data with which it was reopened', async () => {
    await using regions = await openAt('all')
    const { eu } = regions
    const reopening = withContext({ id: 'chosen', subject: 'ada' }, { reopens: true })
    await eu.create({ n: 0 }, { ...reopening, idleTimeout: '1s' })
    await new Promise<void>((resolve) => eu.runtime.clock.after(1_100, resolve))
    const data = { n: 1 }
    const writing = eu.create(data, reopening)
    data.n = 2
    expect((await writing).data).toEqual({ n: 1 })
  })

  it.each(['create', 'elevate'] as const)('%s logs in the user that it was given', async (call) => {
    await using regions = await openAt('all')
    const { eu } = regions
    const { id } = await eu.create({})
    const login = { subject: 'ada', auth: { amr: ['pwd'] }, ...(call === 'create' && { id: 'chosen'.repeat(6) }) }
    const loggingIn = call === 'create' ? eu.create({}, login) : eu.elevate(id, login)
    login.subject = 'bob'
    login.auth.amr.push('otp')
    const { subject, auth } = await loggingIn
    expect([subject, auth?.amr]).toEqual(['ada', ['pwd']])
  })

  it('the calls that have waited behind it keep their levels', async () => {
    await using regions = await openAt('all')
    const { eu } = regions
    const { id } = await eu.create({}, { subject: 'ada' })
    regions.stall('eu', 'us')
    eu.touch(id).catch(() => {})
    const reading = { read: 1 }
    const writing = { write: 1 }
    const calls = [eu.get(id, reading), eu.increment(id, '/n', 1, writing), eu.endSubject('ada', writing)]
    reading.read = writing.write = 2
    expect(await Promise.allSettled(calls)).toMatchObject(Array(3).fill({ status: 'fulfilled' }))
  })
})

it('[QUO-10] a write that waits keeps the options that its options object inherits', async () => {
  await using regions = await openRegions(['eu', 'us'], {
    consistency: { read: 'all' },
    subjectKey: 'a key for subjects, of the tests',
  })
  const defaults = { subject: 'ada', write: 'all' }
  Object.defineProperty(defaults, 'unrelated', { get: () => expect.unreachable() })
  const creating = regions.eu.create({}, Object.assign(Object.create(defaults), { id: 'chosen' }))
  defaults.subject = 'bob'
  await creating
  expect((await regions.us.get('chosen', { read: 'local' }))?.subject).toBe('ada')
})
