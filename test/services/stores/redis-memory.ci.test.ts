/** A move into the Redis of the previous store, which may be too small for both. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
import { expect, it, onTestFinished, vi } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { hasService, startService } from '#support/services/services.js'

const SECRET = 'the secret of this test'
const COUNT = 1_000
const ENTRY = JSON.stringify({ cookie: { originalMaxAge: null, path: '/' }, text: 'x'.repeat(2_000) })
const hasRedis = await hasService('redis')

const sharedRedis = async () => {
  const service = await startService('redis', '--maxmemory-policy', 'volatile-lru')
  const client = await createClient({ url: service.url }).connect()
  return {
    url: service.url,
    client,
    open: () => openRegion({ region: 'eu', location: service.url, secret: SECRET, shards: 1 }),
    figure: async (name: string) => Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(await client.info())![1]),
    async [Symbol.asyncDispose]() {
      client.destroy()
      await service[Symbol.asyncDispose]()
    },
  }
}

it.runIf(hasRedis)('an import evicts nothing, and works with the memory that its dry run states', async () => {
  await using redis = await sharedRedis()
  const { url, client, figure } = redis
  await using region = await redis.open()
  await Promise.all(Array.from({ length: COUNT }, (_, index) => client.setEx(`sess:${index}`, 3_600, ENTRY)))
  const run = (...flags: string[]) =>
    sojourn(['import', 'redis', url, '--location', url, '--json', ...flags], { SOJOURN_SECRET: SECRET })
  const usedBytes = await figure('used_memory')
  await client.configSet('maxmemory', `${Math.ceil(usedBytes / 0.85)}`)

  const dryRun = await run('--finish', '--dry-run')
  for (const { code, stdout, stderr } of [dryRun, await run('--finish'), await run()])
    expect([code === 0, stdout + stderr]).toEqual([false, expect.stringContaining('Raise maxmemory')])
  expect(await region.count()).toBe(0)

  await client.configSet('maxmemory', `${Math.ceil((usedBytes + JSON.parse(dryRun.stdout).neededBytes) / 0.75)}`)
  expect(await run('--finish')).toMatchObject({ code: 0 })
  // Sessions that are there already need no memory.
  expect(await run()).toMatchObject({ code: 0 })
  expect([await region.count(), await figure('evicted_keys')]).toEqual([COUNT, 0])
})

it.runIf(hasRedis)('syncWith warns only if Redis can evict', async () => {
  await using redis = await sharedRedis()
  using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const warns = async (maxmemory: string, policy: string) => {
    await redis.client.configSet({ maxmemory, 'maxmemory-policy': policy })
    await using sessions = await redis.open()
    await new SojournStore({ sessions, syncWith: new RedisStore({ client: redis.client }) }).get('a')
    return JSON.stringify(warned.mock.calls).includes('SOJOURN_REDIS_EVICTS')
  }
  expect(await warns('0', 'volatile-lru')).toBe(false)
  expect(await warns('100mb', 'noeviction')).toBe(false)
  expect(await warns('100mb', 'volatile-lru')).toBe(true)
})

/** Imitates a service whose scripts may not call INFO, and whose INFO may also omit the limit. Returns its address. */
const managedRedis = async (url: string, hidesLimit: boolean): Promise<string> => {
  const proxy = createServer((client) => {
    const server = connect(Number(new URL(url).port), '127.0.0.1')
    for (const socket of [client, server])
      socket
        .setEncoding('latin1')
        .setDefaultEncoding('latin1')
        .on('error', () => {})
    client.on('data', (text: string) => server.write(text.replaceAll("call('INFO'", "call('NONE'")))
    server.on('data', (text: string) => client.write(hidesLimit ? text.replace('\nmaxmemory:', '\nsomething:') : text))
    client.on('close', () => server.destroy())
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void proxy.close())
  await once(proxy, 'listening')
  return `redis://127.0.0.1:${(proxy.address() as AddressInfo).port}`
}

it.runIf(hasRedis).each([
  ['finds the limit', false, 'Raise maxmemory'],
  ['says that the limit is hidden', true, 'hides its maxmemory'],
])('if scripts may not call INFO, an import %s, and syncWith warns', async (_, hidesLimit, text) => {
  await using redis = await sharedRedis()
  const location = await managedRedis(redis.url, hidesLimit)
  await redis.client.set('sess:a', ENTRY)
  await redis.client.setRange('ballast', 20_000_000, 'x')
  await redis.client.configSet('maxmemory', `${Math.ceil((await redis.figure('used_memory')) / 0.85)}`)
  const { code, stdout, stderr } = await sojourn(
    ['import', 'redis', location, '--location', location, '--region', 'eu'],
    { SOJOURN_SECRET: SECRET },
  )
  expect([code === 0, stdout + stderr]).toEqual([hidesLimit, expect.stringContaining(text)])

  // A process prints each warning only once.
  vi.resetModules()
  const fresh = await import('sojourn')
  using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  await using sessions = await fresh.openRegion({ region: 'eu', location, secret: SECRET })
  await new fresh.SojournStore({ sessions, syncWith: new RedisStore({ client: redis.client }) }).get('a')
  expect(JSON.stringify(warned.mock.calls)).toContain('SOJOURN_REDIS_EVICTS')
})
