/** Limits on quorum calls, so that one client that waits for a region cannot starve the others. */
import type { Client } from '@sojourn/client'
import type { Bearer, TokenBook } from '@sojourn/gateway'
import { afterEach, describe, expect, it } from 'vitest'
import { direct, joined, NOTHING } from '#support/hostile/client.js'
import { codeOf } from '#support/refusal.js'
import { openRegions, type Regions } from '#support/regions/region.js'
import { Opened, type Served } from '#support/regions/serve.js'
import { heldClock } from '#support/simulation/held-clock.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const tokens: TokenBook = { check: (name): Bearer => ({ name, scope: 'write' }) }
const THREE = ['eu', 'us', 'ap'] as const
/** The replica's limit on pending quorums. One token may use half of it, and one connection `OWN`. */
const MAX_QUORUMS = 40
const OWN = 8
const AWAY_MS = 10_000

/** Opens three regions, cuts off `ap`, and starts a server in `eu`. */
const withoutOne = async (): Promise<Served & { readonly regions: Regions<(typeof THREE)[number]> }> => {
  const regions = opened.add(await openRegions(THREE, { each: { eu: { limits: { maxPendingQuorums: MAX_QUORUMS } } } }))
  await regions.cutOff('ap')
  const served = await opened.serve({ on: regions.eu, tokens, limits: { maxQuorums: OWN, maxAwayMs: 1 } })
  return { ...served, listener: served.listener, regions }
}

const pending = ({ replica }: Served) => replica.status().pending

const flood = (client: Client, count: number) =>
  Array.from({ length: count }, (_, n) => client.create({ n }, { write: 'all', timeout: '60s' }).catch(() => {}))

describe('quorum timeouts', () => {
  it('a call with a timeout above limits.maxTimeoutMs is rejected, and writes nothing', async () => {
    const { regions, url } = await withoutOne()
    const client = await opened.connect({ url, token: 'one' })
    for (const sessions of [regions.eu, client]) {
      const calls = [
        sessions.create({}, { write: 'majority', timeout: '61s' }),
        sessions.create({}, { timeout: '24d' }),
        sessions.get('x', { read: 'majority', timeout: 60_001 }),
        sessions.end('x', { write: 'all', timeout: '1h' }),
      ]
      for (const call of calls) {
        const error = await codeOf(call)
        expect(error).toMatchObject({ code: 'INVALID_OPTION', option: 'timeout' })
        expect((error as Error).message).toContain('limits.maxTimeoutMs, 60000 ms')
      }
      await sessions.create({}, { write: 'majority', timeout: '60s' })
    }
    expect(await regions.eu.count()).toBe(2)
    const settings = { consistency: { timeout: '2m' } } as const
    expect(await codeOf(openRegions(['eu'], settings))).toMatchObject({ option: 'consistency.timeout' })
    await using longer = await openRegions(['eu'], { ...settings, limits: { maxTimeoutMs: 120_000 } })
    await longer.eu.create({}, { write: 'all', timeout: '2m' })
  })
})

describe('quorum calls while a region is down', () => {
  it('pending quorum writes are limited per connection and token, so other clients can still write', async () => {
    const served = await withoutOne()
    const hog = await opened.connect({ url: served.url, token: 'hog', timeout: '60s' })
    void flood(hog, 200)
    await until(() => pending(served).writes === OWN, 'its share to wait')
    expect(await codeOf(hog.create({}, { write: 'majority' }))).toMatchObject({ code: 'OVERLOADED', limit: OWN })
    // Calls without a quorum do not count.
    await hog.create({})
    const sibling = await opened.connect({ url: served.url, token: 'hog' })
    await sibling.create({}, { write: 'majority' })
    // All connections of a token together get no more than the token's share.
    for (let n = 0; n < 5; n++) void flood(await opened.connect({ url: served.url, token: 'hog', timeout: '60s' }), 200)
    await until(() => pending(served).writes === MAX_QUORUMS / 2, 'the share of its token to wait')
    expect(await codeOf(sibling.create({}, { write: 'majority' }))).toMatchObject({ code: 'OVERLOADED' })
    const other = await opened.connect({ url: served.url, token: 'other' })
    await Promise.all(Array.from({ length: OWN }, () => other.create({}, { write: 'majority' })))
    await served.replica.create({}, { write: 'majority' })
    expect(served.listener.status().kept.quorums).toBe(MAX_QUORUMS / 2)
  })

  it("a client's quorum writes stop waiting for an unreachable region when the client closes", async () => {
    const served = await withoutOne()
    const client = await opened.connect({ url: served.url, token: 'one' })
    void flood(client, OWN)
    await until(() => pending(served).writes === OWN, 'them to wait')
    await client.close()
    await until(() => pending(served).writes === 0, 'them to be given up')
    expect(served.listener.status()).toMatchObject({ remembered: 0, kept: { quorums: 0, requests: 0, replies: 0 } })
    // The writes are durable here, and will reach the other regions.
    expect(await served.replica.count()).toBe(OWN)
  })

  it('after a lost connection, quorum reads stop waiting at once, and writes when the client cannot resume', async () => {
    const regions = opened.add(await openRegions(THREE))
    const { clock, advance } = heldClock()
    const served = await opened.serve({ on: regions.eu, tokens, clock, limits: { maxAwayMs: AWAY_MS } })
    const gone = await joined(direct(served), { token: 'one' })
    await regions.cutOff('ap')
    regions.stall('eu', 'us')
    const options = { timeoutMs: 60_000 }
    gone.say(
      { type: 'create', number: 1, data: NOTHING, options: { ...options, write: 'all' } },
      { type: 'get', number: 2, id: 'x', watch: false, options: { ...options, read: 'majority' } },
      { type: 'end', number: 3, id: 'y', options },
    )
    await until(() => pending(served).writes === 1 && pending(served).reads === 2, 'all to wait')
    gone.socket.terminate()
    await until(() => pending(served).reads === 1, 'the read to be given up')
    await advance(AWAY_MS - 1)
    expect(pending(served)).toMatchObject({ writes: 1, reads: 1 })
    await advance(AWAY_MS)
    await until(() => pending(served).writes + pending(served).reads === 0, 'the writes to be given up')
    regions.flow('eu', 'us')
  })
})
