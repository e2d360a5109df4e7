/** Clients that send their calls over `fetch`, as edge functions do. */
import { connect, type FetchOptions } from '@sojourn/client/edge'
import { type Clock, type SojournError, systemClock } from '@sojourn/core'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openProxy } from '#support/regions/proxy.js'
import { openRegions } from '#support/regions/region.js'
import { Gate, Opened, type Served } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

type Fetch = typeof fetch

const httpOf = ({ listener }: Served): string => `http://127.0.0.1:${listener.address.port}`

/** A client whose requests pass through a function, such as one that loses answers. */
const connectThrough = async (
  send: (url: string, init: RequestInit, next: Fetch) => Promise<Response>,
  options: FetchOptions,
) =>
  opened.add(
    await connect({
      timeout: '30s',
      tls: false,
      ...options,
      ports: { fetch: (url, init) => send(url, init, fetch), ...options.ports },
    }),
  )

/** Fires the timers of deadlines when a test says so. */
class LateClock {
  #due: (() => void)[] = []

  readonly clock: Clock = {
    ...systemClock,
    after: (delayMs, callback) => {
      if (delayMs > 30_000) this.#due.push(callback)
      return systemClock.after(delayMs, callback)
    },
  }

  fire(): void {
    for (const callback of this.#due.splice(0)) callback()
  }
}

const lostConnection = () => new TypeError('fetch failed')

describe('a client over fetch', () => {
  it('a fetch client sends the calls of one tick in one request, in order', async () => {
    const served = await opened.serve()
    const bodies: string[] = []
    const client = await connectThrough(
      (url, init, next) => {
        bodies.push(init.body as string)
        return next(url, init)
      },
      { url: httpOf(served) },
    )
    expect(bodies).toEqual([])
    const { id } = await client.create({ n: 0 })
    const made = [client.update(id, { n: 5 }), client.increment(id, '/n'), client.get(id), client.count()]
    expect(await Promise.all(made)).toMatchObject([{ data: { n: 5 } }, { data: { n: 6 } }, { data: { n: 6 } }, 1])
    expect(bodies).toHaveLength(2)
  })

  it("a fetch client learns the server's lifetimes, clock and write positions from the responses", async () => {
    await using regions = await openRegions(['eu', 'us'])
    const [eu, us] = [await opened.serve({ on: regions.eu }), await opened.serve({ on: regions.us })]
    const [near, far] = [await connect({ url: httpOf(eu) }), await connect({ url: httpOf(us) })]
    expect([near.now(), near.lifetimes()]).toEqual([undefined, { idleTimeoutMs: 0, maxLifetimeMs: 0 }])
    const { id, written, livesForMs } = await near.create({ user: 'ada' })
    expect(near.lifetimes()).toEqual(regions.eu.lifetimes())
    expect(Math.abs(near.now()! - Date.now())).toBeLessThan(60_000)
    expect(livesForMs).toBeGreaterThan(0)
    expect(await far.get(id, { after: written })).toMatchObject({ data: { user: 'ada' } })
  })

  it('a fetch client streams session lists, and lets the caller stop reading early', async () => {
    const { replica, ...served } = await opened.serve({ region: { subjectKey: 'k'.repeat(32) } })
    for (let n = 0; n < 300; n++) await replica.create({ n, text: 'x'.repeat(2_000) }, { subject: 'ada' })
    const client = await connect({ url: httpOf(served as Served) })
    const seen: unknown[] = []
    for await (const { data } of client.sessions()) seen.push(data.n)
    expect(seen.sort()).toEqual(Array.from({ length: 300 }, (_, n) => n).sort())
    for await (const { lastUsedAt } of client.sessionsOf('ada')) {
      expect(lastUsedAt).toBeGreaterThan(0)
      break
    }
    await until(() => served.listener.status().inFlight === 0, 'the server to leave the list')
    served.proxy.cut()
    const away = await connect({ url: served.proxy.url.replace('ws:', 'http:') })
    expect(await codeOf(away.sessions()[Symbol.asyncIterator]().next())).toMatchObject({ code: 'UNAVAILABLE' })
  })

  it('a fetch client splits a large batch into several requests, and refuses a call that fits into none', async () => {
    const served = await opened.serve({ limits: { maxFrameBytes: 64 * 1024 } })
    const client = await connect({ url: httpOf(served), timeout: '30s' })
    await client.count()
    const text = 'x'.repeat(20_000)
    const made = await Promise.all(Array.from({ length: 9 }, (_, n) => client.create({ n, text })))
    expect(made.map(({ data }) => data.n)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8])
    expect(await codeOf(client.create({ text: text.repeat(4) }))).toMatchObject({ code: 'SESSION_TOO_LARGE' })
  })

  it("a fetch client keeps a batch under nginx's default limit of 1 MB, and sends a larger call alone", async () => {
    const sizes: number[] = []
    const client = await connectThrough(
      (url, init, next) => {
        sizes.push(Buffer.byteLength(init.body as string))
        return next(url, init)
      },
      { url: httpOf(await opened.serve()) },
    )
    await client.count()
    await Promise.all(Array.from({ length: 60 }, () => client.create({ text: 'é'.repeat(10_000) })))
    expect(sizes.splice(0).map((bytes) => bytes < 1_000_000)).toEqual([true, true, true])
    await Promise.allSettled([client.count(), client.create({ text: 'x'.repeat(1_000_000) }), client.count()])
    expect(sizes.map((bytes) => bytes < 1_000_000)).toEqual([true, false, true])
  })

  it('the later requests of a split batch count as in flight, and are not sent after close()', async () => {
    const { replica, ...served } = await opened.serve({ limits: { maxFrameBytes: 64 * 1024 } })
    let requests = 0
    const client = await connectThrough(
      (url, init, next) =>
        ++requests === 2
          ? new Promise((_, reject) => init.signal!.addEventListener('abort', () => reject(lostConnection())))
          : next(url, init),
      { url: httpOf(served as Served) },
    )
    await client.count()
    const made = [0, 1].map((n) => codeOf(client.create({ n, text: 'x'.repeat(40_000) })))
    await until(() => requests === 2, 'the first request')
    expect(client.status().inFlight).toBe(2)
    await client.close()
    expect(await Promise.all(made)).toMatchObject([{ mayHaveApplied: true }, { code: 'CLIENT_CLOSED' }])
    expect([requests, await replica.count()]).toEqual([2, 0])
  })
})

describe('a fetch request that gets no response', () => {
  it('a fetch client retries a request whose response is lost, and its writes are applied once', async () => {
    const { replica, ...served } = await opened.serve()
    let losing = 0
    const client = await connectThrough(
      async (url, init, next) => {
        const response = await next(url, init)
        if (losing-- <= 0) return response
        await response.text()
        throw lostConnection()
      },
      { url: httpOf(served as Served) },
    )
    const { id } = await client.create({ n: 0 })
    losing = 2
    expect(await client.increment(id, '/n')).toMatchObject({ data: { n: 1 } })
    losing = 1
    const [next] = await Promise.all([client.rotate(id, { grace: '1m' }), client.increment(id, '/n'), client.get(id)])
    expect(await replica.get(next.id)).toMatchObject({ data: { n: 2 } })
    expect(served.listener.status().totals.answeredFromMemory).toBe(4)
    expect(client.status().totals.repeated).toBe(5)
  })

  it('a retried request is applied if the server never received the first attempt', async () => {
    const served = await opened.serve()
    let losing = 0
    const client = await connectThrough(
      async (url, init, next) => {
        if (losing-- > 0) throw lostConnection()
        return next(url, init)
      },
      { url: httpOf(served) },
    )
    const { id } = await client.create({ n: 0 })
    losing = 1
    expect(await client.increment(id, '/n')).toMatchObject({ data: { n: 1 } })
  })

  it('a retried write fails instead of being applied twice if the server may have forgotten its answer', async () => {
    const served = await opened.serve({ limits: { maxAwayRequests: 1 } })
    const other = await connect({ url: httpOf(served), timeout: '30s' })
    let isLosing = false
    const client = await connectThrough(
      async (url, init, next) => {
        const response = await next(url, init)
        if (!isLosing) return response
        isLosing = false
        await response.text()
        for (let n = 0; n < 3; n++) await other.create({ n })
        throw lostConnection()
      },
      { url: httpOf(served) },
    )
    const { id } = await client.create({ n: 0 })
    isLosing = true
    expect(await codeOf(client.increment(id, '/n'))).toMatchObject({ code: 'CONNECTION_LOST', mayHaveApplied: true })
    expect(await served.replica.get(id)).toMatchObject({ data: { n: 1 } })
  })

  it('a fetch client retries a write at a server that has restarted since the last call', async () => {
    const served = await opened.serve()
    const client = await connect({ url: served.proxy.url.replace('ws:', 'http:'), timeout: '30s' })
    const { id } = await client.create({ n: 0 })
    await served.restart()
    expect(await client.increment(id, '/n')).toMatchObject({ data: { n: 1 } })
  })

  it('a fetch client retries reads, but not writes, if another server may have received the request', async () => {
    const [one, two] = [await opened.serve(), await opened.serve()]
    // A load balancer before two servers, which have the same address.
    let to = one
    let isLosing = false
    const client = await connectThrough(
      async (_, init, next) => {
        const response = await next(`${httpOf(to)}/calls`, init)
        if (!isLosing) return response
        isLosing = false
        to = two
        throw lostConnection()
      },
      { url: 'http://balancer' },
    )
    const { id } = await client.create({ n: 0 })
    await two.replica.create({ n: 0 }, { id: 'other' })
    isLosing = true
    const [write, read] = await Promise.all([codeOf(client.increment(id, '/n')), client.count()])
    expect(write).toMatchObject({ code: 'CONNECTION_LOST', mayHaveApplied: true })
    expect(read).toBe(1)
    expect(await one.replica.get(id)).toMatchObject({ data: { n: 1 } })
    // Once both have answered, requests name none of them.
    for (to of [one, two, one, two]) expect(await client.count()).toBe(1)
  })

  it('a fetch call that reaches no server fails with the error of each address, at once or at its deadline', async () => {
    const [served, other] = [await opened.serve(), opened.add(await openProxy(() => undefined))]
    const urls = [other, served.proxy].map(({ url }) => url.replace('ws:', 'http:'))
    const client = await connect({ urls, timeout: '30s' })
    const { id } = await served.replica.create({ n: 0 })
    expect(await client.get(id)).toMatchObject({ data: { n: 0 } })
    served.proxy.cut()
    const error = (await codeOf(client.get(id))) as SojournError
    expect(error).toMatchObject({ code: 'UNAVAILABLE' })
    for (const url of urls) expect(error.message).toContain(`${url} (`)
    const late = new LateClock()
    let requests = 0
    const count = (url: string, init: RequestInit) => {
      requests++
      return fetch(url, init)
    }
    const waiting = await connect({
      urls,
      timeout: '1m',
      whenUnavailable: 'wait',
      ports: { clock: late.clock, fetch: count },
    })
    const calls = [codeOf(waiting.count()), codeOf(waiting.increment(id, '/n'))]
    // Each address is asked three times, and then the first one again.
    await until(() => requests > 6, 'all addresses to fail')
    late.fire()
    expect(await Promise.all(calls)).toMatchObject([
      { code: 'UNAVAILABLE' },
      { code: 'CONNECTION_LOST', mayHaveApplied: true },
    ])
  })

  it('a fetch client reports a write as not applied if no connection was made', async () => {
    const refused = async () => {
      throw new TypeError('fetch failed', { cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) })
    }
    const error = (await codeOf((await connectThrough(refused, { url: 'http://away' })).create({}))) as SojournError
    expect(error).toMatchObject({ code: 'UNAVAILABLE' })
    expect(error.mayHaveApplied).toBeUndefined()
  })

  it('a write that has failed as not applied is not sent with the rest of its batch', async () => {
    const { replica, ...served } = await opened.serve()
    const { id } = await replica.create({})
    let isDown = true
    const client = await connectThrough(
      (url, init, next) => (isDown ? Promise.reject(new Error('ECONNREFUSED')) : next(url, init)),
      { url: httpOf(served as Served), timeout: 20, whenUnavailable: 'wait' },
    )
    const [short, long] = [client.update(id, { short: 1 }), client.update(id, { long: 1 }, { timeout: '1m' })]
    expect(await short.catch(({ code, mayHaveApplied }) => [code, mayHaveApplied])).toEqual(['UNAVAILABLE', undefined])
    isDown = false
    expect((await long).data).toEqual({ long: 1 })
  })

  it('[NET-2] an unanswered fetch call times out at its deadline, and reports that a write may have been applied', async () => {
    const [gate, late] = [new Gate(), new LateClock()]
    const served = await opened.serve({ around: gate.around })
    const client = await connect({ url: httpOf(served), timeout: '1m', ports: { clock: late.clock } })
    const { id } = await served.replica.create({ n: 0 })
    gate.shut()
    const calls = [codeOf(client.get(id)), codeOf(client.increment(id, '/n'))]
    await until(() => gate.held === 2, 'both to be under way')
    late.fire()
    const [read, write] = await Promise.all(calls)
    expect(read).toMatchObject({ code: 'TIMEOUT' })
    expect(read).not.toHaveProperty('mayHaveApplied')
    expect(write).toMatchObject({ code: 'TIMEOUT', mayHaveApplied: true })
    const open = codeOf(client.get(id))
    await client.close()
    expect(await open).toMatchObject({ code: 'CLIENT_CLOSED' })
    gate.open()
  })
})
