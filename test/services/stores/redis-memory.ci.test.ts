/** A move into the Redis of the previous store, which may be too small for both. */
import { SojournStore } from '@sojourn/express'
import { openRegion } from '@sojourn/region'
import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
import { expect, it, vi } from 'vitest'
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

it.runIf(hasRedis)(
  '[EXPR-41] an import evicts nothing, and works with the memory that its dry run states',
  async () => {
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
  },
)

it.runIf(hasRedis)('[EXPR-41] syncWith warns only if Redis can evict', async () => {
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
