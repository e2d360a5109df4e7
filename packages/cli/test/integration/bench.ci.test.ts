/** `sojourn bench` against real servers. */
import type { SessionApi } from '@sojourn/core/internal'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'
import { startSojourn } from '#support/processes/sojourn-process.js'
import { Opened, type ServeOptions } from '#support/regions/serve.js'
import { openServers, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const ENV = { SOJOURN_TOKEN: TOKENS.write }
const bench = (url: string, ...flags: string[]) =>
  commandHere(['bench', '--url', url, '--callers', '2', '--duration', '1s', ...flags], ENV)

/** Serves a region, and records the calls that the benchmark makes. */
const serveWatched = async (region: ServeOptions['region'] = {}) => {
  const served = await opened.serve({ region, around: (replica) => replica })
  const sessions: SessionApi = served.replica
  return { ...served, create: vi.spyOn(sessions, 'create'), get: vi.spyOn(sessions, 'get') }
}

it('bench counts its calls, and uses only short-lived sessions that it creates and ends', async () => {
  const { url, replica, create, get } = await serveWatched()
  const { id, lastUsedAt } = await replica.create({ user: 'ada' })
  create.mockClear()
  const { code, stdout, stderr } = await bench(url, '--size', '4500', '--json')
  expect([code, stderr]).toEqual([0, ''])
  const { reads, writes, ...plan } = JSON.parse(stdout)
  expect(plan).toEqual({ level: 'local', callers: 2, sizeBytes: 4_500, durationMs: 1_000 })
  expect(reads.calls).toBe(get.mock.calls.length)
  for (const { calls, perSecond, latencyMs, errors } of [reads, writes]) {
    const ascending = [Number.MIN_VALUE, latencyMs.p50, latencyMs.p95, latencyMs.p99, latencyMs.max]
    expect(ascending).toEqual(ascending.toSorted((a, b) => a - b))
    expect(perSecond).toBeLessThanOrEqual(calls)
    expect(errors).toEqual({})
  }
  expect(create).toHaveBeenCalledTimes(32)
  for (const call of create.mock.calls)
    expect(call).toMatchObject([{ payload: expect.stringMatching(/^.{4500}$/) }, { maxLifetime: 122_000 }])
  expect(await replica.count()).toBe(1)
  expect(await replica.get(id)).toMatchObject({ data: { user: 'ada' }, lastUsedAt })
})

it('bench calls at the given level, and reports the calls that miss their quorum', async () => {
  await using servers = await openServers(['eu', 'us'], { options: { flags: { 'consistency.timeout': '1m' } } })
  const linked = await bench(servers.get('eu').url('clients'), '--level', 'majority')
  expect(linked).toMatchObject({ code: 0, stdout: expect.stringMatching(/^writes +[1-9].* 0\nreads +[1-9].* 0$/m) })
  expect(await bench(servers.get('eu').url('clients'), '--level', '3')).toMatchObject({ code: 2, stdout: '' })

  await using cut = await openServers(['eu', 'us'])
  await cut.stop('us')
  const url = cut.get('eu').url('clients')
  const { code, stdout } = await bench(url, '--level', 'majority')
  expect(stdout).toMatch(/^writes +0 +0 +–/m)
  for (const name of ['writes', 'reads']) expect(stdout).toContain(`of the ${name} failed with QUORUM_UNMET: 1 of`)
  expect(code).toBe(5)
  expect(await (await opened.connect({ url, token: TOKENS.read })).count()).toBe(0)
})

it('after Ctrl-C, bench ends its sessions, and prints the figures so far', async () => {
  const { url, replica } = await opened.serve()
  const child = startSojourn(['bench', '--url', url, '--duration', '1h'], ENV)
  onTestFinished(() => child.kill('SIGKILL'))
  await until(async () => (await replica.count()) > 0, 'the first session')
  child.kill('SIGINT')
  expect(await child.ended).toMatchObject({ code: 130, stdout: expect.stringMatching(/^reads +0 /m) })
  expect(await replica.count()).toBe(0)
})

it('if bench cannot create a session, it ends the others, and gives the reason', async () => {
  const { url, replica, create } = await serveWatched()
  create.mockImplementationOnce(() => replica.create({ payload: 'x'.repeat(600_000) }))
  expect(await bench(url)).toMatchObject({ code: 5, stderr: expect.stringContaining('maxSessionBytes') })
  expect(await replica.count()).toBe(0)
})

it('if the server goes away, bench says how many sessions remain', async () => {
  const { url, get, close } = await serveWatched()
  get.mockImplementationOnce(async () => void close())
  expect(await bench(url)).toMatchObject({ code: 5, stderr: expect.stringMatching(/did not end \d+ .* within 2 min/) })
})

it.each([
  ['--duration 30', 'is 30 ms; give 1s to 1h'],
  ['--duration 61m', 'give 1s to 1h'],
  ['--callers 1001', 'from 1 to 1000'],
  ['--callers 1000 --size 16001', 'a smaller --size'],
  ['--callers 1000 --size 16000 --duration 1h', 'session.maxLifetime is 10 min'],
  ['--size 4kB', 'a whole number'],
  ['--level quorum', 'local, majority, all'],
])('bench refuses %s before it creates a session', async (flags, reason) => {
  const { url, create } = await serveWatched({ session: { maxLifetime: '10m' } })
  expect(await bench(url, ...flags.split(' '))).toMatchObject({ code: 2, stderr: expect.stringContaining(reason) })
  expect(create).not.toHaveBeenCalled()
})

it.each(['http://', 'HTTPS://', ''])('bench asks for a WebSocket address instead of "%s"', async (scheme) => {
  const { url } = await opened.serve()
  const stderr = expect.stringMatching(/--url is .* clients port .* ws:/)
  expect(await bench(url.replace('ws://', scheme))).toMatchObject({ code: 2, stderr })
})

it('if the server needs a token, bench says how to give one', async () => {
  await using servers = await openServers(['eu'])
  const stderr = expect.stringMatching(/TOKEN_REFUSED.*SOJOURN_TOKEN.*--token-file/)
  expect(await commandHere(['bench', '--url', servers.get('eu').url('clients')])).toMatchObject({ code: 5, stderr })
})

it('bench has no default server', async () => {
  expect(await commandHere(['bench'])).toMatchObject({ code: 2, stderr: expect.stringContaining('give --url') })
})
