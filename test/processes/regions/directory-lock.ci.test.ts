/** The lock on a store's directory: it has one owner, whatever path is used and however the last owner exited. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { openReplica } from '@sojourn/replica'
import { fillStore, levelEngine, lockDirectory } from '@sojourn/store'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegionProcess } from '#support/processes/region-process.js'
import { closeOpened, open, refuses, temporary } from '#support/regions/replica.js'

const BUILT = fileURLToPath(new URL('../../../packages/replica/dist/index.js', import.meta.url))
const hasProc = process.platform === 'linux'

afterEach(closeOpened)

const newLocation = async (): Promise<string> => join(await temporary(), 'store')

const ownerFiles = async (location: string): Promise<string[]> =>
  (await readdir(location)).filter((name) => name.startsWith('owner.')).sort()

/** Changes fields of the owner file. */
const forge = async (location: string, change: object): Promise<void> => {
  const [name] = await ownerFiles(location)
  const path = join(location, name!)
  const claim = JSON.parse(await readFile(path, 'utf8')) as object
  await writeFile(path, JSON.stringify({ ...claim, ...change }))
}

/** Leaves an owner file of this process in a closed directory, without the kernel lock, as earlier versions do. */
const leaveOwnerFile = async (location: string): Promise<void> => {
  const lock = lockDirectory(location)
  lock.writeOwnerFile()
  const [name] = await ownerFiles(location)
  const text = await readFile(join(location, name!), 'utf8')
  await lock.release()
  await writeFile(join(location, name!), text)
}

/** Opens the location in a worker of this process, and keeps it open. */
const openInWorker = (location: string): Worker =>
  new Worker(
    `const { parentPort, workerData } = require('node:worker_threads')
     parentPort.on('message', () => {})
     import(workerData.built).then(({ openReplica }) => openReplica({ region: 'eu', location: workerData.location })).then(
       (replica) => { globalThis.replica = replica; parentPort.postMessage('open') },
       (error) => parentPort.postMessage(String(error.message)),
     )`,
    { eval: true, workerData: { built: BUILT, location } },
  )

describe('a directory that is in use', () => {
  it('a refused attempt to open a directory neither releases its lock nor loses acknowledged writes', async () => {
    const location = await newLocation()
    const first = await open({ location })
    const ids: string[] = []
    const write = async (count: number) => {
      for (let n = 0; n < count; n++) ids.push((await first.create({ n })).id)
    }
    await write(200)
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
    await expect(openRegionProcess({ region: 'eu', location })).rejects.toThrow(/STORE_LOCKED/)
    await write(200)
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
    await expect(openRegionProcess({ region: 'eu', location })).rejects.toThrow(/STORE_LOCKED/)
    await first.close()

    const second = await open({ location })
    expect(await second.count()).toBe(400)
    for (const id of ids) expect(await second.get(id)).toBeDefined()
  })

  it("a directory's lock holds under any spelling of its path, and through symbolic links", async () => {
    const location = await newLocation()
    const link = join(await temporary(), 'link')
    const first = await open({ location })
    await symlink(location, link)
    const { id } = await first.create({ kept: true })
    const names = [`${location}/`, `${location}/.`, relative(process.cwd(), location), link, `${link}/`]
    for (const name of names) await refuses(openReplica({ region: 'eu', location: name }), 'STORE_LOCKED', {}, name)
    await expect(openRegionProcess({ region: 'eu', location: link })).rejects.toThrow(/STORE_LOCKED/)
    await first.close()
    const second = await open({ location: link })
    expect((await second.get(id))?.data).toEqual({ kept: true })
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
  })

  it("a directory's lock also keeps out a restore and a repair", async () => {
    const location = await newLocation()
    await open({ location })
    const nothing = (async function* () {})()
    await expect(fillStore(levelEngine, `${location}/`, nothing)).rejects.toThrow(/^STORE_LOCKED: .* is open already/)
    // A corrupt manifest would be repaired while the owner uses it.
    await writeFile(join(location, 'CURRENT'), 'nonsense')
    await expect(openReplica({ region: 'eu', location })).rejects.toThrow(/^STORE_LOCKED: .* is open already/)
    expect(await readFile(join(location, 'CURRENT'), 'utf8')).toBe('nonsense')
  })

  it("a directory's lock holds among the threads of a process, and a terminated thread releases it", async () => {
    const location = await newLocation()
    const worker = openInWorker(location)
    expect(await once(worker, 'message')).toEqual(['open'])
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
    await worker.terminate()
    await (await openRegionProcess({ region: 'eu', location })).close()
    const replica = await open({ location })
    const other = openInWorker(location)
    expect(String((await once(other, 'message'))[0])).toMatch(/^STORE_LOCKED: .* this process/)
    await other.terminate()
    await replica.create({})
    await expect(openRegionProcess({ region: 'eu', location })).rejects.toThrow(/STORE_LOCKED/)
  })

  it.skipIf(!hasProc)("a directory's lock holds after its owner has copied the directory", async () => {
    const location = await newLocation()
    await open({ location })
    await cp(location, await newLocation(), { recursive: true })
    await expect(openRegionProcess({ region: 'eu', location })).rejects.toThrow(/STORE_LOCKED/)
  })

  it('a child process that was started by the owner can open the directory once the owner has closed it', async () => {
    const location = await newLocation()
    const parent = await open({ location })
    const { id } = await parent.create({ user: 'ada' })
    const source = `
      const [built, location, id] = process.argv.slice(1)
      const { openReplica } = await import(built)
      await new Promise((resolve) => process.stdin.on('end', resolve).resume())
      const replica = await openReplica({ region: 'eu', location })
      console.log((await replica.get(id)).data.user)
      await replica.close()`
    const child = spawn(process.execPath, ['--input-type=module', '--eval', source, '--', BUILT, location, id])
    await parent.close()
    child.stdin.end()
    expect(await Promise.all([text(child.stdout), text(child.stderr)])).toEqual(['ada\n', ''])
  })

  it('only one of many callers that open a directory at the same time gets it', async () => {
    const location = await newLocation()
    const asked = await Promise.allSettled([
      ...Array.from({ length: 4 }, () => openReplica({ region: 'eu', location })),
      ...Array.from({ length: 3 }, () => openRegionProcess({ region: 'eu', location })),
    ])
    const opened = asked.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
    expect(opened).toHaveLength(1)
    for (const one of asked) if (one.status === 'rejected') expect(String(one.reason)).toMatch(/STORE_LOCKED/)
    await Promise.all(opened.map((one) => one.close()))
    expect(await ownerFiles(location)).toHaveLength(1)
    await open({ location })
  })

  it('a directory stays locked while its row database is briefly closed to grow its buffer', async () => {
    const location = await newLocation()
    const storage = await levelEngine.open(location, 'eu')
    await (storage.rows as unknown as { close(): Promise<void> }).close()
    await forge(location, { pids: 'pid:[1]' })
    await expect(openRegionProcess({ region: 'eu', location })).rejects.toThrow(/STORE_LOCKED/)
    await storage.close()
  })

  it('the error for a locked directory names the owner, its start time and the remedy', async () => {
    const location = await newLocation()
    const before = Date.now()
    const first = await open({ location })
    const refused = (reason: Error) => reason.message
    const ours = await openReplica({ region: 'eu', location }).then(String, refused)
    expect(ours).toContain(`this process (${process.pid}) has had it since `)
    const since = new Date(/since (\S+Z)\./.exec(ours)![1]!).getTime()
    expect(Math.abs(since - before)).toBeLessThan(60_000)
    expect(ours).toContain('sojourn serve')
    const theirs = await openRegionProcess({ region: 'eu', location }).then(String, refused)
    expect(theirs).toContain(`process ${process.pid} on "${hostname()}" has had it since `)
    await first.close()
  })
})

describe('a directory whose owner is gone', () => {
  it('a directory can be opened after its owner was killed', async () => {
    const location = await newLocation()
    const child = await openRegionProcess({ region: 'eu', location })
    await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
    await child.kill()
    await open({ location })
    expect(await ownerFiles(location)).toHaveLength(1)
  })

  it("a directory can be opened after its dead owner's process id was reused by a process that looks the same", async () => {
    const location = await newLocation()
    const own = await open({ location })
    const text = await readFile(join(location, (await ownerFiles(location))[0]!), 'utf8')
    await own.close()
    await writeFile(join(location, (await ownerFiles(location))[0]!), text)
    await (await openRegionProcess({ region: 'eu', location })).close()
  })

  it('a directory can be opened if its lock files are damaged or missing', async () => {
    const location = await newLocation()
    await (await open({ location })).close()
    for (const damage of [(path: string) => writeFile(path, 'nonsense'), rm])
      for (const pattern of [/CURRENT/, /MANIFEST/, /./]) {
        for (const name of await readdir(join(location, 'owner')))
          if (pattern.test(name)) await damage(join(location, 'owner', name))
        await (await open({ location })).close()
      }
  })

  it.skipIf(!hasProc)(
    "a directory can be opened if its dead owner's process id belongs to this or another process",
    async () => {
      const location = await newLocation()
      await leaveOwnerFile(location)
      await forge(location, { started: '1' })
      await (await open({ location })).close()

      const other = spawn(process.execPath, ['-e', 'setInterval(() => {}, 1000)'])
      await once(other, 'spawn')
      await leaveOwnerFile(location)
      await forge(location, { pid: other.pid, started: '1' })
      await (await open({ location })).close()
      // The same process id and start time: that is the owner.
      const stat = await readFile(`/proc/${other.pid}/stat`, 'utf8')
      const started = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19]
      await leaveOwnerFile(location)
      await forge(location, { pid: other.pid, started })
      await refuses(openReplica({ region: 'eu', location }), 'STORE_LOCKED')
      other.kill()
      await once(other, 'exit')
      await open({ location })
    },
  )

  it.each([
    ['the machine was rebooted', { boot: 'another' }],
    ['the owner ran in a container that is gone', { pids: 'pid:[1]' }],
    ['the owner file belongs to another directory', { directory: '1:1' }],
  ])('a directory with a leftover owner file can be opened if %s', async (_, change) => {
    const location = await newLocation()
    await leaveOwnerFile(location)
    await forge(location, { pid: process.ppid, ...change })
    await open({ location })
  })

  it('a directory can be opened if its owner file is truncated or invalid', async () => {
    const location = await newLocation()
    for (const text of ['', '{', 'null', '{"pid":"x"}']) {
      await leaveOwnerFile(location)
      await writeFile(join(location, (await ownerFiles(location))[0]!), text)
      await (await open({ location })).close()
    }
  })

  it('a copy of an open directory can be opened, and so can the old path of a moved one', async () => {
    const location = await newLocation()
    const first = await open({ location })
    const { id } = await first.create({})
    await first.close()
    const second = await open({ location })
    const copy = await newLocation()
    await cp(location, copy, { recursive: true })
    const copied = await open({ location: copy })
    expect(await copied.get(id)).toBeDefined()
    await second.close()
    await rename(location, `${location}.old`)
    await open({ location: `${location}.old` })
    await open({ location })
  })

  it('a directory stays locked while its owner is alive in another container or on another machine', async () => {
    const location = await newLocation()
    const child = await openRegionProcess({ region: 'eu', location })
    await forge(location, { pids: 'pid:[1]', host: 'other' })
    const before = await ownerFiles(location)
    const refused = await openReplica({ region: 'eu', location }).then(String, (error: Error) => error.message)
    expect(refused).toMatch(/^STORE_LOCKED: .* on "other" has had it .* A directory serves one machine/)
    expect(await ownerFiles(location)).toEqual(before)
    await child.kill()
    await open({ location })
  })
})
