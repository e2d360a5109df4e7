/** The decisions about keepers. test/processes/regions/keeper.full.test.ts has real ones. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { keeperBudget, systemClock } from '@sojourn/core/internal'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { Metric } from '../../src/admin/metrics/instruments.js'
import { takesKeepers } from '../../src/keeper/keeping.js'
import { keeperFlags, laterEnvironment, optionObstacle, startEnvironment } from '../../src/keeper/launch.js'
import type { KeeperSamples } from '../../src/keeper/messages.js'
import { KeeperMetrics } from '../../src/keeper/metrics.js'
import { type PostingApp, planKeeper } from '../../src/keeper/plan.js'
import { Posts } from '../../src/keeper/posts.js'

const MB = 1024 * 1024

const app = (id: string, more: Partial<PostingApp> = {}): PostingApp => ({
  ...{ id, process: id, canStart: true, runsShards: false, keeper: undefined },
  ...more,
})

/** Each app's plan: the wait before it starts a keeper, or another action. */
const plansOf = (apps: PostingApp[], shards = 1) =>
  apps
    .map(({ id }) => planKeeper(id, apps, shards))
    .map((plan) => (plan.action === 'start' ? plan.afterMs : plan.action))

describe('[KEEPER-1] the apps that start keepers', () => {
  const [owner, parent] = [{ runsShards: true }, { keeper: { runsShards: true } }]

  it('one process starts none, even if it has opened the region twice', () => {
    expect(plansOf([app('a', owner)])).toEqual(['stop'])
    expect(plansOf([app('a', owner), app('b', { process: 'a' })], 4)).toEqual(['stop', 'stop'])
  })

  it('the owner starts one at once, and the others take turns in case it is blocked', () => {
    expect(plansOf([app('a'), app('b', owner), app('c')])).toEqual([3_000, 0, 4_500])
  })

  it('another app starts one if the owner cannot', () => {
    expect(plansOf([app('a', { ...owner, canStart: false }), app('b')])).toEqual(['stop', 1_500])
  })

  it('there is one for each shard, but no more than processes', () => {
    expect(plansOf([app('a', parent), app('b')])).toEqual(['none', 'stop'])
    expect(plansOf([app('a', parent), app('b')], 4)).toEqual(['none', 1_500])
    expect(plansOf([app('a', parent), app('b', parent), app('c')], 2)).toEqual(['none', 'none', 'stop'])
  })

  it('a keeper ends if it is one too many, or if its app is left alone', () => {
    expect(plansOf([app('a', { keeper: { runsShards: false } }), app('b', parent)])).toEqual(['stop', 'none'])
    expect(plansOf([app('a', parent)])).toEqual(['stop'])
  })

  it.each([{ standby: true }, { standby: false }, { runsShards: true }, { runsShards: false }])(
    'an app with %o has none',
    (processes) => {
      expect(takesKeepers({ region: 'eu', location: 'data', processes })).toBe(false)
      expect(takesKeepers({ region: 'eu', location: 'data', processes: { timeout: '1s' } })).toBe(true)
    },
  )
})

describe('a keeper that starts', () => {
  /** Returns a function that shows the view of the app `b`, at a time after `a` has started the keeper `k`. */
  const watch = () => {
    const folder = mkdtempSync(join(tmpdir(), 'posts-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    let now = 0
    const clock = { ...systemClock, now: () => now }
    const keeper = { id: 'k', startedAt: 0 }
    new Posts(folder, 'a', clock).publish({ process: 'a', container: '', canStart: false, keeper })
    const posts = new Posts(folder, 'b', clock)
    return (ms: number, listed: string) => {
      now = ms
      posts.read([...listed].map((id) => ({ id, address: '' })))
      return posts.hasKeeper ? 'standby' : 'equal'
    }
  }

  it('puts the apps on standby before it has joined, but not for ever', () => {
    const at = watch()
    expect([at(9_999, 'ab'), at(10_000, 'ab')]).toEqual(['standby', 'equal'])
  })

  it('keeps no app on standby after it or its parent has ended', () => {
    const at = watch()
    expect([at(1_000, 'bc'), at(1_500, 'abk'), at(2_000, 'ab')]).toEqual(['equal', 'standby', 'equal'])
  })
})

describe('the start of a keeper', () => {
  it("has the flags for the network and for Yarn, but none for the app's code", () => {
    const execArgv = ['--inspect=0', '--env-file', '.env', '--import', 'tsx', '--watch', '--use-openssl-ca']
    const nodeOptions = '--require "/my app/.pnp.cjs" -r dotenv/config --tls-cipher-list HIGH --max-old-space-size=64'
    expect(keeperFlags(execArgv, nodeOptions)).toEqual([
      ...['--require', '/my app/.pnp.cjs'],
      ...['--tls-cipher-list', 'HIGH', '--use-openssl-ca'],
    ])
  })

  it('has no secret and no variable of a supervisor in its environment', () => {
    const kept = { PATH: '/bin', NODE_EXTRA_CA_CERTS: 'ca.pem', NODE_ENV: 'production' }
    const others = { SOJOURN_SECRET: 's', PGPASSWORD: 'p', NODE_OPTIONS: '-r x', NODE_UNIQUE_ID: '1', pm_id: '0' }
    expect(startEnvironment({ ...kept, ...others, NOTIFY_SOCKET: '/run/notify' })).toEqual(kept)
  })

  it("is sent the variables of database drivers and TLS, but none of the app's", () => {
    const kept = { PGPASSWORD: 'p', AWS_REGION: 'eu-west-1', NODE_TLS_REJECT_UNAUTHORIZED: '0' }
    expect(laterEnvironment({ ...kept, STRIPE_KEY: 'k', WATCH_REPORT_DEPENDENCIES: '1', pm_id: '0' })).toEqual(kept)
  })
})

describe('the room for a keeper', () => {
  it('an option with code is named, also if that is in a class', () => {
    class Sink {
      send() {}
    }
    expect(optionObstacle({ peers: { us: null }, encryption: { keys: { a: Buffer.alloc(32) } } })).toBeUndefined()
    expect(optionObstacle({ encryption: { key() {} } })).toContain('the option encryption.key ')
    expect(optionObstacle({ events: { sinks: [new Sink()] } })).toContain('the option events.sinks ')
    const sink = { state: {}, send() {} }
    sink.state = { sink }
    expect(optionObstacle({ events: { sinks: [sink] } })).toContain('the option events.sinks ')
  })

  it.each([
    [256, 1, 32],
    [512, 4, 28],
    [256, 2, undefined],
  ])('a container of %d MB with %d apps gives it a budget of %s MB', (size, apps, budget) => {
    expect(keeperBudget((size * MB) / 8, { apps, keepers: 1 }, size * MB)).toBe(budget && budget * MB)
  })
})

it("a parent's metrics include its keeper's, and no counter falls when that ends", async () => {
  const sample = (value: number) => [{ labels: {}, value }]
  let ofKeeper: KeeperSamples | undefined
  const metrics = new KeeperMetrics(systemClock, () => ofKeeper && Promise.resolve(ofKeeper))
  const all = (['counter', 'gauge'] as const).map((type) =>
    metrics.extend({ name: type, help: '', type, aggregator: 'sum', samples: () => sample(1) } satisfies Metric),
  )
  const scrape = async (value?: number) => {
    ofKeeper = value === undefined ? undefined : new Map(all.map(({ name }) => [name, sample(value)]))
    return (await Promise.all(all.map((metric) => metric.samples()))).map(([first]) => first!.value)
  }
  expect(await scrape(10)).toEqual([11, 11])
  metrics.onExit()
  expect(await scrape()).toEqual([11, 1])
  expect(await scrape(5)).toEqual([16, 6])
})
