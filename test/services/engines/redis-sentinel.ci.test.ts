/** A region and an import that find their Redis through Sentinel. */
import { Redis } from 'ioredis'
import { openRegion } from 'sojourn'
import { expect, it } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { openProxy } from '#support/regions/proxy.js'
import { hasService, startService } from '#support/services/services.js'
import { until } from '#support/until.js'

const open = (location: string) => openRegion({ region: 'eu', location, secret: 'the secret of this test' })

it.runIf(await hasService('redis-sentinel'))(
  'the primary is found past a dead sentinel and after a failover, and a wrong address is explained',
  async ({ onTestFinished }) => {
    await using service = await startService('redis-sentinel')
    const { url } = service
    await expect(open(url.replace('=shop', '=other'))).rejects.toThrow('knows no primary of this name')
    await expect(open(url.replace('=watch', '=wrong'))).rejects.toThrow('sentinelPassword')
    await expect(open(url.replace(':data@', ':wrong@'))).rejects.toThrow('the password is wrong')
    await expect(open(`redis://:watch@${new URL(url).host}`)).rejects.toThrow('?sentinel=')

    const dead = await openProxy(() => undefined)
    onTestFinished(() => dead.close())
    const location = url.replace('@', `@${new URL(dead.url).host},`)
    const sentinels = [{ host: '127.0.0.1', port: Number(new URL(url).port) }]
    const redis = new Redis({ sentinels, name: 'shop', password: 'data', sentinelPassword: 'watch' })
    await redis.set('sess:a', '{"user":"ada"}').finally(() => redis.disconnect())
    const target = ['--location', `${location}&wait=1`, '--region', 'eu']
    const imported = await sojourn(['import', 'redis', location, ...target], {
      SOJOURN_SECRET: 'the secret of this test',
    })
    expect(imported).toMatchObject({ code: 0, stdout: 'imported: 1\n' })

    await using region = await open(`${location}&wait=1`)
    await region.update('a', { before: true })
    await service.run('crash')
    const { data } = await until(() => region.update('a', { after: true }).catch(() => undefined), 'the new primary')
    expect(data).toEqual({ user: 'ada', before: true, after: true })
  },
)
