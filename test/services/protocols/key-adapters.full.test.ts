/** Makes the same random calls of Sojourn's adapters and of the Redis storages of Better Auth and unstorage. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { openRegion } from '@sojourn/region'
import * as fc from 'fast-check'
import { Redis } from 'ioredis'
import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { install } from '#support/installs/frameworks.js'
import { steppedClock } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { hasService, startService } from '#support/services/services.js'

const installed = await install('redis-storages', {
  '@better-auth/redis-storage': '1.7.5',
  unstorage: '1.17.6',
  ioredis: '5',
})
const load = (name: string) => import(pathToFileURL(createRequire(join(installed!, 'package.json')).resolve(name)).href)

const SEED = fc.readConfigureGlobal().seed ?? Date.now()
const STEPS = runs(4_000)
const HOUR_S = 3_600
/** Time passes in whole hours, and every ttl ends between two, so the real time of the test does not matter. */
const TTLS = [0.5, 1.5, 3.5, 20.5].map((hours) => hours * HOUR_S)
const KEYS = ['a', 'a:b', 'ab', 'verification:otp', 'revoked-sessions-before-ada', 'é😀', 'long'.repeat(200)]
const VALUES = [
  ...['', '7', '-3', '007', 'null', 'text', '\0', '\ud800', '[1]', '{}', '{"a":', '{"b":1,"a":{"c":[1,2]}}'],
  ...['{"a":{"c":[2]},"b":null}', '{ "a": 1.0 }', '{"__proto__":1}', '{"a":"\\ud800"}', '{"a":12345678901234567890}'],
  ...['{"b":1,"7":2}', '{"":1,"$a":2}', `{"${'k'.repeat(2_000)}":1}`, `${'{"a":'.repeat(99)}1${'}'.repeat(99)}`],
]

// biome-ignore lint/suspicious/noExplicitAny: the types of the installed packages are unknown here
type Storage = any

const open = async () => {
  const service = await startService('redis')
  onTestFinished(() => service[Symbol.asyncDispose]())
  const redis = new Redis(service.url)
  onTestFinished(() => redis.disconnect())
  const clock = steppedClock()
  const sessions = await openRegion({
    region: 'eu',
    location: await temporary(),
    shards: 16,
    subjectKey: 'a key for the subjects of these tests',
    session: { maxLifetime: '1d' },
    ports: { clock },
  })
  onTestFinished(() => sessions.close())
  const random = seeded(SEED)
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const passHour = async () => {
    clock.advance(HOUR_S * 1_000)
    for (const key of await redis.keys('*')) await redis.pexpire(key, (await redis.pttl(key)) - HOUR_S * 1_000)
  }
  /** Compares the results of random calls. @param nextCalls returns the calls of a step, of which one is made */
  const compare = async (pair: Storage[], nextCalls: (step: number) => ((storage: Storage) => Promise<unknown>)[]) => {
    for (let step = 0; step < STEPS; step++) {
      if (random.below(10) === 0) await passHour()
      const call = pick(nextCalls(step))
      const [ours, theirs] = await Promise.all(pair.map(call))
      expect(ours, `seed ${SEED}, step ${step}: ${call}`).toEqual(theirs)
    }
  }
  // New keys come into use, because a key behaves differently once it has been deleted.
  const keyAt = (step: number) => pick(KEYS) + Math.floor(step / 200)
  const betterAuth = [
    secondaryStorage({ sessions }),
    (await load('@better-auth/redis-storage')).redisStorage({ client: redis }),
  ]
  return { url: service.url, sessions, clock, pick, compare, keyAt, betterAuth }
}

describe.skipIf(!installed || !(await hasService('redis')))('comparison with Redis, with 16 shards', () => {
  afterAll(closeOpened)

  it("Better Auth's values and counters", async () => {
    const { betterAuth, pick, compare, keyAt } = await open()
    await compare(betterAuth, (step) => {
      const [key, value, ttl] = [keyAt(step), pick(VALUES), pick(TTLS)]
      const deletion = pick(['delete', 'getAndDelete', 'get'])
      return [
        (storage) => storage.get(key),
        (storage) => storage.set(key, value, ttl),
        (storage) => storage[deletion](key),
        (storage) => storage.increment(key, ttl).catch(({ message }: Error) => /integer/.test(message)),
      ]
    })
  })

  it("Better Auth's logins, renewals and logouts", async () => {
    const { betterAuth, clock, pick, compare } = await open()
    const tokens: string[] = []
    await compare(betterAuth, (step) => {
      const [key, now, ttl] = ['active-sessions-ada', clock.now(), TTLS.at(-1)!]
      const fresh = String(step).padStart(32, 't')
      tokens.push(fresh)
      const known = pick(tokens.slice(-30))
      const listOf = async (storage: Storage): Promise<{ token: string }[]> =>
        JSON.parse((await storage.get(key)) ?? '[]').filter(({ expiresAt }: { expiresAt: number }) => expiresAt > now)
      const othersOf = async (storage: Storage, own: string) =>
        (await listOf(storage)).filter(({ token }) => token !== own)
      const save = async (storage: Storage, token: string) => {
        await storage.set(
          key,
          JSON.stringify([...(await othersOf(storage, token)), { token, expiresAt: now + ttl * 1_000 + step }]),
          ttl,
        )
        await storage.set(token, JSON.stringify({ session: { userId: 'ada', step } }), ttl)
      }
      const logOut = async (storage: Storage) => {
        const others = await othersOf(storage, known)
        await (others.length > 0 ? storage.set(key, JSON.stringify(others), ttl) : storage.delete(key))
        await storage.delete(known)
      }
      return [
        listOf,
        logOut,
        (storage) => storage.get(known),
        (storage) => save(storage, fresh),
        async (storage) => (await storage.get(known)) && save(storage, known),
      ]
    })
  })

  it('unstorage', async () => {
    const { url, sessions, pick, compare, keyAt } = await open()
    const [{ createStorage }, { default: redisDriver }] = [
      await load('unstorage'),
      await load('unstorage/drivers/redis'),
    ]
    const drivers = [sojournDriver({ sessions, listed: true, ttl: TTLS[1]! }), redisDriver({ url, ttl: TTLS[1] })]
    onTestFinished(() => drivers[1].dispose())
    await compare(
      drivers.map((driver) => createStorage({ driver })),
      (step) => {
        const [key, value, ttl, base] = [keyAt(step), pick(VALUES), pick([...TTLS, undefined]), pick(['', 'a', 'a:'])]
        return [
          (storage) => storage.getItem(key),
          (storage) => storage.getItemRaw(key),
          (storage) => storage.hasItem(key),
          (storage) => storage.setItem(key, value, { ttl }),
          (storage) => storage.setItems([{ key, value: { value } }], { ttl }),
          (storage) => (step % 20 === 0 ? storage.clear(base) : storage.removeItem(key)),
          async (storage) => (await storage.getKeys(base)).sort(),
        ]
      },
    )
  })
})
