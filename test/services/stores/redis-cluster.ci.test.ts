/** `sojourn import` from a Redis Cluster, and from a Redis that refuses a command. */
import { Cluster, Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { hasService, startService } from '#support/services/services.js'
import { scratchDirectory } from '#support/services/sinks.js'

it.runIf(await hasService('redis-cluster'))(
  '`sojourn import` reads all primaries of a Redis Cluster, and fails if it cannot list them',
  async () => {
    await using service = await startService('redis-cluster')
    const url = service.url.split(',')[0]!
    const cluster = new Cluster([url]).on('error', () => {})
    onTestFinished(() => cluster.disconnect())
    const session = JSON.stringify({ cookie: { originalMaxAge: 3_600_000 } })
    for (let at = 0; at < 60; at++) await cluster.set(`sess:session-${at}`, session, 'EX', 3_600)
    const flags = ['--location', await scratchDirectory(), '--region', 'eu', '--json']
    expect(JSON.parse((await sojourn(['import', 'redis', url, ...flags])).stdout)).toMatchObject({ imported: 60 })
    for (const node of cluster.nodes('all')) await node.call('acl', 'setuser', 'default', '-cluster')
    const refused = await sojourn(['import', 'redis', url, ...flags])
    expect(refused.code).not.toBe(0)
    expect(refused.stderr).toContain('NOPERM')
  },
)

it.runIf(await hasService('redis'))('`sojourn import` fails if Redis refuses to select its database', async () => {
  await using service = await startService('redis')
  const redis = new Redis(service.url).on('error', () => {})
  onTestFinished(() => redis.disconnect())
  await redis.set('sess:of-another-app', JSON.stringify({ cookie: { originalMaxAge: 3_600_000 } }), 'EX', 3_600)
  await redis.call('acl', 'setuser', 'default', '-select')
  const flags = ['--location', await scratchDirectory(), '--region', 'eu']
  const refused = await sojourn(['import', 'redis', new URL('/1', service.url).href, ...flags])
  expect(refused.code).not.toBe(0)
  expect(refused.stderr).toContain('NOPERM')
})
