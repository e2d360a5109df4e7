/** Unusual values from browsers, scanners and identity providers, passed to the session API unchanged. */
import { systemClock } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, open, refuses } from '#support/regions/replica.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'

describe('ids from forged cookies', () => {
  const ODD = ['', 'x'.repeat(600), 'x'.repeat(200_000), '漢'.repeat(513), '\0', '\ud800', 'a\udc00b', 'é\n']

  it.each(ODD.map((id) => [JSON.stringify(id).slice(0, 20), id]))(
    'a forged id finds no session and causes no error: %s',
    async (_shown, id) => {
      const eu = await open({ subjectKey })
      const { data } = await eu.create({ n: 1 }, { id: 'one' })
      expect(await eu.get(id)).toBeUndefined()
      expect(await eu.get(id, { read: 'all' })).toBeUndefined()
      expect(await eu.touch(id)).toBeUndefined()
      expect(await eu.end(id)).toBe(false)
      expect(await eu.isLive(id)).toBe(false)
      const changes: (() => Promise<unknown>)[] = [
        () => eu.update(id, { n: 2 }),
        () => eu.update(id, (draft) => ({ ...draft, n: 2 })),
        () => eu.replace(id, { n: 2 }),
        () => eu.increment(id, '/n'),
        () => eu.rotate(id),
        () => eu.elevate(id, { subject: 'ada' }),
        () => eu.endOthers(id),
      ]
      for (const change of changes) await refuses(change(), 'SESSION_NOT_FOUND', {}, String(change))
      expect((await eu.get('one'))?.data).toEqual(data)
      expect(await eu.count()).toBe(1)
    },
  )

  it('create refuses a forged id', async () => {
    const eu = await open()
    for (const id of ODD.slice(0, -1)) await refuses(eu.create({}, { id }), 'INVALID_OPTION', { option: 'id' })
    expect((await eu.create({}, { id: 'é\n' })).id).toBe('é\n')
  })

  it('isLive returns false for a forged handle, and refuses an id in place of a handle', async () => {
    const eu = await open()
    const { id } = await eu.create({})
    expect(await eu.isLive('A'.repeat(32))).toBe(false)
    await refuses(eu.isLive(id), 'INVALID_OPTION', { option: 'handle' })
  })
})

describe('the device and authentication labels of a login', () => {
  const login = async (eu: Replica, options: object) => {
    const guest = await eu.create({})
    const { id } = await eu.elevate(guest.id, { subject: 'ada', ...options })
    const created = await eu.create({}, { subject: 'ada', ...options })
    const [elevated, made] = [await eu.get(id), await eu.get(created.id)]
    expect([made!.device, made!.auth!.acr, made!.auth!.amr]).toEqual([
      elevated!.device,
      elevated!.auth!.acr,
      elevated!.auth!.amr,
    ])
    return elevated!
  }

  it("a login's device and authentication labels are truncated to their limits, at a character boundary", async () => {
    const eu = await open({ subjectKey })
    const agent = `Mozilla/5.0 (iPhone) ${'[FBAN/FBIOS;FBAV/490]'.repeat(20)}`
    expect((await login(eu, { device: agent })).device).toBe(agent.slice(0, 256))
    expect((await login(eu, { device: 'é'.repeat(300) })).device).toBe('é'.repeat(128))
    expect((await login(eu, { device: `x${'é'.repeat(300)}` })).device).toBe(`x${'é'.repeat(127)}`)
    expect((await login(eu, { device: `abc${'🚲'.repeat(300)}` })).device).toBe(`abc${'🚲'.repeat(63)}`)
    expect((await login(eu, { device: `${'x'.repeat(255)}🚲` })).device).toBe('x'.repeat(255))
    expect((await login(eu, { device: 'a\ud800b' })).device).toBe('a\ufffdb')
    const { auth } = await login(eu, { auth: { acr: 'a'.repeat(300), amr: ['m'.repeat(65), '', 'pwd'] } })
    expect(auth).toMatchObject({ acr: 'a'.repeat(256), amr: ['m'.repeat(64), 'pwd'] })
  })

  it.each([
    ['empty', ''],
    ['null, as `headers.get` has it', null],
  ])("a login's device and authentication labels are omitted if they are %s", async (_name, none) => {
    const eu = await open({ subjectKey })
    const session = await login(eu, { device: none, auth: { acr: none, amr: [''] } })
    expect([session.device, session.auth!.acr, session.auth!.amr]).toEqual([undefined, undefined, undefined])
  })
})

it('an auth.time in seconds, the unit of ID tokens, is refused', async () => {
  const eu = await open({ subjectKey })
  const seconds = Math.floor(systemClock.now() / 1_000)
  const { id } = await eu.create({})
  const message = expect.stringContaining(
    `auth.time is in milliseconds; ${seconds} looks like seconds: multiply by 1000`,
  )
  for (const call of [
    eu.create({}, { subject: 'ada', auth: { time: seconds } }),
    eu.elevate(id, { subject: 'ada', auth: { time: seconds } }),
  ])
    await refuses(call, 'INVALID_OPTION', { option: 'auth.time', message })
  expect((await eu.elevate(id, { subject: 'ada', auth: { time: seconds * 1_000 } })).auth!.time).toBe(seconds * 1_000)
})

it('replace writes nothing if the data equals its base, even if both have a cycle', async () => {
  const eu = await open()
  const { id } = await eu.create({ n: 1 })
  const cycle: Record<string, unknown> = {}
  cycle.self = cycle
  expect((await eu.replace(id, cycle, { base: cycle })).data).toEqual({ n: 1 })
})
