/** Regions with several servers: every server answers admin calls and clients for the whole region. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import type { AdminStatus } from '@sojourn/wire'
import { expect, it, onTestFinished } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { type Flags, type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const SHARDS = 4

const openDirectory = async (): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-region-servers-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

const start = async (data: string, flags: Flags = {}, env: NodeJS.ProcessEnv = {}): Promise<Server> => {
  const server = await startServer('eu', data, {
    flags: { shards: String(SHARDS), 'clients.port': '0', 'processes.timeout': '60s', ...flags },
    env,
  })
  onTestFinished(async () => {
    await server.stop()
  })
  await until(() => server.status().listeners.clients, 'clients to be let in')
  return server
}

/** Timeouts that do not fire on a busy machine. */
const LONG_TIMEOUTS = { timeout: '60s', connectTimeout: '60s', connection: { timeout: '10m' } } as const

const clientOf = async (server: Server) => {
  const client = await connect({ url: server.url('clients'), token: TOKENS.write, ...LONG_TIMEOUTS })
  onTestFinished(() => client.close())
  return client
}

const ask = async <T>(server: Server, path: string, body?: object): Promise<T> =>
  (await (await server.ask(path, { token: TOKENS.admin, ...(body && { body }) })).json()) as T

const spread = (servers: readonly Server[]) =>
  until(async () => {
    const { servers: shown = [] } = await ask<AdminStatus>(servers[0]!, '/status')
    return shown.length === servers.length && shown.every(({ shards }) => shards.length === SHARDS / servers.length)
  }, 'the shards to be spread')

it('[PROC-1] each server of a region answers admin calls for all shards of the region', async () => {
  const data = join(await openDirectory(), 'data')
  const servers = [await start(data), await start(data)]
  await spread(servers)
  const clients = await Promise.all(servers.map(clientOf))
  const ids = await Promise.all(
    Array.from({ length: 32 }, async (_, n) => (await clients[n % 2]!.create({ n }, { subject: 'ada' })).id),
  )
  for (const server of servers) {
    const status = await ask<AdminStatus>(server, '/status')
    expect(status).toMatchObject({ region: 'eu', shards: SHARDS, replica: { sessions: 32 } })
    expect(status.servers?.flatMap(({ shards }) => shards).sort()).toEqual([0, 1, 2, 3])
    expect(server.status().replica.sessions).toBeLessThan(32)
    const { slices } = await ask<{ slices: { records: number }[] }>(server, '/digests')
    expect(slices).toHaveLength(256)
    expect(slices.reduce((sum, { records }) => sum + records, 0)).toBe(32)
    expect(await ask(server, '/session', { call: 'get', id: ids[5] })).toMatchObject({ found: true })
  }
  const end = { call: 'subject', subject: 'ada' }
  expect(await ask(servers[1]!, '/end', end)).toEqual({ ended: 32, regions: { eu: 'held' } })
  // The sessions are invisible at once, but count until each one has been ended.
  await until(async () => (await clients[0]!.count()) === 0, 'no session to be left')
})

it('[PROC-1] a client with a near cache sees writes that were made through another server', async () => {
  const data = join(await openDirectory(), 'data')
  const first = await start(data)
  const cached = await connect({ url: first.url('clients'), token: TOKENS.write, nearCache: { maxStale: '1h' } })
  onTestFinished(() => cached.close())
  const ids = await Promise.all(Array.from({ length: 16 }, async (_, n) => (await cached.create({ n })).id))
  const read = () => Promise.all(ids.map(async (id) => (await cached.get(id))!.data))
  await read()
  expect(cached.status().nearCache!.entries).toBe(16)
  // Half of the sessions move, so the first server is no longer notified of their changes.
  const second = await start(data)
  await spread([first, second])
  await read()
  const other = await clientOf(second)
  await Promise.all(ids.map((id) => other.update(id, { seen: true })))
  await until(async () => (await read()).every((data) => 'seen' in data), 'all changes to be seen')
})

it('clients call the owner of a session directly, and no call fails while servers come and go', async () => {
  const data = join(await openDirectory(), 'data')
  const first = await start(data)
  const client = await clientOf(first)
  const ids = await Promise.all(Array.from({ length: 32 }, async () => (await client.create({ n: 0 })).id))
  let isOver = false
  let rounds = 0
  const count = async (id: string) => {
    for (let n = 1; !isOver; n++) {
      expect((await client.increment(id, '/n')).data).toEqual({ n })
      rounds++
    }
  }
  const load = Promise.all(ids.map(count))
  const isDirect = (...servers: readonly Server[]) => {
    const open = client.status().direct.flatMap(({ url, isOpen }) => (isOpen ? url : []))
    return (
      open.sort().join() ===
      servers
        .map((server) => server.url('clients'))
        .sort()
        .join()
    )
  }
  const second = await start(data)
  await until(() => isDirect(second), 'the second server to be called directly')
  const third = await start(data)
  await until(() => isDirect(second, third), 'the third one, too')
  await second.stop()
  await until(() => isDirect(third), 'the second one to be left')
  const before = [first, third].map((server) => server.status().clients!.totals.requests)
  const since = rounds
  const newCalls = () => [first, third].map((server, n) => server.status().clients!.totals.requests - before[n]!)
  await until(() => rounds > since + 500 && Math.min(...newCalls()) > 100, 'more calls, at both servers')
  isOver = true
  await load
})

it('a region that is added through one server appears on all servers', async () => {
  const data = join(await openDirectory(), 'data')
  const servers = [await start(data), await start(data)]
  await ask(servers[0]!, '/members', { call: 'add', region: 'us', url: null })
  const names = (server: Server) => server.status().members.map(({ region }) => region)
  expect(servers.map(names)).toEqual([['us'], ['us']])
  await ask(servers[1]!, '/members', { call: 'remove', region: 'us' })
  expect(servers.map(names)).toEqual([[], []])
})

it('a backup contains the sessions of all shards, and restores into the same number of shards', async () => {
  const directory = await openDirectory()
  const keys = join(directory, 'keys')
  await writeFile(keys, `old=${'1d'.repeat(32)}\n`, { mode: 0o600 })
  const flags = { encryptionKeysFile: keys }
  const servers = [await start(join(directory, 'data'), flags), await start(join(directory, 'data'), flags)]
  await spread(servers)
  const client = await clientOf(servers[0]!)
  const ids = await Promise.all(Array.from({ length: 40 }, async (_, n) => (await client.create({ n })).id))

  await writeFile(keys, `new=${'2e'.repeat(32)}\nold=${'1d'.repeat(32)}\n`, { mode: 0o600 })
  await ask(servers[0]!, '/rekey', {})
  await until(async () => {
    const { encryption } = (await ask<AdminStatus>(servers[1]!, '/status')).replica
    return encryption?.isRekeying === false && encryption.ringKeys.join() === 'old'
  }, 'all shards to be encrypted with the active key, which is the last one')

  const file = join(directory, 'backup')
  const env = { SOJOURN_TOKEN: TOKENS.admin, SOJOURN_ENCRYPTION_KEYS_FILE: keys }
  expect((await sojourn(['backup', file, '--admin', servers[1]!.url('admin')], env)).code).toBe(0)
  const restored = join(directory, 'restored')
  expect(await sojourn(['restore', file, '--data', restored], env)).toMatchObject({ code: 0 })
  const server = await start(restored, { ...flags, restoredDangerouslyServeAtOnce: 'true' })
  const other = await clientOf(server)
  for (const [n, id] of ids.entries()) expect((await other.get(id))?.data).toEqual({ n })
})
