/** Calls while no server can be reached, and those that wait until one is back. */
import { type Client, type ConnectionChange, connect } from '@sojourn/client'
import type { SojournError } from '@sojourn/core/internal'
import { type Clock, systemClock } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/middleware/express'
import { loadConfig } from '@sojourn/server'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openProxy } from '#support/regions/proxy.js'
import { openRegions } from '#support/regions/region.js'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'
import { resolveOptions } from '../../src/options.js'

const opened = new Opened()
afterEach(() => opened.close())

const isAway = (client: Client) =>
  until(
    async () => ((await codeOf(client.count())) as SojournError | undefined)?.code === 'UNAVAILABLE',
    'it to be known',
  )

describe('a server that is down', () => {
  it('while no server is reachable, calls fail at once with UNAVAILABLE and the error of each address', async () => {
    const { url, proxy, replica } = await opened.serve()
    const other = opened.add(await openProxy(() => undefined))
    const refused: ConnectionChange[] = []
    const urls = [url, 'ws://user:secret@127.0.0.1:1/', other.url]
    const client = await opened.connect({ urls, timeout: '1m', linkChanged: (change) => refused.push(change) })
    const { id } = await client.create({ n: 0 })
    proxy.cut()
    await until(() => client.status().url === undefined, 'the connection to be lost')
    // Called before the client notices, and failed as soon as it does.
    const early = codeOf(client.get(id))
    await isAway(client)
    expect(await early).toMatchObject({ code: 'UNAVAILABLE' })
    const error = (await codeOf(client.increment(id, '/n'))) as SojournError
    expect(error).toMatchObject({ code: 'UNAVAILABLE' })
    expect(error.mayHaveApplied).toBeUndefined()
    expect(error.message).toContain(`${url} (`)
    expect(error.message).toContain('ws://127.0.0.1:1 (connect ECONNREFUSED 127.0.0.1:1)')
    expect(error.message).toContain(`${other.url} (`)
    expect(error.message).not.toContain('secret')
    proxy.heal()
    await until(() => client.status().url, 'the connection')
    expect((await client.increment(id, '/n')).data).toEqual({ n: 1 })
    expect(await replica.get(id)).toMatchObject({ data: { n: 1 } })
  })

  it.each(['ws:', 'http:'])('a refused dial fails no call if the next one succeeds: %s', async (protocol) => {
    const { url, proxy } = await opened.serve()
    let refusals = 0
    const onRefused = () => ++refusals === 2 && proxy.heal()
    const ports = {
      fetch: (address: string, init: RequestInit) =>
        fetch(address, init).catch((error: unknown) => {
          onRefused()
          throw error
        }),
    }
    await using client = await connect(
      protocol === 'ws:'
        ? { url, timeout: '1m', linkChanged: ({ state }) => state === 'refused' && onRefused() }
        : { url: url.replace('ws:', protocol), timeout: '1m', ports },
    )
    proxy.cut()
    expect(await client.count()).toBe(0)
    expect(refusals).toBeGreaterThanOrEqual(2)
  })

  it('over HTTP, a failure before an idle time begins no outage', async () => {
    const { url } = await opened.serve()
    let [skippedMs, refusals] = [0, 0]
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMs }
    const refusing = (address: string, init: RequestInit) =>
      refusals-- > 0 ? Promise.reject(new Error('ECONNREFUSED')) : fetch(address, init)
    const options = { url: url.replace('ws:', 'http:'), timeout: '1m', ports: { clock, fetch: refusing } } as const
    await using client = await connect(options)
    refusals = Infinity
    const skipping = setInterval(() => {
      skippedMs += 1_000
    })
    await isAway(client).finally(() => clearInterval(skipping))
    skippedMs += 120_000
    refusals = 1
    expect(await client.count()).toBe(0)
  })

  it('a pause between two dials begins no outage', async () => {
    const { url, proxy } = await opened.serve()
    let skippedMs = 0
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMs }
    let onRefused = () => {}
    const linkChanged = ({ state }: ConnectionChange) => state === 'refused' && onRefused()
    await using client = await connect({ url, timeout: '1m', linkChanged, ports: { clock } })
    await new Promise<void>((resolve) => {
      onRefused = resolve
      proxy.cut()
    })
    proxy.heal()
    skippedMs = 2_000
    expect(await client.count()).toBe(0)
  })

  it('when its server is down, a read in flight fails, but a write that may have been applied waits', async () => {
    const gate = new Gate()
    const { url, proxy, replica, listener } = await opened.serve({ around: gate.around })
    const { id } = await replica.create({ n: 0 })
    const client = await opened.connect({ url, timeout: '1m' })
    gate.shut()
    const read = codeOf(client.get(id))
    const write = client.increment(id, '/n')
    await until(() => gate.held === 2, 'both to be under way')
    proxy.cut()
    expect(await read).toMatchObject({ code: 'UNAVAILABLE' })
    proxy.heal()
    await until(() => listener.status().totals.answeredFromMemory === 1, 'the write to come again')
    gate.open()
    expect((await write).data).toEqual({ n: 1 })
  })

  it('connect fails with TOKEN_REFUSED only if no other server might accept the token', async () => {
    const strict = await opened.serve({ tokens: { check: () => undefined } })
    const refused = { token: 'x', connectTimeout: 3_000 }
    expect(await codeOf(connect({ url: strict.url, ...refused }))).toMatchObject({ code: 'TOKEN_REFUSED' })
    const error = (await codeOf(connect({ urls: [strict.url, 'ws://127.0.0.1:1'], ...refused }))) as SojournError
    expect(error).toMatchObject({ code: 'UNAVAILABLE' })
    for (const why of ['TOKEN_REFUSED', 'ECONNREFUSED', 'within 3000 ms']) expect(error.message).toContain(why)
  })

  it("SojournStore reports the client's error instead of its own TIMEOUT, because it waits longer by default", async () => {
    const { url, proxy, replica } = await opened.serve({ region: { consistency: { timeout: '30s' } } })
    const waits: number[] = []
    const clock: Clock = {
      ...systemClock,
      after(delayMs, callback) {
        waits.push(delayMs)
        return systemClock.after(delayMs, callback)
      },
    }
    const client = await opened.connect({ url, whenUnavailable: 'wait', timeout: 150 })
    const slow = await opened.connect({ url, timeout: '7s' })
    // Only the store's wait matters here, so the call may miss the client's short timeout.
    for (const sessions of [client, slow]) await new SojournStore({ sessions, clock }).get('a').catch(() => {})
    // A replica answers from memory at once, without waiting.
    await new SojournStore({ sessions: replica, clock }).get('a')
    await new SojournStore({ sessions: replica, clock }).destroy('a')
    expect(waits).toEqual([5_000, 8_000, 61_000])
    const store = new SojournStore({ sessions: client })
    proxy.cut()
    const error = (await codeOf(store.get('a'))) as SojournError
    expect(error).toMatchObject({ code: 'UNAVAILABLE' })
    expect(error.message).toContain(url)
  })

  it("the default connect timeout is longer than a starting server's wait for its peers", () => {
    const flags = new Map([['region', 'eu']])
    const { readyPeerWait } = loadConfig({ file: undefined, env: {}, flags }).settings
    expect(resolveOptions({ url: 'ws://localhost' }).connectTimeoutMs).toBeGreaterThan(readyPeerWait + 1_000)
  })
})

describe('a server that is back', () => {
  it('after a reconnect, waiting calls are sent before those made in the linkChanged listener', async () => {
    const { url, proxy, replica } = await opened.serve()
    const { id } = await replica.create({ n: 0 })
    const within: Promise<unknown>[] = []
    let hears = false
    const client: Client = await opened.connect({
      url,
      whenUnavailable: 'wait',
      linkChanged: () => {
        if (hears) within.push(client.increment(id, '/n'))
      },
    })
    hears = true
    proxy.cut()
    await until(() => client.status().url === undefined, 'the connection to be lost')
    const waiting = Array.from({ length: 20 }, () => client.increment(id, '/n'))
    proxy.heal()
    await Promise.all(waiting)
    await Promise.all(within)
    hears = false
    // At least once when it went down, and once when it came up.
    expect(within.length).toBeGreaterThanOrEqual(2)
    expect(await replica.get(id)).toMatchObject({ data: { n: 20 + within.length } })
  })

  it('an error thrown by the linkChanged listener becomes an uncaught exception, and the connection stays open', async () => {
    const { url } = await opened.serve()
    const thrown: unknown[] = []
    const before = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    process.on('uncaughtException', (error) => thrown.push(error))
    const client = await opened.connect({
      url,
      linkChanged: ({ state }) => {
        if (state === 'up') throw new Error('of the application')
      },
    })
    await client.create({})
    await until(() => thrown.length > 0, 'what the handler throws to surface')
    process.removeAllListeners('uncaughtException')
    for (const listener of before) process.on('uncaughtException', listener)
    expect(thrown).toMatchObject([{ message: 'of the application' }])
    expect(client.status().totals.connections).toBe(1)
  })

  it('an end pending at the previous server is retried, even if later calls were already answered', async () => {
    const gate = new Gate()
    const regions = opened.add(await openRegions(['eu', 'us']))
    const eu = await opened.serve({ on: regions.eu, around: gate.around })
    const us = await opened.serve({ on: regions.us })
    const client = await opened.connect({ urls: [eu.url, us.url], connection: { failback: '1m' } })
    const { id } = await client.create({})
    await regions.settled()
    gate.shut()
    const ended = client.end(id)
    await until(() => gate.held === 1, 'the end to be under way')
    // It asks its clients to leave, and still has a call to answer.
    const closing = eu.listener.close({ drainMs: 10_000 })
    await until(() => client.status().region === 'us', 'the client to go elsewhere')
    await client.create({})
    eu.proxy.cut()
    // The first try, which also reaches the other region, ended it.
    expect(await ended).toBe(false)
    gate.open()
    await closing
  })
})
