/** A region's directory: opened by several members and paths, or disturbed by other programs and full disks. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readdir, readFile, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type StorageEngine, systemClock, systemRandom } from '@sojourn/core'
import { isListening } from '@sojourn/net'
import { hostRegion, openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { levelEngine } from '@sojourn/store'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { closeOpened, refuses, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { mountSmall } from '#support/stores/small-disk.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

const SUBJECT_KEY = 'the key of all subjects'
const place = async (): Promise<string> => join(await temporary(), 'eu')

/** Joins the region as another process would. */
const enter = async (location: string, options: Partial<RegionOptions> = {}): Promise<Region> =>
  opened.add(await openRegion({ region: 'eu', location, subjectKey: SUBJECT_KEY, ...options }))

/** Writes at one member, and reads at the other, before and after the first one closes. */
const expectOneRegion = async (first: Region, second: Region): Promise<void> => {
  const { id } = await second.create({ n: 1 })
  expect((await first.increment(id, '/n')).data).toEqual({ n: 2 })
  expect((await second.get(id))?.data).toEqual({ n: 2 })
  await first.close()
  expect((await second.increment(id, '/n')).data).toEqual({ n: 3 })
}

describe('[PROC-1] two processes in one directory', () => {
  it("two processes form one region even if their directory's path is too long for a Unix socket", async () => {
    const location = join(await place(), 'x'.repeat(200))
    await expectOneRegion(await enter(location), await enter(location))
  })

  it('two processes form one region even if the random id of one has only digits', async () => {
    const location = await place()
    const digits = (count: number) => systemRandom.bytes(count).map((byte) => (byte % 10) * 16 + (byte % 7))
    const ports = { random: { bytes: digits } }
    await expectOneRegion(await enter(location, { ports }), await enter(location, { ports }))
  })

  it('two processes form one region even if they reach the directory by different paths, as in containers', async () => {
    const location = await place()
    await mkdir(location)
    const link = await place()
    await symlink(location, link, 'junction')
    await expectOneRegion(await enter(location), await enter(link))
  })
})

describe('a directory of a replica', () => {
  it("a replica's directory keeps all sessions when a region opens it, and when a replica opens it again", async () => {
    const location = await place()
    const options = { region: 'eu', location, subjectKey: SUBJECT_KEY }
    const replica = await openReplica(options)
    const ids: string[] = []
    for (let n = 0; n < 30; n++) ids.push((await replica.create({ n }, { subject: 'ada' })).id)
    await replica.close()
    const [first, second] = [await enter(location), await enter(location)]
    for (const [n, id] of ids.entries()) expect((await second.get(id))?.data).toEqual({ n })
    ids.push((await second.create({ n: 30 }, { subject: 'ada' })).id)
    await Promise.all([first.close(), second.close()])
    const back = opened.add(await openReplica(options))
    for (const [n, id] of ids.entries()) expect((await back.get(id))?.data).toEqual({ n })
    expect((await back.endSubject('ada')).ended).toBe(31)
  })

  it('a region cannot open a directory that a replica has open, and the error names a remedy', async () => {
    const location = await place()
    opened.add(await openReplica({ region: 'eu', location }))
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() * 100 }
    const error = await enter(location, { ports: { clock } }).then(String, ({ message }: Error) => message)
    expect(error).toMatch(/^STORE_LOCKED: .* process \(\d+\) has had it since .* open it with `openRegion`/)
  })

  it('a replica cannot open a directory that a region has open', async () => {
    const location = await place()
    await enter(location)
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
  })
})

describe('a directory of several shards', () => {
  it('a replica cannot open a directory of several shards, even without its file `region`', async () => {
    const location = await place()
    await (await enter(location, { shards: 4 })).close()
    // Replicas compare this name with that of their region.
    expect(JSON.parse(await readFile(join(location, 'region'), 'utf8')).region).toMatch(/^eu .*openRegion/)
    await rm(join(location, 'region'))
    const before = await readdir(location)
    await expect(openReplica({ region: 'eu', location })).rejects.toThrow('4 shards. Open it with openRegion')
    expect(await readdir(location)).toEqual(before)
  })
})

it('the shards of a directory cache rows in all of limits.maxRowCacheBytes, and in no more', async () => {
  const maxRowCacheBytes = 600_000
  const region = await enter(await place(), {
    shards: 2,
    limits: { maxRowCacheBytes, maxCacheBytes: 1, checkpointBytes: 1 },
  })
  const stores = () => region.status().shards.map(({ replica }) => replica!.store)
  /** Adds sessions whose rows take about 5 kB each, and returns the bytes of all cached rows. */
  const cachedAfter = async (count: number) => {
    await Promise.all(Array.from({ length: count }, () => region.create({ token: 'x'.repeat(4_400) })))
    await until(() => stores().every(({ uncheckpointed }) => uncheckpointed.records === 0), 'the checkpoints')
    return stores().reduce((sum, { rowCacheBytes }) => sum + rowCacheBytes!, 0)
  }
  expect(await cachedAfter(80)).toBeGreaterThan(maxRowCacheBytes / 2)
  expect(await cachedAfter(100)).toBeLessThanOrEqual(maxRowCacheBytes)
})

it('a shard writes the changed rows of its cache before its handover, and takes calls meanwhile', async () => {
  const location = await place()
  const leaving = await enter(location, { limits: { maxCacheBytes: 1, maxUncheckpointedBytes: 200_000 } })
  const next = await enter(location)
  const ids: string[] = []
  for (let n = 0; n < 30; n++) ids.push((await leaving.create({ token: 'x'.repeat(4_400) })).id)
  const replica = leaving.replicas.get(0)!
  const close = replica.close.bind(replica)
  const changedAtClose: number[] = []
  replica.close = () => {
    changedAtClose.push(replica.status().store.uncheckpointed.records)
    return close()
  }
  expect(replica.status().store.uncheckpointed.records).toBe(30)
  await Promise.all([leaving.close(), next.update(ids[0]!, { n: 1 })])
  expect(changedAtClose[0]).toBeLessThanOrEqual(1)
  expect((await next.get(ids[0]!))?.data).toMatchObject({ n: 1 })
})

describe('[PROC-2] the socket of a process that seems dead', () => {
  if (process.platform === 'linux')
    it('a process counts as dead only after it has exited, not while it is too busy to accept connections', async () => {
      const path = join(await temporary(), 'paused.sock')
      const program = `require('net').createServer().listen({ path: process.argv[1], backlog: 1 }, () => console.log())`
      const child = spawn(process.execPath, ['-e', program, path])
      onTestFinished(() => void child.kill('SIGKILL'))
      await once(child.stdout, 'data')
      child.kill('SIGSTOP')
      for (let probe = 0; probe < 10; probe++) expect(await isListening(path)).toBe(true)
      child.kill('SIGKILL')
      await once(child, 'exit')
      expect(await isListening(path)).toBe(false)
    })

  it('a socket that refuses connections is kept while its process may be about to listen', async () => {
    const location = await place()
    const sockets = join(location, 'processes')
    await mkdir(sockets, { recursive: true })
    for (const name of ['0a.sock', '0b.sock']) await writeFile(join(sockets, name), '')
    await utimes(join(sockets, '0b.sock'), 0, 0)
    const region = await enter(location)
    await region.refresh()
    expect(region.status().processes).toHaveLength(1)
    expect((await readdir(sockets)).filter((name) => /^0.\.sock/.test(name))).toEqual(['0a.sock'])
  })

  it("a process without shards never removes another's socket, because it may be on another machine", async () => {
    const location = await place()
    opened.add(await openReplica({ region: 'eu', location }))
    const socket = join(location, 'processes', '0b.sock')
    await mkdir(dirname(socket))
    await writeFile(socket, '')
    await utimes(socket, 0, 0)
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() * 100 }
    await refuses(enter(location, { ports: { clock } }), 'STORE_LOCKED')
    expect(await readdir(dirname(socket))).toEqual(['0b.sock'])
  })
})

describe('processes whose socket files are deleted', () => {
  it.each(['', 'x'.repeat(200)])(
    'processes recreate their deleted socket files, so that a new process can find them (case %#)',
    async (more) => {
      const location = join(await place(), more)
      const [owner, other] = [await enter(location), await enter(location)]
      const before = await readdir(join(location, 'processes'))
      // The processes may recreate a file while the others are being deleted.
      await rm(join(location, 'processes'), { recursive: true, maxRetries: 10 })
      await Promise.all([owner.refresh(), other.refresh()])
      expect(await readdir(join(location, 'processes'))).toEqual(before)
      const late = await enter(location)
      expect(late.status().processes).toHaveLength(3)
      await expectOneRegion(owner, late)
    },
  )
})

describe('a region whose processes cannot be listed', () => {
  it('opening a region fails at once if its processes cannot be listed, and the error names the file', async () => {
    const location = await place()
    await mkdir(join(location, 'processes', 'owner-of-0'), { recursive: true })
    const stopped = { ...systemClock, monotonic: () => 0 }
    await expect(enter(location, { ports: { clock: stopped } })).rejects.toThrow(/owner-of-0 cannot be read/)
  })
})

describe('a directory that is deleted while it is open', () => {
  it('a process whose directory is deleted reports a fault, fails its calls, and does not use a new one of the same name', async () => {
    const location = await place()
    const old = await enter(location)
    const faults: string[] = []
    old.on('fault', ({ message }) => faults.push(message))
    await old.create({ n: 1 })
    await rm(location, { recursive: true })
    // The files of another process, because LevelDB opens a path once in this one.
    const files = { shards: '1', 'owner.1': '{"pid":1}', 'processes/owner-of-0': '0a' }
    for (const part of ['processes', 'rows']) await mkdir(join(location, part), { recursive: true })
    for (const [name, text] of Object.entries(files)) await writeFile(join(location, name), text)
    await until(() => old.refresh().then(() => faults.length > 0), 'a fault')
    expect(faults[0]).toContain(`${location} was deleted or replaced`)
    await refuses(old.create({ n: 2 }), 'UNAVAILABLE')
    expect(old.health().isHealthy).toBe(false)
    await old.close()
    for (const [name, text] of Object.entries(files)) expect(await readFile(join(location, name), 'utf8')).toBe(text)
    expect(await readdir(join(location, 'rows'))).toEqual([])
  })

  it('a process goes on serving if its files were touched, or only the link to them was deleted', async () => {
    const target = await place()
    const location = `${target}-link`
    await mkdir(target, { recursive: true })
    await symlink(target, location)
    const region = await enter(location)
    await utimes(join(target, 'shards'), 1, 1)
    await region.refresh()
    const { id } = await region.create({ n: 1 })
    await rm(location)
    await region.refresh()
    expect((await region.update(id, { n: 2 })).data).toEqual({ n: 2 })
  })
})

describe('the directory of a region', () => {
  it('a region cannot open the directory of another region, whether or not that one is running', async () => {
    const location = await place()
    const region = await enter(location)
    await refuses(enter(location, { region: 'us' }), 'STORE_FOREIGN')
    await region.close()
    await refuses(enter(location, { region: 'us' }), 'STORE_FOREIGN')
  })

  it('a region cannot be opened at the path of a file', async () => {
    const location = await place()
    await writeFile(location, '')
    await refuses(enter(location), 'STORE_FAILED')
  })
})

const small = mountSmall(100 * 2 ** 20)
if (small === undefined) console.warn('skipped: full and read-only disks; this process may not mount a file system')

describe.skipIf(small === undefined)('a full or read-only disk', () => {
  it('on a full disk, every process fails writes but keeps reading, and writes again once there is space', async () => {
    const location = join(small!.directory, 'full')
    const [first, second] = [await enter(location), await enter(location)]
    const { id } = await second.create({ n: 1 })
    small!.fill(0)
    const fill = async (region: Region) => {
      for (;;) await region.update(id, { text: 'x'.repeat(10_000) })
    }
    for (const region of [first, second]) {
      await refuses(fill(region), 'STORE_FAILED')
      expect((await region.get(id))?.data.n).toBe(1)
    }
    small!.free()
    await until(() => second.increment(id, '/n').catch(() => undefined), 'a write')
    expect((await first.get(id))?.data.n).toBe(2)
  })

  it('a shard can be opened later if a full disk prevented recording its owner', async () => {
    const location = join(small!.directory, 'takeover')
    const filling: StorageEngine = {
      open: (...place) => levelEngine.open(...place).finally(() => small!.fill(0)),
    }
    await refuses(hostRegion({ region: 'eu', location }, { engine: filling }), 'STORE_FAILED')
    small!.free()
    expect(await (await enter(location)).count()).toBe(0)
  })

  it('a directory can be locked later if a full disk prevented locking it', async () => {
    const location = join(small!.directory, 'lock')
    await mkdir(location)
    small!.fill(0)
    await expect(levelEngine.open(location, 'eu')).rejects.toThrow(/ENOSPC|No space/)
    small!.free()
    await (await levelEngine.open(location, 'eu')).close()
  })

  it('opening a region in a read-only directory fails at once', async () => {
    const location = join(small!.directory, 'read-only')
    await (await enter(location)).close()
    const remount = (mode: string) => execFileSync('mount', ['-o', `remount,${mode}`, small!.directory])
    remount('ro')
    try {
      await refuses(enter(location), 'STORE_FAILED')
    } finally {
      remount('rw')
    }
  })
})
