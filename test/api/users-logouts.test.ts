/** Logouts that name a user: they reach that user's sessions and no others, or they fail. */
import { sessionTokens } from '@sojourn/identity'
import { afterEach, describe, expect, it } from 'vitest'
import { AUDIENCE, ISSUER, newKey } from '#support/logins/tokens.js'
import { openRegions, SECRET, steppedClock } from '#support/regions/region.js'
import { closeOpened, listen, MINUTE, open, refuses, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe('endHandle with a subject', () => {
  it("ends only that user's session", async () => {
    const eu = await open({ secret: SECRET })
    const [own, others, visitors] = [
      await eu.create({}, { subject: 7 }),
      await eu.create({}, { subject: 'bob' }),
      await eu.create({}),
    ]
    for (const { handle } of [others, visitors]) {
      expect(await eu.endHandle(handle, { subject: 7 })).toEqual({ ended: 0, regions: { eu: 'held' } })
      await refuses(eu.endHandle(handle, { subject: undefined }), 'INVALID_OPTION')
      expect(await eu.isLive(handle)).toBe(true)
    }
    for (const ended of [1, 0]) expect(await eu.endHandle(own.handle, { subject: 7 })).toMatchObject({ ended })
  })

  it('leaves no tombstone for a session that has not arrived, and confirms nothing for its region', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    await regions.cut('eu', 'us')
    const { handle } = await us.create({}, { subject: 'bob' })
    expect(await eu.endHandle(handle, { subject: 'ada' })).toEqual({ ended: 0, regions: { eu: 'held', us: 'pending' } })
    await regions.heal('eu', 'us')
    await regions.settled()
    expect(await eu.endHandle(handle, { subject: 'ada' })).toEqual({ ended: 0, regions: { eu: 'held', us: 'held' } })
    expect(await eu.endHandle(handle, { subject: 'bob' })).toEqual({ ended: 1, regions: { eu: 'held', us: 'held' } })
  })
})

it('after a change of the key, endSubject fails until the hidden logins are gone', async () => {
  const location = await temporary()
  const before = await open({ location, subjectKey: 'the first key of subjects' })
  const { id } = await before.create({}, { subject: 'ada' })
  await before.close()
  const after = await open({ location, subjectKey: 'the second key of subjects' })
  await refuses(after.endSubject('ada'), 'INVALID_OPTION', { option: 'subjectKey' })
  await after.end(id)
  expect(await after.endSubject('ada')).toMatchObject({ ended: 0 })
})

it("`ended` and `expired` name the session's user in every region", async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { eu, us } = regions
  const heard = [eu, us].map((region) => listen(region, 'ended', 'expired'))
  const { id } = await eu.create({}, { subject: 'ada' })
  await eu.create({}, { subject: 'bob' })
  await regions.settled()
  await eu.end(id)
  await eu.endSubject('bob')
  await eu.create({}, { subject: 'eve', idleTimeout: '1ms' })
  await until(() => heard.every((events) => events.length === 3), 'the events')
  for (const events of heard)
    expect(events.map(([name, event]) => `${name} ${Object(event).subject}`).sort()).toEqual([
      'ended ada',
      'ended bob',
      'expired eve',
    ])
})

describe('an old refresh token', () => {
  const start = async (reuse?: 'refuse') => {
    const clock = steppedClock()
    const sessions = await open({ secret: SECRET, reuse, ports: { clock } })
    const key = newKey('2026-11')
    const tokens = sessionTokens({
      sessions,
      issuer: ISSUER,
      audience: AUDIENCE,
      keys: { active: key.kid, keys: [key] },
      clock,
    })
    return { clock, sessions, tokens, login: await sessions.create({}, { subject: 'ada' }) }
  }

  it.each([
    [undefined, false],
    ['refuse', true],
  ] as const)('comes back with `reuse` %s, and the session lives on: %s', async (reuse, isLive) => {
    const { clock, sessions, tokens, login } = await start(reuse)
    await tokens.refresh(login.id)
    clock.advance(MINUTE)
    // Neither a mere read with the old id, nor a forged secret, ends the session.
    expect(await sessions.get(login.id)).toBeUndefined()
    await refuses(tokens.refresh(`${login.id.split('.')[0]}.${'a'.repeat(22)}`), 'SESSION_NOT_FOUND')
    expect(await sessions.isLive(login.handle)).toBe(true)
    await refuses(tokens.refresh(login.id), 'SESSION_NOT_FOUND')
    expect(await sessions.isLive(login.handle)).toBe(isLive)
  })

  it('has given two parties a token each, and the session ends when both go on', async () => {
    const { clock, sessions, tokens, login } = await start()
    const [owner, thief] = [await tokens.refresh(login.id), await tokens.refresh(login.id)]
    clock.advance(MINUTE)
    await tokens.refresh(thief.session.id)
    await tokens.refresh(owner.session.id)
    await until(async () => !(await sessions.isLive(login.handle)), 'the end')
  })
})
