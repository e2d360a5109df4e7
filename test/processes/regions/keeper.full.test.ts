/** Apps in processes of their own that share a directory, and the keepers that they start. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { rootCertificates } from 'node:tls'
import type { Health, RegionOptions, RegionStatus, ShardStatus } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { emptyDirectory } from '#support/pages/snippets.js'
import { type MemberProcess, startApp } from '#support/processes/region-member.js'
import { sojourn } from '#support/processes/sojourn-process.js'
import { until } from '#support/until.js'

const secret = 'the secret of all regions of the keepers test'
const CONTAINER = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
const KEYS = { old: Buffer.alloc(32, 1), new: Buffer.alloc(32, 2) }

const statusOf = (app: MemberProcess) => app.call<RegionStatus>('status')
const eventsOf = (app: MemberProcess) => app.call<{ name: string; message?: string }[]>('events')

/** A process that nobody has reaped counts as ended. */
const isRunning = (pid: number): boolean => {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'))
  } catch {
    return false
  }
}

const childrenOf = (pid: number): number[] =>
  isRunning(pid) ? (readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g) ?? []).map(Number) : []

const newRegion = async (more: Partial<RegionOptions> = {}) => {
  const folder = await emptyDirectory()
  const options = { region: 'eu', secret, expectEmpty: true, ...more, location: join(folder, 'store') }
  const apps: MemberProcess[] = []
  onTestFinished(async () => {
    const keepers = apps.flatMap(({ pid }) => childrenOf(pid))
    await Promise.all(apps.map((app) => app.close()))
    await until(() => !keepers.some(isRunning), 'the keepers to end with their parents')
    rmSync(folder, { recursive: true, maxRetries: 10 })
  })
  const open = async (changes: Partial<RegionOptions> = {}, command: string[] = []) => {
    apps.push(await startApp({ ...options, ...changes }, command))
    return apps.at(-1)!
  }
  const serve = async (...args: Parameters<typeof open>) => {
    const app = await open(...args)
    await app.call('serve')
    return app
  }
  return { folder, options, open, serve }
}

/** Waits until a keeper of one of the apps runs all shards. */
const keeperOf = (apps: MemberProcess[], formerPid?: number) =>
  until(async () => {
    for (const parent of apps) {
      const { keeper, shards } = await statusOf(parent)
      if (keeper?.pid && keeper.pid !== formerPid && shards.every(({ process }) => process === keeper.id))
        return { parent, pid: keeper.pid, other: apps.find((app) => app !== parent)! }
    }
    return undefined
  }, 'a keeper to run the shards')

const twoApps = async (more?: Partial<RegionOptions>) => {
  const region = await newRegion(more)
  const apps = [await region.serve(), await region.serve()]
  return { ...region, apps, ...(await keeperOf(apps)) }
}

/** Returns a command under which keepers run this code first. They get the preloaded file of Yarn's Plug'n'Play. */
const preloadInKeepers = (folder: string, code: string): string[] => {
  const file = join(folder, '.pnp.cjs')
  writeFileSync(file, `if (process.argv[1].endsWith('keeper.js')) { ${code} }`)
  return ['env', `NODE_OPTIONS=--require ${file}`]
}

/** Returns a command under which keepers do not load until they are released. */
const holdKeepers = (folder: string) => {
  const [loading, released] = [join(folder, 'loading'), join(folder, 'go')]
  const sleep = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)'
  const wait = `while (fs.existsSync('${loading}') && !fs.existsSync('${released}')) ${sleep}`
  const command = preloadInKeepers(folder, `const fs = require('fs'); fs.writeFileSync('${loading}', ''); ${wait}`)
  const release = () => writeFileSync(released, '')
  onTestFinished(release)
  return { command, isLoading: () => existsSync(loading), release }
}

if (process.platform === 'linux') {
  describe('[KEEPER-1] who has a keeper', () => {
    it('an app with a short job and a command has none, but two lasting processes without servers have one', async () => {
      const region = await newRegion()
      const app = await region.serve()
      const job = await region.open()
      await job.call('create', { n: 0 })
      await pause(1_500)
      await job.call('close')
      await sojourn(['status', '--location', region.options.location])
      expect((await statusOf(app)).keeper).toBeUndefined()
      await keeperOf([app, await region.open()])
      const { stdout } = await sojourn(['status', '--location', region.options.location])
      expect(stdout).toMatch(/ keeper +ready +all /)
      expect(stdout.match(/none: standby/g)).toHaveLength(2)
    })

    it('two apps start none while a process with a role runs the shard, and just one afterwards', async () => {
      const region = await newRegion()
      const owner = await region.serve({ processes: { standby: false } })
      const apps = [await region.serve(), await region.serve()]
      const keeperCount = () => apps.flatMap(({ pid }) => childrenOf(pid)).length
      await pause(4_000)
      expect(keeperCount()).toBe(0)
      await owner.call('close')
      await keeperOf(apps)
      expect(keeperCount()).toBe(1)
    })

    it('with several shards, each app has one, and every shard answers while one app hangs', async () => {
      const region = await newRegion({ shards: 4 })
      const apps = [await region.serve(), await region.serve()] as const
      await until(async () => {
        const [first, second] = await Promise.all(apps.map(statusOf))
        const owners = new Set(second!.shards.map(({ process }) => process))
        return owners.size === 2 && [first!, second!].every(({ keeper }) => keeper?.id && owners.has(keeper.id))
      }, 'two keepers to share the shards')
      await apps[0].call('hang')
      for (let n = 0; n < 20; n++) await apps[1].call('create', { n })
      expect(await apps[1].call('count')).toBe(20)
    })
  })

  it.each(['split', 'move'])(
    '[KEEPER-1] the region has keepers again after a %s by a rolling restart',
    async (kind) => {
      const { folder, options, apps, other, serve } = await twoApps()
      const { id } = await other.call('create', { n: 0 })
      const changes = kind === 'split' ? { shards: 2 } : { location: join(folder, 'next'), movedFrom: options.location }
      const next: MemberProcess[] = []
      for (const app of apps) {
        await app.call('close')
        next.push(await serve(changes))
        await next.at(-1)!.call('add', id)
      }
      await until(async () => {
        const statuses = await Promise.all(next.map(statusOf))
        const isKept = ({ process }: ShardStatus) => process && statuses.some(({ keeper }) => keeper?.id === process)
        // The last app may have started after the move.
        return statuses[0]!.move?.state === 'done' && statuses.every(({ shards }) => shards.every(isKept))
      }, 'keepers in the new location')
      await next[0]!.call('hang')
      expect((await next[1]!.call('add', id)).data).toEqual({ n: 3 })
    },
  )

  it.skipIf(spawnSync(CONTAINER[0]!, [...CONTAINER.slice(1), 'true']).status !== 0)(
    '[KEEPER-1] containers whose apps all have the pid 1 get a keeper, and the next one when its container is killed',
    async () => {
      const { serve } = await newRegion()
      const apps = [await serve({}, CONTAINER), await serve({}, CONTAINER), await serve({}, CONTAINER)]
      const { parent, other } = await keeperOf(apps)
      const { id } = await other.call('create', { n: 0 })
      await parent.close()
      const next = await keeperOf(apps.filter((app) => app !== parent))
      await next.parent.call('hang')
      expect((await next.other.call('add', id)).data).toEqual({ n: 1 })
    },
  )

  it('[KEEPER-1] the apps serve until a keeper that is slow to start is ready', async () => {
    const region = await newRegion()
    const { command, isLoading, release } = holdKeepers(region.folder)
    const apps = [await region.serve({}, command), await region.serve({}, command)] as const
    await until(isLoading, 'a keeper to load')
    const { id } = await apps[0].call('create', { n: 0 })
    for (let n = 1; n <= 20; n++, await pause(100)) {
      expect((await statusOf(apps[0])).shards[0]!.process).toBeDefined()
      expect((await apps[1].call('add', id)).data).toEqual({ n })
    }
    release()
    await keeperOf([...apps])
  })

  it('[PROC-30] the keeper is that of the app, even if a worker without peers has started one before', async () => {
    const { apps: workers, pid, serve } = await twoApps()
    const app = await serve({ peers: { us: null } })
    await keeperOf([app])
    await until(() => !isRunning(pid), "the end of the workers' keeper")
    expect((await statusOf(workers[0]!)).keeper?.whyNone).toContain('does not set peers')
  })

  it("a parent ignores the messages that are not its keeper's, as those of `node --watch`", async () => {
    const region = await newRegion()
    const command = preloadInKeepers(
      region.folder,
      `for (const m of [{ 'watch:require': [] }, [0], null]) process.send(m)`,
    )
    const { other } = await keeperOf([await region.serve({}, command), await region.serve({}, command)])
    expect((await other.call('create', { n: 0 })).data).toEqual({ n: 0 })
  })

  it('a keeper trusts the authorities and uses the proxy of its parent, also after a change', async () => {
    const region = await newRegion()
    const report = join(region.folder, 'report')
    const state = `[require('tls').getCACertificates().length, require('http').globalAgent.options.proxyEnv?.HTTP_PROXY]`
    const write = `require('fs').writeFileSync('${report}', ${state}.join())`
    const proxy = `http://127.0.0.1:${await freePort()}`
    const preload = preloadInKeepers(region.folder, `setInterval(() => ${write}, 20)`)
    const command = [...preload, 'NODE_USE_ENV_PROXY=1', `HTTP_PROXY=${proxy}`]
    const apps = [await region.open({}, command), await region.open({}, command)]
    const trusts = (count: number) =>
      until(() => existsSync(report) && readFileSync(report, 'utf8') === `${count},${proxy}`, `${count} authorities`)
    for (const app of apps) await app.call('trust', rootCertificates.slice(0, 2))
    for (const app of apps) await app.call('serve')
    const { parent } = await keeperOf(apps)
    await trusts(2)
    await parent.call('trust', rootCertificates.slice(0, 1))
    await trusts(1)
  })

  it('SIGUSR1 neither ends a keeper nor opens its debugger', async () => {
    const region = await newRegion()
    const report = join(region.folder, 'report')
    const write = `require('fs').writeFileSync('${report}', String(require('inspector').url()))`
    const code = `process.debugPort = 0; process.on('SIGUSR2', () => setTimeout(() => ${write}, 500))`
    const command = preloadInKeepers(region.folder, code)
    const { pid } = await keeperOf([await region.serve({}, command), await region.serve({}, command)])
    for (const signal of ['SIGUSR1', 'SIGUSR2']) process.kill(pid, signal)
    expect(await until(() => existsSync(report) && readFileSync(report, 'utf8'), 'the report')).toBe('undefined')
  })

  describe('the parent stands for its keeper', () => {
    it('it has the events and metrics, whether it asks for them before or after the start', async () => {
      const region = await newRegion()
      const first = await region.serve()
      await first.call('listen', 'created')
      await first.call('metrics')
      await first.call('create', { n: 0 })
      const second = await region.serve()
      const { id } = await keeperOf([first]).then(() => second.call('create', { n: 1 }))
      await first.call('listen', 'ended')
      await second.call('end', id)
      await until(async () => (await eventsOf(first)).length >= 3, 'the events')
      expect((await eventsOf(first)).map(({ name }) => name)).toEqual(['created', 'created', 'ended'])
      const metrics = await first.call<string>('metrics')
      expect(metrics).toMatch(/^sojourn_sessions_created_total{origin="local",region="eu"} 2$/m)
      expect(metrics).toMatch(/^sojourn_sessions{state="live",region="eu"} 1$/m)
      expect(metrics).toMatch(/^sojourn_shards{region="eu"} 1$/m)
      await until(async () => (await statusOf(first)).sessions === 1, 'the totals')
      expect([await first.call('warnings'), await second.call('warnings')]).toEqual([[], []])
    })

    it('it adds peers and isolates, and may hang without stopping the links', async () => {
      const listen = { host: '127.0.0.1', port: await freePort() }
      const { apps, parent, other } = await twoApps({ listen })
      const { id } = await other.call('create', { n: 0 })
      // Only the peer dials, so the link needs the port.
      for (const app of apps) await app.call('addPeer', 'us', null)
      const us = await (await newRegion({ region: 'us', peers: { eu: `ws://127.0.0.1:${listen.port}` } })).open()
      const reaches = (n: number) =>
        until(async () => (await us.call('get', id).catch(() => undefined))?.data.n === n, `${n} at the peer`)
      await reaches(0)
      for (const app of apps) await app.call('isolate')
      await other.call('add', id)
      await expect(other.call('replicated', { timeout: '1s' })).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
      for (const app of apps) await app.call('rejoin')
      await reaches(1)
      await parent.call('hang')
      await other.call('add', id)
      await reaches(2)
      expect(await other.call<Health>('health')).toEqual({ isHealthy: true })
    })

    it('it replaces the keys, which its next keeper has, too, and a function for keys ends the keeper', async () => {
      const { apps, parent, other, pid, serve } = await twoApps({ encryption: { keys: KEYS, active: 'old' } })
      const { id } = await other.call('create', { n: 0 })
      const encryption = { keys: KEYS, active: 'new' }
      for (const app of [other, parent]) await app.call('rekey', encryption)
      process.kill(pid, 'SIGKILL')
      const next = await keeperOf(apps, pid)
      for (const app of apps) await app.call('rekeyByFunction', encryption)
      expect(isRunning(next.pid)).toBe(false)
      expect((await statusOf(parent)).keeper?.whyNone).toContain('the option encryption.key has code')
      for (const app of apps) await app.call('close')
      const later = await serve({ encryption: { keys: { new: KEYS.new }, active: 'new' } })
      expect((await later.call('get', id)).data).toEqual({ n: 0 })
    })

    it('the keeper fills the archive, and its faults reach the log', async () => {
      const folder = await emptyDirectory()
      onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 10 }))
      const { parent, other, options } = await twoApps({ archive: { to: `file:${folder}` } })
      await other.call('end', (await other.call('create', { n: 0 })).id)
      const isArchived = (name: string) =>
        statSync(join(folder, name)).isFile() && readFileSync(join(folder, name), 'utf8').includes('ended')
      await until(() => readdirSync(folder, { recursive: true, encoding: 'utf8' }).some(isArchived), 'the archive')
      // The keeper and its parent each report this.
      await parent.call('listen', 'fault')
      const shards = readdirSync(options.location).find((name) => /^shards$/i.test(name))!
      rmSync(join(options.location, shards))
      await until(async () => (await eventsOf(parent)).length >= 2, 'two faults')
      await until(async () => (await parent.call<string[]>('warnings')).length >= 2, 'two warnings')
    })
  })

  describe('[KEEPER-4] the end of a keeper', () => {
    it.each(['SIGKILL', 'SIGSTOP'] as const)('after %s, no call fails, and it is replaced', async (signal) => {
      const { apps, parent, other, pid } = await twoApps()
      const { id } = await other.call('create', { n: 0 })
      process.kill(pid, signal)
      expect((await other.call('add', id)).data).toEqual({ n: 1 })
      await keeperOf(apps, pid)
      expect(isRunning(pid)).toBe(false)
      expect(await parent.call('warnings')).toContainEqual(expect.stringContaining('the keeper has ended'))
    })

    it('another app replaces it while its parent hangs', async () => {
      const { parent, other, pid } = await twoApps()
      await parent.call('hang')
      process.kill(pid, 'SIGKILL')
      await keeperOf([other])
    })

    it.each(['kill', 'close'])('it ends at a %s of its parent, and the next one has other options', async (end) => {
      const { parent, other, pid, serve } = await twoApps()
      const { id } = await other.call('create', { n: 0 })
      if (end === 'kill') await parent.close()
      else await parent.call('close')
      await until(() => !isRunning(pid), 'the end of the keeper')
      const session = { merge: ['/cart'] }
      const next = await serve({ session })
      const second = await keeperOf([other])
      await other.call('drain')
      const last = await serve({ session })
      await keeperOf([next, last])
      await other.call('close')
      expect(isRunning(second.pid)).toBe(false)
      expect((await last.call('add', id)).data).toEqual({ n: 1 })
    })

    it.each(['kill', 'close'])(
      'if it is still loading at a %s of its parent, it delays and opens nothing',
      async (end) => {
        const { folder, options, serve } = await newRegion()
        const { command, isLoading, release } = holdKeepers(folder)
        const apps = [await serve({}, command), await serve({}, command)]
        await until(isLoading, 'a keeper to load')
        const keepers = apps.flatMap(({ pid }) => childrenOf(pid))
        try {
          await Promise.all(apps.map((app) => (end === 'kill' ? app.close() : app.call('close'))))
          rmSync(options.location, { recursive: true })
        } finally {
          release()
        }
        await until(() => !keepers.some(isRunning), 'the end of the keeper')
        expect(existsSync(options.location)).toBe(false)
      },
    )

    it('it outlasts a SIGTERM to all processes until its parent has closed, and leaves no file', async () => {
      const { apps, parent, other, pid, options, serve } = await twoApps({ fsync: 'never' })
      process.kill(pid, 'SIGTERM')
      const { id } = await other.call('create', { n: 0 })
      expect((await statusOf(parent)).keeper?.pid).toBe(pid)
      for (const app of apps) await app.call('closeAtSigterm')
      const pids = [pid, ...apps.map((app) => app.pid)]
      for (const each of pids) process.kill(each, 'SIGTERM')
      await until(() => !pids.some(isRunning), 'all processes to end')
      expect(readdirSync(join(options.location, 'processes'))).toEqual([])
      expect((await (await serve()).call('get', id)).data).toEqual({ n: 0 })
    })
  })

  it("a keeper has no secret in its arguments or environment, no preloaded code, and none of its parent's files", async () => {
    const region = await newRegion()
    const [preload, trace] = ['preload.cjs', 'trace'].map((name) => join(region.folder, name))
    writeFileSync(preload!, `if (process.argv[1].endsWith('keeper.js')) require('fs').writeFileSync('${trace}', '')`)
    const command = ['env', `SOJOURN_SECRET=${secret}`, `NODE_OPTIONS=--require ${preload}`]
    const { pid } = await keeperOf([await region.serve({}, command), await region.serve({}, command)])
    for (const file of ['cmdline', 'environ'])
      expect(readFileSync(`/proc/${pid}/${file}`, 'utf8')).not.toContain(secret)
    expect(existsSync(trace!)).toBe(false)
    const files = readdirSync(`/proc/${pid}/fd`)
      .map((fd) => `/proc/${pid}/fd/${fd}`)
      .flatMap((link) => (existsSync(link) ? readlinkSync(link) : []))
    const locks = files.filter((path) => path.endsWith('/LOCK'))
    expect(locks).toEqual([...new Set(locks)])
    expect(files.filter((path) => path.endsWith('(deleted)'))).toEqual([])
  })

  it('an idle app frees its caches once its keeper has the shard', async () => {
    const { serve } = await newRegion()
    const first = await serve()
    const bufferBytes = async () => (await first.call<NodeJS.MemoryUsage>('memory')).arrayBuffers
    for (let n = 0; n < 500; n++) await first.call('create', { text: `${n}`.padEnd(40_000) })
    expect(await bufferBytes()).toBeGreaterThan(20_000_000)
    await keeperOf([first, await serve()])
    await until(async () => (await bufferBytes()) < 10_000_000, 'the caches to be freed')
  })

  it('without room for a keeper, the apps serve, and the status says why', async () => {
    const region = await newRegion({ memory: '100000GB' })
    const apps = [await region.serve(), await region.serve()] as const
    const why = 'its container has too little memory'
    await until(async () => (await statusOf(apps[1])).keeper?.whyNone === why, 'the reason')
    await apps[1].call('create', { n: 0 })
    expect((await sojourn(['status', '--location', region.options.location])).stdout).toContain(why)
  })
}
