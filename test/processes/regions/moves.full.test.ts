/** Servers on real directories that split, move, and are restored with another number of shards. */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { createClient } from 'redis'
import { expect, it, onTestFinished } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { type Flags, type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const TEXT = 'Qz7#kW2!pV9^mX4&'
const ADMIN = { SOJOURN_TOKEN: TOKENS.admin }

const temporary = async (): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-moves-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

const start = async (data: string, flags: Flags = {}): Promise<Server> => {
  const server = await startServer('eu', data, { flags: { 'clients.port': '0', ...flags } })
  onTestFinished(async () => void (await server.stop()))
  await until(() => server.status().listeners.clients, 'clients to be let in')
  return server
}

const clientOf = async (server: Server) => {
  const client = await connect({ url: server.url('clients'), token: TOKENS.write })
  onTestFinished(() => client.close())
  return client
}

const hasText = async (directory: string): Promise<boolean> => {
  const files = (await readdir(directory, { recursive: true, withFileTypes: true })).filter((each) => each.isFile())
  // A compaction may delete a file meanwhile.
  const contents = files.map(({ parentPath, name }) => readFile(join(parentPath, name)).catch(() => ''))
  return (await Promise.all(contents)).some((content) => content.includes(TEXT))
}

it('servers move to another directory and 4 shards under load, and report their progress', async () => {
  const root = await temporary()
  const [old, data] = [join(root, 'old'), join(root, 'new')]
  const flags = { 'redis.port': '0', 'events.sinks': `file://${root}/events.ndjson` }
  const first = await start(old, { ...flags, shards: '2' })
  const second = await start(data, { ...flags, movedFrom: old, shards: '4' })
  const redis = await createClient({ url: second.url('redis', 'redis'), password: TOKENS.write }).connect()
  onTestFinished(() => redis.destroy())
  const stream = (await second.ask('/events', { token: TOKENS.admin })).body!.getReader()
  const client = await clientOf(second)
  const ids = await Promise.all(Array.from({ length: 20 }, async () => (await client.create({ n: 0, TEXT })).id))
  const status = async () => (await sojourn(['status', '--admin', second.url('admin')], ADMIN)).stdout
  expect(await status()).toMatch(/eu: the move to 4 shards in .*new.store waits: process \S+ \(\d+\) has not been/)
  expect(await hasText(old)).toBe(true)

  const stopping = first.stop()
  let rounds = 0
  for (; second.status().move?.state !== 'done'; rounds++) {
    await redis.set(`sess:${rounds % 8}`, `{"n":${rounds}}`, { EX: 60 })
    await Promise.all(ids.map((id) => client.increment(id, '/n', 1)))
    expect(await redis.get(`sess:${rounds % 8}`)).toBe(`{"n":${rounds}}`)
  }
  await stopping
  for (const id of ids) expect((await client.get(id))?.data.n).toBe(rounds)
  const unseen = new Set(await Promise.all(ids.map(async () => (await client.create({})).handle)))
  for (let text = ''; unseen.size > 0;) {
    text = text.slice(-100) + Buffer.from((await stream.read()).value!)
    for (const handle of unseen) if (text.includes(handle)) unseen.delete(handle)
  }
  await stream.cancel()
  expect(await status()).toContain('is done, so movedFrom can be removed')
  expect(second.log.join()).toContain('is done, so movedFrom can be removed')
  expect(await (await second.ask('/metrics', { token: TOKENS.admin })).text()).toMatch(
    /sojourn_move_progress\{state="done".*\} 1/,
  )
  expect([await hasText(old), await hasText(data)]).toEqual([false, true])
  await expect(startServer('eu', old)).rejects.toThrow(`the region has moved to ${join(data, 'store')}`)
})

it('a shard split leaves no sessions in the old files, and writes no plain text if the region is encrypted', async () => {
  const root = await temporary()
  const encryption = { active: 'a', keys: { a: new Uint8Array(32).fill(7) } }
  for (const options of [{ location: join(root, 'sealed'), encryption }, { location: join(root, 'plain') }]) {
    const small = await openRegion({ region: 'eu', ...options })
    const { id } = await small.create({ TEXT })
    await small.close()
    const split = await openRegion({ region: 'eu', ...options, shards: 2 })
    expect((await split.get(id))?.data).toEqual({ TEXT })
    await split.close()
    expect(await hasText(options.location)).toBe(!options.encryption)
    await expect(openReplica({ region: 'eu', ...options })).rejects.toMatchObject({ code: 'STORE_MOVED' })
    await rm(join(options.location, 'shards-2'), { recursive: true })
    expect(await hasText(options.location)).toBe(false)
    await expect(openRegion({ region: 'eu', ...options })).rejects.toThrow('whose files or tables are missing')
  }
})

it.each([1, 8])('a backup of 4 shards can be restored into a different number of shards (%i)', async (shards) => {
  const root = await temporary()
  const server = await start(join(root, 'data'), { shards: '4' })
  const client = await clientOf(server)
  const login = async (n: number) => client.elevate((await client.create({ n })).id, { subject: `user ${n % 3}` })
  const sessions = await Promise.all(Array.from({ length: 30 }, (_, n) => login(n)))
  await client.endSubject('user 0')
  const [file, restored] = [join(root, 'backup'), join(root, 'restored')]
  expect(await sojourn(['backup', file, '--admin', server.url('admin')], ADMIN)).toMatchObject({ code: 0 })
  expect(await sojourn(['restore', file, '--data', restored, '--shards', `${shards}`])).toMatchObject({ code: 0 })
  const next = await start(restored, { shards: `${shards}`, restoredDangerouslyServeAtOnce: 'true' })
  const other = await clientOf(next)
  expect(next.status().move).toBeUndefined()
  for (const [n, { id }] of sessions.entries()) expect((await other.get(id))?.data.n).toBe(n % 3 ? n : undefined)
  expect(await other.endSubject('user 1')).toMatchObject({ ended: 10 })
})

it('a password in movedFrom is refused as a flag, and never shown', async () => {
  const address = 'postgres://app:hunter2@127.0.0.1:1/shop'
  const check = (args: string[], env = {}) => sojourn(['config', 'check', '--region', 'eu', ...args], env)
  const [flag, variable] = await Promise.all([
    check(['--moved-from', address]),
    check([], { SOJOURN_MOVED_FROM: address }),
  ])
  expect(flag.stderr).toContain('Give it as SOJOURN_MOVED_FROM')
  expect(variable.code).toBe(0)
  expect(JSON.stringify([flag, variable])).not.toContain('hunter2')
})
