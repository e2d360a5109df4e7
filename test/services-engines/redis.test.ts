/** The engine contract suites, run against real Redis and Valkey servers. */
import { redisEngine } from '@sojourn/engines/redis'
import type { RefusedLocation } from '@sojourn/store/contract'
import { describe, expect, it } from 'vitest'
import {
  behindProxy,
  describeContracts,
  forgetting,
  freshIn,
  hasSlowServer,
  oneShardOf,
  useServer,
} from '../support/services/engine-contract.js'
import { hasService } from '../support/services/services.js'

const PASSWORD = 'the-password'
/** The user `app` has exactly the permissions that the manual lists. */
const SETTINGS =
  `--appendonly yes --appendfsync always --requirepass ${PASSWORD} --user guest on >${PASSWORD} +info +@connection
  --user app on >${PASSWORD} ~test_* +@scripting +@hash +@sortedset +@connection +info +time`.split(/\s+/)

const as = (login: string, url: string) => url.replace('//', `//${login}@`)

const refusedAt = (url: string): RefusedLocation[] =>
  (
    [
      [url, /password is wrong or missing/],
      [as(`app:not-${PASSWORD}`, url), /password is wrong/],
      [as(`guest:${PASSWORD}`, url), /lacks a right.*@scripting/],
      [`${as(PASSWORD, url)}/99`, /DB index is out of range/],
      [`${as(PASSWORD, url)}?wait=1`, /did not answer/],
    ] as const
  ).map(([location, says]) => ({ location, says, code: 'STORE_FAILED', hides: [PASSWORD] }))

const isInstalled = { redis: await hasService('redis'), valkey: await hasSlowServer('valkey') }

for (const service of ['redis', 'valkey'] as const)
  describe.runIf(isInstalled[service])(`[STORE-1] ${service}`, () => {
    const server = useServer(service, ...SETTINGS)
    describeContracts(
      redisEngine,
      () => `${as(`app:${PASSWORD}`, server().url)}/2`,
      async (location) => ({
        ...(await behindProxy(location)),
        forget: forgetting(server()),
        refused: refusedAt(server().url),
      }),
    )

    it('[STORE-23] the Redis engine treats URL credentials without a colon as the user name if a function provides the password', async () => {
      const engine = oneShardOf(redisEngine({ password: () => PASSWORD }))
      await expect(engine.open(freshIn(as('guest', server().url)))).rejects.toThrow(/lacks a right/)
    })
  })

describe.runIf(await hasSlowServer('redis-cluster'))('[STORE-1] Redis Cluster', () => {
  const cluster = useServer('redis-cluster')
  const failOver = async () => {
    await cluster().run('crash')
    await cluster().run('start')
  }
  describeContracts(
    redisEngine,
    () => `${cluster().url}?wait=1`,
    async () => ({ failOver }),
  )
})
