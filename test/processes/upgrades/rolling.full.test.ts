/**
 * A cluster rolls from a real build of the previous release to this one, and back.
 *
 *   eu   two servers on one directory, with a socket client and a `fetch` client
 *   us   two instances of an app on one directory
 *   ap   two instances of an app on PostgreSQL
 */
import { join } from 'node:path'
import type { RegionStatus, Session } from 'sojourn'
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { AppOfRelease } from '#support/processes/app-of-release.js'
import { BUILDING_MS, buildPreviousRelease, hasPreviousRelease } from '#support/processes/previous-release.js'
import { output } from '#support/processes/program.js'
import { binOf, type ServerProcess, startServerProcess } from '#support/processes/sojourn-process.js'
import { UpgradeTraffic } from '#support/processes/upgrade-traffic.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const SHARDS = 4
const TOKEN = 'a-token-of-the-tests'

/** The port of each region's links. */
type LinkPorts = { readonly [region: string]: number }

const peersOf = (region: string, links: LinkPorts) =>
  Object.entries(links).flatMap(([name, port]) => (name === region ? [] : [[name, `ws://127.0.0.1:${port}`] as const]))

const appIn = (name: string, region: string, links: LinkPorts, more: object): AppOfRelease => {
  const place = {
    listen: { host: '127.0.0.1', port: links[region] },
    peers: Object.fromEntries(peersOf(region, links)),
  }
  return new AppOfRelease(name, [
    'sojourn',
    'openRegion',
    { region, secret: SECRET, shards: SHARDS, ...place, ...more },
  ])
}

/** A server of eu, which keeps its ports when it restarts. */
const serverIn = async (name: string, data: string, links: LinkPorts) => {
  const [clients, admin] = [await freePort(), await freePort()]
  const peers = peersOf('eu', links).map((peer) => peer.join('='))
  const flags = {
    region: 'eu',
    data,
    shards: SHARDS,
    peers,
    'links-port': links.eu,
    'clients-port': clients,
    'admin-port': admin,
  }
  const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, `${value}`])
  let running: ServerProcess | undefined
  onTestFinished(async () => {
    running?.kill('SIGKILL')
    await running?.ended
  })
  return {
    name,
    address: `127.0.0.1:${clients}`,
    adminUrl: `http://127.0.0.1:${admin}`,
    async start(checkout: string) {
      running = await startServerProcess(
        args,
        { SOJOURN_SECRET: SECRET, SOJOURN_TOKENS: `app:admin:${TOKEN}` },
        checkout,
      )
    },
    async stop() {
      running!.kill('SIGTERM')
      expect(await running!.ended).toMatchObject({ code: 0 })
    },
  }
}

const sojournOf = (checkout: string, ...args: string[]): Promise<string> =>
  output(process.execPath, [binOf(checkout), ...args], { env: { SOJOURN_TOKEN: TOKEN, SOJOURN_SECRET: SECRET } })

/** Runs the commands of one release against the admin API of a server. */
const operate = async (checkout: string, adminUrl: string, client: AppOfRelease): Promise<void> => {
  const sojourn = (...args: string[]) => sojournOf(checkout, ...args, '--admin', adminUrl)
  expect((await sojourn('status')).match(/→ (us|ap)\b/g)).toHaveLength(2)
  await Promise.all([sojourn('activity'), sojourn('history'), sojourn('backup', join(await temporary(), 'eu.backup'))])
  const { id, handle } = await client.call<Session>('create', {}, { subject: 'ada', device: 'Laptop' })
  expect(await sojourn('sessions', '--subject', 'ada')).toContain('Laptop')
  expect(await sojourn('inspect', handle)).toContain('Laptop')
  await sojourn('end', '--subject', 'ada')
  expect(await client.call('get', id)).toBeUndefined()
}

const sharesShards = (app: AppOfRelease): Promise<unknown> =>
  until(async () => {
    const { shards } = await app.call<RegionStatus>('status')
    return new Set(shards.flatMap(({ process }) => process ?? [])).size === 2
  }, `both processes beside ${app.name} to run shards`)

describe.skipIf(!(await hasPreviousRelease()) || !(await hasPostgres()))('[UPGRADE-1] the previous release', () => {
  let previous: string
  beforeAll(async () => {
    previous = await buildPreviousRelease()
  }, BUILDING_MS)
  // The first of these hooks runs last, so the directories outlive their processes.
  beforeEach(() => onTestFinished(closeOpened))

  it('three regions, their servers and clients roll to this release and back, and lose nothing', {
    timeout: 1_800_000,
  }, async () => {
    await using postgres = await PostgresServer.start()
    const links = { eu: await freePort(), us: await freePort(), ap: await freePort() }
    const [euData, usData] = [await temporary(), await temporary()]
    const eu = [await serverIn('eu 1', euData, links), await serverIn('eu 2', euData, links)] as const
    const us = [1, 2].map((n) => appIn(`us ${n}`, 'us', links, { location: usData, processes: { timeout: '1m' } }))
    const inDatabase = { location: postgres.url, processes: { host: '127.0.0.1', lease: '30s', timeout: '1m' } }
    const ap = [1, 2].map((n) => appIn(`ap ${n}`, 'ap', links, inDatabase))
    const clientOver = (name: string, entryPoint: string, scheme: string) => {
      const urls = eu.map(({ address }) => `${scheme}://${address}`)
      const options = { urls, token: TOKEN, timeout: '1m', whenUnavailable: 'wait' }
      return new AppOfRelease(name, [entryPoint, 'connect', options])
    }
    const socket = clientOver('the socket client', 'sojourn', 'ws')
    const clients = [socket, clientOver('the fetch client', 'sojourn/edge', 'http')]
    const [firsts, seconds] = [
      [eu[0], us[0]!, ap[0]!],
      [eu[1], us[1]!, ap[1]!],
    ]
    const readers = [socket, us[0]!, ap[1]!]

    for (const group of [firsts, seconds, clients]) await Promise.all(group.map((each) => each.start(previous)))
    const traffic = new UpgradeTraffic([...us, ...ap, ...clients])
    await traffic.check(readers, 'the start')

    const restart = async (processes: typeof firsts, checkout: string) => {
      const restarts = processes.map((each) => {
        const replace = () => each.stop().then(() => each.start(checkout))
        return each instanceof AppOfRelease ? traffic.without(each, replace) : replace()
      })
      await Promise.all(restarts)
      await traffic.check(
        readers,
        `the ${checkout === ROOT ? 'upgrade' : 'rollback'} of ${processes.map(({ name }) => name)}`,
      )
    }
    // The clients come last in both directions, so that those of each release meet the servers of the other.
    for (const [from, to] of [
      [previous, ROOT],
      [ROOT, previous],
    ] as const) {
      await restart(firsts, to)
      for (const app of [...us, ...ap]) await sharesShards(app)
      await traffic.check(readers, 'a handover of shards between the releases')
      await sojournOf(from, 'status', '--admin', eu[0].adminUrl)
      await restart(seconds, to)
      await operate(from, eu[0].adminUrl, socket)
      const { handle } = await socket.call<Session>('create', {})
      for (const client of clients) expect(await client.call<string[]>('handles')).toContain(handle)
      expect(await sojournOf(from, 'status', '--location', usData)).toMatch(/→ eu\b/)
      await restart(clients, to)
    }
    await traffic.end(readers)
    await sojournOf(ROOT, 'verify', '--with-peers', '--wait', '1m', '--location', usData)
  })

  it('a new region of the previous release merges lists with a region of this one', async () => {
    const links = { eu: await freePort(), us: await freePort() }
    const eu = appIn('eu', 'eu', links, { location: await temporary() })
    const us = appIn('us', 'us', links, { location: await temporary() })
    await Promise.all([eu.start(ROOT), us.start(previous)])
    const { id } = await us.call<Session>('create', { list: ['first'] }, { write: 'all', timeout: '1m' })
    await eu.call('isolate')
    for (const app of [eu, us]) await app.call('append', id, app.name)
    await eu.call('rejoin')
    for (const app of [eu, us]) await app.call('replicated', { timeout: '1m' })
    for (const app of [eu, us]) {
      const { data } = await app.call<Session<{ list: string[] }>>('get', id)
      expect(data.list.sort()).toEqual(['eu', 'first', 'us'])
    }
  })
})
