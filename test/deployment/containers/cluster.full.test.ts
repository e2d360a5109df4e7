/** Three regions in Docker containers, under network, process and disk faults. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect, isSojournError } from '@sojourn/client'
import type { Level } from '@sojourn/core/internal'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { Workload } from '#support/processes/workload.js'
import {
  buildImages,
  buildNewer,
  Cluster,
  eventually,
  REGIONS,
  type Region,
  runServer,
  whyNoCluster,
} from '#support/services/cluster.js'
import { until } from '#support/until.js'

const without = await whyNoCluster()
if (without !== undefined) process.stderr.write(`SKIPPED: the tests on the real cluster, because ${without}\n`)

/** Writes that two regions acknowledge before, during and after a fault of the third region or of one of them. */
const SOME = 150
const MINUTES = 60_000
const MEBIBYTE = 2 ** 20

describe.skipIf(without !== undefined)(`three regions in containers${without ? ` (skipped: ${without})` : ''}`, () => {
  let cluster: Cluster
  let clients: Record<Region, Client>

  beforeAll(async () => {
    await buildImages()
    cluster = await Cluster.start()
    const token = readFileSync(join(cluster.secrets, 'shop_token'), 'utf8').trim()
    const entries = await Promise.all(
      REGIONS.map(async (region) => [region, await cluster.connect(region, token)] as const),
    )
    clients = Object.fromEntries(entries) as Record<Region, Client>
  }, 10 * MINUTES)
  afterAll(() => cluster?.[Symbol.asyncDispose](), MINUTES)

  /** Runs the workload through two regions during a fault; afterwards all three must have every acknowledged write. */
  const workThrough = async (
    regions: readonly [Region, Region],
    write: Level,
    happens: (workload: Workload) => Promise<void>,
  ): Promise<Workload> => {
    const workload = new Workload(Object.fromEntries(regions.map((region) => [region, clients[region]])), write)
    await workload.start()
    try {
      await workload.more(SOME, ...regions)
      await happens(workload)
      await workload.more(SOME, ...regions)
    } finally {
      await workload.stop()
    }
    const { records } = await cluster.agreement()
    expect(new Set(Object.values(records)).size).toBe(1)
    expect(Object.keys(records).sort()).toEqual(['ap', 'eu', 'us'])
    for (const region of REGIONS) expect(await workload.missing(region, clients[region])).toEqual([])
    expect(workload.sessions).toBeGreaterThan(20)
    return workload
  }

  /** Waits until a region reports this state for its link to another. */
  const linkIs = (from: Region, to: Region, state: string) =>
    eventually(
      async () => ((await cluster.status(from)).replica.links[to].state === state ? true : undefined),
      `the link from ${from} to ${to} to be ${state}`,
    )

  it(
    'a disconnected region keeps serving, and all regions agree after it reconnects',
    async () => {
      await workThrough(['eu', 'ap'], 'local', async (workload) => {
        await cluster.disconnect('ap')
        await linkIs('eu', 'ap', 'down')
        // Both sides write to the same sessions.
        await workload.more(SOME, 'eu', 'ap')
        expect((await cluster.sojourn('eu', 'verify', '--wait', '1ms')).code).not.toBe(0)
        await cluster.reconnect('ap')
        await linkIs('eu', 'ap', 'live')
      })
    },
    3 * MINUTES,
  )

  it(
    'majority writes continue while a region is paused, and reach it when it resumes',
    async () => {
      await workThrough(['eu', 'us'], 'majority', async (workload) => {
        await cluster.docker('pause', 'server-ap')
        try {
          await workload.more(SOME, 'eu', 'us')
          for (const region of ['eu', 'us'] as const) await linkIs(region, 'ap', 'down')
          await workload.more(SOME, 'eu', 'us')
          // The quorum timeout is longer than the time to notice that a region hangs.
          expect(workload.codes.QUORUM_UNMET).toBeUndefined()
        } finally {
          await cluster.docker('unpause', 'server-ap')
        }
        await linkIs('eu', 'ap', 'live')
      })
    },
    3 * MINUTES,
  )

  it(
    'a region that is killed under load has every acknowledged write after its restart',
    async () => {
      const workload = await workThrough(['eu', 'ap'], 'local', async (running) => {
        await cluster.kill('ap')
        await running.more(SOME, 'eu')
        // Clients repeat their writes, so a quick restart might go unnoticed.
        await until(() => Object.keys(running.codes).length > 0, 'a call to fail')
        await cluster.start('ap')
      })
      // It was killed while it was working.
      expect(Object.keys(workload.codes).join()).toMatch(/CONNECTION_LOST|TIMEOUT|UNAVAILABLE/)
    },
    3 * MINUTES,
  )

  it(
    'a region whose volume is deleted under load is refilled by its peers, and no majority write is lost',
    async () => {
      await workThrough(['eu', 'ap'], 'majority', async (running) => {
        const before = (await cluster.status('ap')).replica.replica
        await cluster.lose('ap')
        expect((await cluster.status('ap')).replica.replica).not.toBe(before)
        await running.more(SOME, 'eu')
      })
    },
    3 * MINUTES,
  )

  it(
    'regions are upgraded to a newer image one at a time, under load',
    async () => {
      const image = await buildNewer('99.0.0')
      await workThrough(['eu', 'ap'], 'local', async (running) => {
        for (const region of REGIONS) {
          await cluster.replace(region, image)
          expect((await cluster.status(region)).version).toBe('99.0.0')
          await running.more(SOME, region === 'eu' ? 'ap' : 'eu')
        }
      })
    },
    4 * MINUTES,
  )

  it(
    'the shops of all regions share a session, and a shop fails over to the next region and back',
    async () => {
      const [eu, us, ap] = (await Promise.all(REGIONS.map((region) => cluster.shop(region)))) as [
        string,
        string,
        string,
      ]
      const ada = new Browser()
      await until(async () => (await ada.request('POST', `${eu}/login?user=ada`)).ok, 'the login')
      for (const url of [us, ap]) await until(async () => (await ada.json('GET', url)).user === 'ada', `ada at ${url}`)
      await Promise.all([ada.json('POST', `${us}/cart/tea?qty=2`), ada.json('POST', `${ap}/cart/honey`)])
      const cart = async (url: string) => (await ada.json('GET', url)).cart
      await until(async () => Object.keys(await cart(eu)).length === 2, 'both items at eu')

      await cluster.kill('eu')
      const health = async () => (await ada.json('GET', `${eu}/healthz`).catch(() => ({}))).sessions
      await eventually(async () => ((await health()) === 'us' ? true : undefined), 'the shop of eu to ask us')
      expect(await cart(eu)).toEqual({ honey: 1, tea: 2 })
      await ada.json('POST', `${eu}/cart/milk`)
      await cluster.start('eu')
      await eventually(async () => ((await health()) === 'eu' ? true : undefined), 'the shop of eu to ask eu')
      expect(await cart(eu)).toEqual({ honey: 1, milk: 1, tea: 2 })

      await ada.json('POST', `${us}/logout`)
      for (const url of [eu, us, ap]) await until(async () => (await ada.json('GET', url)).user === null, 'nobody')
      await cluster.agreement()
    },
    3 * MINUTES,
  )

  it(
    'clients, status and metrics all need a token',
    async () => {
      const { url } = clients.eu.status()
      await expect(connect({ url: url!, token: 'not-a-token-of-this-cluster' })).rejects.toMatchObject({
        code: 'TOKEN_REFUSED',
      })
      const ask = (path: string, token = '') =>
        cluster.inside(
          'eu',
          `
          const response = await fetch('http://127.0.0.1:7402${path}', { headers: { authorization: 'Bearer ${token}' } })
          // A large body that nobody reads would keep the process alive.
          await response.body.cancel()
          console.log(response.status)`,
        )
      const metrics = readFileSync(join(cluster.secrets, 'metrics_token'), 'utf8').trim()
      expect(await ask('/readyz')).toBe('200')
      for (const path of ['/status', '/metrics', '/backup']) expect(await ask(path), path).toBe('401')
      expect(await ask('/metrics', metrics)).toBe('200')
      expect(await ask('/backup', metrics)).toBe('403')
    },
    5 * MINUTES,
  )

  it(
    'the image has no secrets, does not run as root, passes its health check, and stops cleanly',
    async () => {
      // An earlier test may have just restarted it.
      const server = await eventually(async () => {
        const inspected = await cluster.inspect('server-us')
        return JSON.stringify(inspected.State).includes('"starting"') ? undefined : inspected
      }, 'the first health check')
      const { Config, State } = server as unknown as {
        Config: { User: string; Env: string[]; Healthcheck: { Test: string[] } }
        State: { Health: { Status: string } }
      }
      expect(Config.User).toBe('node')
      expect(State.Health.Status).toBe('healthy')
      const secrets = ['link_secret', 'cookie_secret', 'shop_token', 'admin_token', 'metrics_token'].map((name) =>
        readFileSync(join(cluster.secrets, name), 'utf8').trim(),
      )
      for (const secret of secrets) expect(JSON.stringify(server)).not.toContain(secret)
      expect(
        await cluster.inside(
          'us',
          `
          import { readdirSync } from 'node:fs'
          console.log(process.getuid(), readdirSync('/app').sort().join())`,
        ),
      ).toBe('1000 deploy,node_modules,package.json,packages')
      await cluster.docker('stop', 'server-us')
      expect(await cluster.inspect('server-us')).toMatchObject({ State: { ExitCode: 0 } })
      await cluster.start('us')
      expect(await cluster.logs('us')).not.toContain('"level":"fatal"')
      for (const secret of secrets) expect(await cluster.logs('us')).not.toContain(secret)
    },
    5 * MINUTES,
  )
})

describe.skipIf(without !== undefined)('one server in a container', () => {
  beforeAll(() => buildImages(), 10 * MINUTES)

  it(
    'a server refuses writes while its disk is full, and accepts them once there is space',
    async () => {
      await using server = await runServer(24 * MEBIBYTE)
      const { client } = server
      const { id } = await client.create({ n: 0 })
      await server.inside('dd if=/dev/zero of=/var/lib/sojourn/ballast bs=64k 2>/dev/null || true')
      const failure = {
        code: 'STORE_FAILED',
        message: expect.stringMatching(/storage is full|no space left on device/i),
      }
      await eventually(async () => {
        const error = await client.create({ pad: 'x'.repeat(4096) }).catch((refused: unknown) => refused)
        return isSojournError(error, 'STORE_FAILED') || undefined
      }, 'the disk to be full')
      // Smaller writes may still fit for a while. Acknowledged writes must be kept, and refused ones must not.
      let kept = 0
      const refused: unknown[] = []
      for (let n = 0; n < 500; n++)
        await client.increment(id, '/n').then(
          () => kept++,
          (error: unknown) => refused.push(error),
        )
      for (const error of refused) expect(error).toMatchObject(failure)
      expect(refused.length).toBeGreaterThan(400)
      expect((await client.get(id))!.data).toEqual({ n: kept })
      expect((await server.logs()).split('\n').filter((line) => line.includes('STORE_FAILED')).length).toBeLessThan(5)
      await server.inside('rm /var/lib/sojourn/ballast')
      await eventually(
        () =>
          client.increment(id, '/n').then(
            ({ data }) => data.n === kept + 1 || undefined,
            () => undefined,
          ),
        'a write to be taken again',
      )
    },
    5 * MINUTES,
  )
})
