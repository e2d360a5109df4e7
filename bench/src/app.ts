/** An Express app in one or more processes, with its users. */

import type { AppMethods, AppStore } from './app-process.js'
import { Browser, browse, checkRenewals, flawless, type Load } from './browser.js'
import { Child } from './child.js'
import { inContainer } from './container.js'
import { processCpuMs, residentBytes } from './footprint.js'
import { ROOT } from './machine.js'
import { CALLERS, MIX, type Run } from './plan.js'
import { CONTROL, type Row } from './results.js'
import { RedisServer } from './servers.js'
import type { Size } from './session-data.js'
import { type ByColumn, type Contender, type Measured, mapColumns, present, type Timed, takeTurns } from './turns.js'
import { until } from './until.js'

export interface Worker {
  readonly child: Child<AppMethods>
  readonly port: number
}

export const startWorker = async (
  run: Run,
  store: AppStore,
  { containerBytes, hasRenewals = false }: { containerBytes?: number; hasRenewals?: boolean } = {},
): Promise<Worker> => {
  // Users who change regions cause conflicts on purpose.
  const execArgv = ['--disable-warning=SojournConflictWarning']
  const options = containerBytes === undefined ? { execArgv } : inContainer(run, containerBytes, execArgv)
  const child = new Child<AppMethods>(run, './app-process.js', { ...options, args: [run.checkout ?? ROOT] })
  return { child, port: await child.call('open', store, hasRenewals) }
}

/** Opens browsers, and logs in their users, each at one of the ports. */
export const logIn = (
  run: Run,
  count: number,
  ports: readonly number[],
  timeoutMs = 30_000,
  { size, users = count }: { size?: Size; users?: number } = {},
): Promise<Browser[]> =>
  Promise.all(
    Array.from({ length: count }, async (_, number) => {
      const browser = new Browser(number, timeoutMs)
      run.defer(() => browser.close())
      for (let user = number; user < users; user += count) await browser.logIn(browser.nextOf(ports), size)
      return browser
    }),
  )

const MEMORY_SAMPLE_MS = 250

/** The loads of an app, by the name of their row. */
const LOADS = {
  'mixed requests': MIX,
  'mixed requests of 2,000 users': { ...MIX, users: 2_000 },
  reads: { writes: 0 },
  'reads that renew the session': { writes: 0, renewals: 1 },
  writes: { writes: 1 },
  'cart edits': { writes: 0, edits: 1 },
  'reads of 64 users': { writes: 0, users: CALLERS },
  'writes of 64 users': { writes: 1, users: CALLERS },
  'cart edits of 64 users': { writes: 0, edits: 1, users: CALLERS },
  'writes of one user': { writes: 1, users: 1 },
} satisfies Record<string, Pick<Load, 'users' | 'writes' | 'edits' | 'renewals'>>

export type LoadName = keyof typeof LOADS

export class App {
  /** In the order of their start. */
  readonly workers: Worker[] = []
  readonly #run: Run
  readonly #store: AppStore
  /** The highest memory so far of all workers together, and of the store's server. */
  readonly peakBytes = { workers: 0, servers: 0 }
  /** The processes of the store, including the keeper of several workers on a directory. */
  readonly #servers: Timed[]
  #browsers: Browser[] = []

  /** @param servers the processes of the store, if it is not in the app */
  constructor(run: Run, store: AppStore, ...servers: Timed[]) {
    this.#run = run
    this.#store = store
    this.#servers = servers
    const sampling = setInterval(() => {
      this.#sampleMemory(
        'workers',
        this.workers.map(({ child }) => child),
      )
      this.#sampleMemory('servers', servers)
    }, MEMORY_SAMPLE_MS)
    run.defer(() => clearInterval(sampling))
  }

  #sampleMemory(of: 'workers' | 'servers', all: readonly Timed[]): void {
    const bytes = all.reduce((sum, { process }) => sum + residentBytes(process), 0)
    this.peakBytes[of] = Math.max(this.peakBytes[of], bytes)
  }

  /** Starts processes until there are this many, and warms them up. It yields between its stages, for {@link growApps}. */
  async *growTo(workers: number, users = this.#run.plan.sessions): AsyncGenerator<void> {
    const { warmUpMs, warmUpRequests } = this.#run.plan
    // So few users never pause.
    const hasRenewals = users > CALLERS
    const requests = warmUpRequests * (workers - this.workers.length)
    while (this.workers.length < workers) this.workers.push(await startWorker(this.#run, this.#store, { hasRenewals }))
    if (workers > 1 && this.#servers.length === 0) await this.#addKeeper()
    yield
    const isNew = this.#browsers.length === 0
    if (isNew) this.#browsers = await this.logIn('cart of 10', users)
    const warmUp = async (load: Load, count: number) => {
      for (let sent = 0; sent < count;) sent += flawless(await browse(load, warmUpMs / 4)).latencies.length
    }
    yield
    await warmUp({ ...this.load('reads of 64 users'), writes: 0.35, edits: 0.35 }, requests)
    yield
    // As many requests as users, so that the caches fill.
    await warmUp(
      { ...this.load('mixed requests'), ...(!hasRenewals && { renewals: 0 }) },
      Math.max(requests, isNew ? users : 0),
    )
    // The other stores renew a session at every read.
    const isSojourn = this.#store.kind !== 'redis' && this.#store.kind !== 'connect-pg-simple'
    if (hasRenewals && isSojourn) await checkRenewals(this.load('mixed requests'))
  }

  /** Waits until a keeper runs the store, if that is in a directory, and counts it as the store's server. */
  async #addKeeper(): Promise<void> {
    if (!('options' in this.#store) || String(this.#store.options.location).includes('://')) return
    let pid: number | undefined
    await until('a keeper to run the store', async () => {
      pid = (await Promise.all(this.workers.map(({ child }) => child.call('keeperPid')))).find(Boolean)
      return pid !== undefined
    })
    this.#servers.push({ process: { pid }, cpuMs: async () => processCpuMs({ pid }) })
  }

  /** Logs in further users, whose sessions have this size. */
  logIn(size: Size, users: number): Promise<Browser[]> {
    return logIn(this.#run, CALLERS, this.load('reads').ports, undefined, { size, users })
  }

  load(name: LoadName, browsers = this.#browsers): Load {
    const load: Pick<Load, 'users' | 'writes'> = LOADS[name]
    return { browsers: browsers.slice(0, load.users), ports: this.workers.map(({ port }) => port), ...load }
  }

  /** @param browsers those of {@link logIn}. Default: the app's usual users */
  contender(name: LoadName, browsers?: Browser[]): Contender {
    const callers = this.workers.map(({ child }) => child)
    return {
      ...(browsers && { store: this }),
      callers,
      processes: [...callers, ...this.#servers],
      play: async (roundMs) => {
        const { latencies, ms } = flawless(await browse(this.load(name, browsers), roundMs))
        return { count: latencies.length, ms }
      },
    }
  }
}

/** Returns the app on Redis, and its control: the same once more, with its own server. Empty without Redis. */
export const redisApps = async (run: Run, column: string): Promise<ByColumn<App>> => {
  const start = async (name: string) => {
    const redis = await RedisServer.start(run, name)
    return new App(run, { kind: 'redis', port: redis.port }, redis)
  }
  if (!run.hasRedis) return {}
  return { [column]: await start('app-redis'), [CONTROL]: run.isHeadlines ? undefined : await start('control-redis') }
}

/**
 * Brings all apps to a number of workers, and warms them up together. One that was ready early would be slower, because
 * V8 shrinks the heap of an idle process.
 */
export const growApps = async (apps: ByColumn<App>, workers: number, users?: number): Promise<void> => {
  const warmUps = present(apps).map(([, app]) => app.growTo(workers, users))
  for (let isDone = false; !isDone;)
    isDone = (await Promise.all(warmUps.map((stages) => stages.next()))).every(({ done }) => done)
}

/** Brings all apps to a number of workers, and measures a row for each load. */
export const compareApps = async (
  run: Run,
  apps: ByColumn<App>,
  { title, workers, loads }: { title: string; workers: number; loads: readonly LoadName[] },
): Promise<Measured[]> => {
  run.say(`${title}: warming up`)
  await growApps(apps, workers)
  const measured: Measured[] = []
  for (const load of loads) {
    const contenders = mapColumns(apps, (app) => app.contender(load))
    measured.push(await takeTurns(run, `${title}: ${load}`, contenders, run.plan.appRoundMs))
  }
  return measured
}

/** Returns the row of the peak memory so far of the app's processes and the store's server together. */
export const totalMemoryRow = (name: string, apps: ByColumn<App>): Row => ({
  name,
  unit: 'B',
  values: mapColumns(apps, ({ peakBytes }) => peakBytes.workers + peakBytes.servers),
})

/** Returns the rows of the peak memory so far: of the app's processes, and of Redis or Sojourn's server. */
export const memoryRows = (title: string, apps: ByColumn<App>): Row[] =>
  (['workers', 'servers'] as const).map((of) => ({
    name: `${title}: peak memory of ${of === 'workers' ? 'the app' : "the store's server"}`,
    unit: 'B',
    values: mapColumns(apps, ({ peakBytes }) => peakBytes[of] || undefined),
  }))
