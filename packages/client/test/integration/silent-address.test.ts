/** A client over `fetch` leaves an address that hangs, and returns to it. */
import { connect } from '@sojourn/client'
import { afterEach, expect, it } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

/** The near server has no session and the far one has one, so that `count` tells which has answered. */
const open = async (addressCount = 2) => {
  const servers = [await opened.serve(), await opened.serve()] as const
  await servers[1].replica.create({})
  const urls = servers.slice(0, addressCount).map(({ url }) => url.replace('ws', 'http'))
  const near = { hangs: false, held: [] as (() => void)[] }
  const send = async (url: string, init: RequestInit) => {
    if (near.hangs && new URL(url).port === new URL(urls[0]!).port)
      await new Promise<void>((resolve, reject) => {
        near.held.push(resolve)
        init.signal!.addEventListener('abort', () => reject(new Error('aborted')))
      })
    return fetch(url, init)
  }
  const clock = manualClock()
  const client = opened.add(await connect({ urls, timeout: '4s', ports: { clock, fetch: send } }))
  near.hangs = true
  /** Holds the next request to the near server for this time. Returns the function that releases it. */
  const hangFor = async (ms: number) => {
    const release = await until(() => near.held.shift(), 'a request')
    clock.pass(ms)
    return release
  }
  return { client, clock, near, hangFor }
}

it('a read leaves a silent address, which only reads try again until it answers', async () => {
  const { client, clock, near, hangFor } = await open()
  for (let count = 1; count <= 3; count++) {
    expect((await Promise.all([client.count(), hangFor(2_000)]))[0]).toBe(count)
    expect(await client.count()).toBe(count)
    clock.pass(10_000)
    await client.create({})
  }
  near.hangs = false
  expect([await client.count(), await client.count()]).toEqual([0, 0])
})

it('a write waits for a slow address, because no other one could recognize it', async () => {
  const { client, near, hangFor } = await open()
  const creating = client.create({})
  ;(await hangFor(3_000))()
  near.hangs = false
  expect(await client.get((await creating).id)).toBeDefined()
  expect(await client.count()).toBe(1)
})

it.each([
  ['for half of its timeout', 2, 1_999],
  ['that is the only one', 1, 3_999],
])('a read waits for a slow address %s', async (_, addressCount, ms) => {
  const { client, hangFor } = await open(addressCount)
  const counting = client.count()
  ;(await hangFor(ms))()
  expect(await counting).toBe(0)
})
