import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { ROOT } from '../app/instance.js'
import { pause } from '../pause.js'
import type { TcpProxy } from '../proxy.js'
import type { DayDatabase } from './database.js'
import type { Deployment } from './deployment.js'

/** The instances run the shards, or two servers do. docs/operations/databases.md has both set-ups. */
export const SETUPS = ['embedded', 'servers'] as const
export type Setup = (typeof SETUPS)[number]

export interface Scene {
  readonly database: DayDatabase
  /** Sojourn's apps, and then the rival, unless the day is about servers. */
  readonly apps: readonly Deployment[]
}

export interface Day {
  readonly what: string
  /** The day is skipped for a database without this fault. */
  readonly needs?: 'readOnly' | 'full'
  /** Set if the day can happen to only one of Sojourn's set-ups. */
  readonly setup?: Setup
  /** True if Sojourn's instances share a directory. The rival still uses the database. */
  readonly usesDirectory?: boolean
  /** Requests a second, if not the usual rate. */
  readonly rate?: number
  /** True if some users of Sojourn's apps cancel slow requests. */
  readonly hasCancelledClicks?: boolean
  /** Further variables for the processes. */
  readonly env?: NodeJS.ProcessEnv
  /** Runs after the logins, and before requests count. */
  readonly prepare?: (scene: Scene) => Promise<unknown>
  readonly play: (scene: Scene) => Promise<unknown>
}

const FAULT_MS = 20_000
/** The proxy adds up to 30 %. */
const SLOW_MS = 1_540

/** Longer than the timeout of a call, as a large export or a heap snapshot takes. */
const BLOCKED_MS = 12_000
/** The time from SIGTERM until the kill. */
const GRACE_MS = 15_000
/** These stalls are too short to lose a lease, and make it four times as long. */
const LAST_STALLS_MS = [2_500, 2_500, 2_500, 2_500]
const BETWEEN_STALLS_MS = 600

const during = async (end: () => unknown, ms = FAULT_MS): Promise<void> => {
  await pause(ms)
  await end()
}

const switched = (fault: 'readOnly' | 'full'): Pick<Day, 'needs' | 'play'> => ({
  needs: fault,
  async play({ database: { kind, service } }) {
    await kind[fault]!(service.url, true)
    await during(() => kind[fault]!(service.url, false))
  },
})

const inEachApp =
  (play: (app: Deployment) => Promise<unknown>): Day['play'] =>
  ({ apps }) =>
    Promise.all(apps.map(play))

const withServers = (play: (app: Deployment) => Promise<unknown>): Pick<Day, 'setup' | 'play'> => ({
  setup: 'servers',
  play: ({ apps: [app] }) => play(app!),
})

const stall = (proxy: TcpProxy, ms: number): Promise<void> => {
  proxy.stall()
  return during(() => proxy.flow(), ms)
}

const starve = (app: Deployment) =>
  Promise.all(app.backends.map(({ instance }, number) => instance.starve(2 * FAULT_MS, 3 * number)))

const SCRIPT = `
  import { openRegion } from '@sojourn/region'
  const { DATABASE_URL: location, SOJOURN_SECRET: secret } = process.env
  const sessions = await openRegion({ region: 'eu', location, secret, processes: { host: '127.0.0.1' } })
  await sessions.count()
  setTimeout(() => process.exit(), 3000)`

const runScript = ({ env }: Deployment) =>
  promisify(execFile)(process.execPath, ['--input-type=module', '--eval', SCRIPT], { cwd: ROOT, env })

export const DAYS: { readonly [name: string]: Day } = {
  slow: {
    what: 'The database answers in 1.5 to 2 s',
    play: ({ database }) => during(database.proxy.spoil('back', { kind: 'delay', ms: SLOW_MS }), 2 * FAULT_MS),
  },
  silent: {
    what: 'The database is silent',
    play: ({ database }) => stall(database.proxy, FAULT_MS),
  },
  refusing: {
    what: 'The database refuses connections',
    play({ database: { proxy } }) {
      proxy.cut()
      return during(() => proxy.heal())
    },
  },
  'read-only': { what: 'The database is read-only', ...switched('readOnly') },
  full: { what: 'The database is full', ...switched('full') },
  restarted: {
    what: 'The database crashes, and restarts at once',
    play: ({ database: { service } }) => service.run('crash').then(() => service.run('start')),
  },
  'set-back': {
    what: 'The database is set back to a backup',
    prepare: ({ database }) => database.service.run('save'),
    play: ({ database }) => during(() => database.service.run('restore'), FAULT_MS / 2),
  },
  late: {
    what: 'The instances start before the database',
    async play({ database: { proxy }, apps }) {
      await Promise.all(apps.map((app) => app.killAll()))
      proxy.cut()
      for (const app of apps) await Promise.all([app.add(), app.add(), app.addServers()])
      await during(() => proxy.heal())
    },
  },
  starved: { what: 'Both instances get 3 % of a core, and stall for up to 3 s', rate: 2, play: inEachApp(starve) },
  overload: {
    what: 'Both instances get twice the requests that they can handle',
    rate: 10,
    hasCancelledClicks: true,
    env: { NODE_OPTIONS: `--import ${new URL('./slow-handlers.js', import.meta.url)}` },
    play: inEachApp(({ backends }) => {
      const toggle = () => backends.map(({ instance }) => instance.signal('SIGHUP'))
      toggle()
      return during(toggle, 1.5 * FAULT_MS)
    }),
  },
  frozen: {
    what: 'An instance is frozen',
    play: inEachApp(({ backends: [first] }) => first!.instance.freeze(FAULT_MS)),
  },
  blocked: {
    what: 'The first worker on a shared directory is blocked for 12 s',
    setup: 'embedded',
    usesDirectory: true,
    play: inEachApp(({ backends: [first] }) => first!.instance.freeze(BLOCKED_MS)),
  },
  killed: { what: 'An instance is killed', play: inEachApp((app) => app.kill(app.backends[0]!)) },
  stalled: {
    what: 'An instance stalls four times, and is then killed',
    play: inEachApp(async (app) => {
      const first = app.backends[0]!
      for (const ms of LAST_STALLS_MS) await first.instance.freeze(ms).then(() => pause(BETWEEN_STALLS_MS))
      await app.kill(first)
    }),
  },
  stream: {
    what: 'An instance with an open event stream is stopped, and killed after 15 s',
    play: inEachApp(async (app) => {
      const first = app.backends[0]!
      await first.instance.openStream()
      first.instance.signal('SIGTERM')
      await during(() => app.kill(first), GRACE_MS)
    }),
  },
  'one-way': {
    what: 'One instance can no longer call the other',
    play: inEachApp(({ backends: [first] }) => stall(first!.inbound, 2 * FAULT_MS)),
  },
  newcomer: {
    what: 'Nobody can call a new instance',
    play: inEachApp(async (app) => {
      const { inbound } = await app.add()
      inbound.stall()
      await pause(FAULT_MS)
    }),
  },
  script: {
    what: 'A script opens the region, and exits after 3 s',
    play: ({ apps }) => Promise.all(apps.slice(0, -1).map(runScript)),
  },
  'servers-deployed': {
    what: 'The servers are restarted, one at a time',
    ...withServers(async (app) => {
      for (const server of [...app.servers]) {
        await app.stopServer(server, 'SIGTERM')
        await app.addServer()
        await app.ready()
      }
    }),
  },
  'server-killed': { what: 'A server is killed', ...withServers((app) => app.stopServer(app.servers[0]!, 'SIGKILL')) },
  'server-frozen': {
    what: 'A server is frozen',
    ...withServers(({ servers: [first] }) => first!.instance.freeze(FAULT_MS)),
  },
  'server-cut': {
    what: 'Nobody can call one server, which still reaches the database',
    ...withServers(({ servers: [first] }) => stall(first!.inbound, 2 * FAULT_MS)),
  },
  'no-server': {
    what: 'Both servers are killed, and start again after 20 s',
    ...withServers((app) => app.killServers().then(() => during(() => app.addServers()))),
  },
}
