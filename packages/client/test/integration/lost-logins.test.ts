/** A client that loses the answer of a login or rotation, and then reaches another server, keeps the session. */
import { connect as connectByFetch } from '@sojourn/client/edge'
import type { SessionApi } from '@sojourn/core'
import { sessionKey, withContext } from '@sojourn/core/internal'
import type { ReplicaOptions } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openProxy } from '#support/regions/proxy.js'
import { openRegions } from '#support/regions/region.js'
import { Opened, type Served } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

/** With `reuse: 'end'`, a repeated call whose old id counted as reused would end the session. */
const REGION = {
  subjectKey: 'a key for the subjects of these tests',
  reuse: 'end',
} as const satisfies Partial<ReplicaOptions>

const CALLS = {
  elevate: (api: SessionApi, id: string) => api.elevate(id, { subject: 'ada' }),
  rotate: (api: SessionApi, id: string) => api.rotate(id),
  'rotate with a grace': (api: SessionApi, id: string) => api.rotate(id, { grace: '1m' }),
}
const CALL_NAMES = Object.keys(CALLS) as (keyof typeof CALLS)[]

describe.each(['a socket', 'fetch'] as const)('a client that uses %s', (protocol) => {
  /** Connects through a load balancer that drops the answer of the first server, and then leads to the second. */
  const connectThroughBalancer = async (first: Served, second: Served) => {
    let server = first
    const proxy = opened.add(await openProxy(() => server.listener.address))
    const options = { timeout: '5m', whenUnavailable: 'wait' } as const
    const client =
      protocol === 'fetch'
        ? opened.add(await connectByFetch({ url: proxy.url.replace('ws:', 'http:'), ...options }))
        : await opened.connect({ url: proxy.url, ...options })
    await client.count()
    /** @param whenApplied runs after the first server has applied the call */
    const loseAnswer = async <T>(call: () => Promise<T>, whenApplied = async () => {}): Promise<T> => {
      const { head } = first.replica.status()
      const stopDropping = proxy.spoil('back', { kind: 'swallow' })
      const result = call()
      result.catch(() => {})
      await until(() => first.replica.status().head > head, 'the call to be applied')
      await whenApplied()
      server = second
      proxy.cut()
      stopDropping()
      proxy.heal()
      return result
    }
    return { client, loseAnswer }
  }

  const openServers = async () => {
    const first = await opened.serve({ region: REGION })
    const second = await opened.serve({ on: first.replica })
    const { id } = await first.replica.create({ cart: ['tea'] })
    return { replica: first.replica, id, ...(await connectThroughBalancer(first, second)) }
  }

  it.each(CALL_NAMES)('%s is applied once, and returns the new id', async (name) => {
    const { replica, id, client, loseAnswer } = await openServers()
    const { head } = replica.status()
    const session = await loseAnswer(() => CALLS[name](client, id))
    expect(session.id).not.toBe(id)
    expect(await replica.get(session.id)).toMatchObject({ handle: sessionKey(id), data: { cart: ['tea'] } })
    expect(session.subject).toBe(name === 'elevate' ? 'ada' : undefined)
    expect(replica.status().head).toBe(head + 1)
  })

  it('a repeated login does not undo a logout that came between', async () => {
    const { replica, id, client, loseAnswer } = await openServers()
    const logOut = async () => void (await replica.endSubject('ada'))
    const error = await codeOf(loseAnswer(() => CALLS.elevate(client, id), logOut))
    expect(error).toMatchObject({ code: 'SESSION_NOT_FOUND', mayHaveApplied: true })
    expect(await replica.isLive(sessionKey(id))).toBe(false)
  })

  it.each(CALL_NAMES)('%s is repeated in a region that has not heard of the first attempt', async (name) => {
    await using regions = await openRegions(['eu', 'us'], REGION)
    const { id } = await regions.eu.create({ cart: ['tea'] })
    await regions.settled()
    const { client, loseAnswer } = await connectThroughBalancer(
      await opened.serve({ on: regions.eu }),
      await opened.serve({ on: regions.us }),
    )
    regions.cut('eu', 'us')
    const session = await loseAnswer(() => CALLS[name](client, id))
    regions.heal('eu', 'us')
    await regions.settled()
    for (const region of [regions.eu, regions.us])
      expect(await region.get(session.id)).toMatchObject({ data: { cart: ['tea'] } })
    expect(regions.faults).toEqual([])
    await opened.close()
  })
})

it('a rotation to a secret that the session has had changes nothing', async () => {
  const { replica } = await opened.serve({ region: { subjectKey: REGION.subjectKey } })
  const { id: first } = await replica.create({})
  const { id: second } = await replica.rotate(first)
  const { head } = replica.status()
  expect((await replica.rotate(second, withContext({}, { nextId: second }))).id).toBe(second)
  const error = await codeOf(replica.rotate(second, withContext({}, { nextId: first })))
  expect(error).toMatchObject({ code: 'SESSION_NOT_FOUND' })
  expect(replica.status().head).toBe(head)
})
