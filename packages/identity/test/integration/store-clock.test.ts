/** Cookies and tokens follow the store's clock, which can differ from the clock of the machine that issues them. */
import { connect } from '@sojourn/client'
import type { SessionApi } from '@sojourn/core/internal'
import { sessionCookie, sessionTokens } from '@sojourn/identity'
import { openReplica } from '@sojourn/replica'
import { expect, it, onTestFinished } from 'vitest'
import { expectMaxAge } from '#support/adapters/max-age.js'
import { AUDIENCE, ISSUER, newKey } from '#support/logins/tokens.js'
import { steppedClock } from '#support/regions/region.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const HOUR = 3_600_000
const key = newKey('a')

const expectOneClock = async (sessions: SessionApi) => {
  const session = await sessions.create({}, { subject: 'ada' })
  expectMaxAge(sessionCookie().serialize(session), 1_800)
  const keys = { active: 'a', keys: [key] }
  const tokens = sessionTokens({ sessions, issuer: ISSUER, audience: AUDIENCE, keys })
  expect(await tokens.verify(await tokens.issue(session.id))).toMatchObject({ sub: 'ada' })
}

it.each([-HOUR, HOUR])(
  'cookie and token lifetimes follow the clock of an embedded store that is off by %i ms',
  async (apart) => {
    const clock = steppedClock()
    clock.advance(Date.now() + apart - clock.now())
    const replica = await openReplica({
      region: 'eu',
      location: ':memory:',
      subjectKey: 'a key for subjects',
      ports: { clock },
    })
    await expectOneClock(replica)
    await replica.close()
  },
)

it.each([-HOUR, HOUR])(
  'cookie and token lifetimes follow the clock of a remote store that is off by %i ms',
  async (apart) => {
    const opened = new Opened()
    onTestFinished(() => opened.close())
    const clock = steppedClock()
    clock.advance(Date.now() + apart - clock.now())
    const { url } = await opened.serve({ region: { subjectKey: 'a key for subjects', ports: { clock } } })
    const client = opened.add(await connect({ url, token: 'any' }))
    await until(() => client.now() !== undefined, 'the server to say its time')
    await expectOneClock(client)
  },
)
