/** An Express app in one or more processes, with its users. */
import type { AppMethods, AppStore } from './app-process.js'
import { Browser, browse, flawless, type Load } from './browser.js'
import { Child } from './child.js'
import { CALLERS, type Run } from './plan.js'
import { CONTROL } from './results.js'
import { RedisServer } from './servers.js'
import type { Size } from './session-data.js'
import { type ByColumn, type Contender, eachColumn, type Measured, mapColumns, takeTurns } from './turns.js'

export interface Worker {
  readonly child: Child<AppMethods>
  readonly port: number
}

export const startWorker = async (run: Run, store: AppStore): Promise<Worker> => {
  // Users who change regions cause conflicts on purpose.
  const child = new Child<AppMethods>(run, './app-process.js', {
    execArgv: ['--disable-warning=SojournConflictWarning'],
  })
  return { child, port: await child.call('open', store) }
}

/** Logs in users, each at one of the ports. */
export const logIn = (
  run: Run,
  count: number,
  ports: readonly number[],
  timeoutMs = 30_000,
  size?: Size,
): Promise<Browser[]> =>
  Promise.all(
    Array.from({ length: count }, async (_, number) => {
      const browser = new Browser(number, timeoutMs)
      run.defer(() => browser.close())
      await browser.logIn(browser.nextOf(ports), size)
      return browser
    }),
  )

/** The loads of an app, by the name of their row. */
const LOADS = {
  reads: { users: CALLERS, writes: 0 },
  'a fifth writes': { users: CALLERS, writes: 0.2 },
  writes: { users: CALLERS, writes: 1 },
  'writes of one user': { users: 1, writes: 1 },
  'edits of one line': { users: CALLERS, writes: 1, write: 'editCart' },
} as const

export type LoadName = keyof typeof LOADS

export class App {
  /** In the order of their start. So the first one runs the store, if any does. */
  readonly workers: Worker[] = []
  readonly #run: Run
  readonly #store: AppStore
  readonly #servers: Contender['processes']
  #browsers: Browser[] = []

  /** @param servers the processes of the store, if it is not in the app */
  constructor(run: Run, store: AppStore, ...servers: Contender['processes']) {
    this.#run = run
    this.#store = store
    this.#servers = servers
  }

  /** Starts processes until there are this many, and warms them up. */
  async growTo(workers: number): Promise<void> {
    const { warmUpMs, warmUpRequests } = this.#run.plan
    const requests = warmUpRequests * (workers - this.workers.length)
    while (this.workers.length < workers) this.workers.push(await startWorker(this.#run, this.#store))
    if (this.#browsers.length === 0) await this.logIn('cart of 10')
    for (const name of ['edits of one line', 'writes'] as const)
      for (let sent = 0; sent < requests; )
        sent += flawless(await browse({ ...this.load(name), writes: 0.7 }, warmUpMs / 4)).latencies.length
  }

  /** Replaces the users by new ones, whose sessions have this size. */
  async logIn(size: Size): Promise<void> {
    for (const browser of this.#browsers) browser.close()
    this.#browsers = await logIn(this.#run, CALLERS, this.load('reads').ports, undefined, size)
  }

  load(name: LoadName): Load {
    const { users, ...load } = LOADS[name]
    return { browsers: this.#browsers.slice(0, users), ports: this.workers.map(({ port }) => port), ...load }
  }

  contender(name: LoadName): Contender {
    return {
      processes: [...this.workers.map(({ child }) => child), ...this.#servers],
      play: async (roundMs) => {
        const { latencies, ms } = flawless(await browse(this.load(name), roundMs))
        return { count: latencies.length, ms }
      },
    }
  }
}

/** Returns the app on Redis, and its control: the same once more, with its own server. Empty without Redis. */
export const redisApps = async (run: Run, column: string): Promise<ByColumn<App>> => {
  const start = async () => {
    const redis = await RedisServer.start(run)
    return new App(run, { kind: 'redis', port: redis.port }, redis)
  }
  return run.hasRedis ? { [column]: await start(), [CONTROL]: await start() } : {}
}

/** Brings all apps to a number of workers, and measures a row for each load. */
export const compareApps = async (
  run: Run,
  apps: ByColumn<App>,
  { title, workers, loads }: { title: string; workers: number; loads: readonly LoadName[] },
): Promise<Measured[]> => {
  run.say(`${title}: warming up`)
  await eachColumn(apps, (app) => app.growTo(workers))
  const measured: Measured[] = []
  for (const load of loads) {
    const contenders = mapColumns(apps, (app) => app.contender(load))
    measured.push(await takeTurns(run, `${title}: ${load}`, contenders, run.plan.appRoundMs))
  }
  return measured
}
