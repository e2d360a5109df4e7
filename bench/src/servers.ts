/** Starts private servers on this machine: Redis, PostgreSQL and `sojourn serve`. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { promisify } from 'node:util'
import { freePort } from '../../test/nemesis/dist/free-port.js'
import { Child, own } from './child.js'
import { ROOT } from './machine.js'
import { packedUrl } from './packed.js'
import type { Run } from './plan.js'
import { TOUCH_GRANULARITY_MS } from './renewals.js'
import { IDLE_TIMEOUT_MS, numberedId, SECRET, sessionData } from './session-data.js'
import { until } from './until.js'

export const outputOf = async (program: string, args: readonly string[], env = process.env): Promise<string> =>
  (await promisify(execFile)(program, args, { env })).stdout.trim()

/** For servers whose port must be known before they start. */
export const freePorts = (count: number): Promise<number[]> => Promise.all(Array.from({ length: count }, freePort))

export const listening = (name: string, server: ChildProcess, port: number): Promise<void> =>
  until(`${name} to listen`, async () => {
    if (server.exitCode !== null) throw new Error(`${name} ended with ${server.exitCode}`)
    const socket = connect(port, '127.0.0.1')
    return once(socket, 'connect')
      .then(
        () => true,
        () => false,
      )
      .finally(() => socket.destroy())
  })

/** As durable as Sojourn's default. A replica gets its initial sync at once, not after five seconds. */
export const REDIS_SETTINGS = [
  '--save',
  '',
  '--appendonly',
  'yes',
  '--appendfsync',
  'everysec',
  '--repl-diskless-sync-delay',
  '0',
]

const PIPED_COMMANDS = 1_000

export class RedisServer {
  readonly process: ChildProcess
  readonly port: number

  private constructor(process: ChildProcess, port: number) {
    this.process = process
    this.port = port
  }

  /** Resolves when it has loaded the data of its directory, or of its primary. */
  static async start(run: Run, name = 'redis', primaryPort?: number): Promise<RedisServer> {
    const directory = join(run.directory, name)
    mkdirSync(directory, { recursive: true })
    const [port] = await freePorts(1)
    const role = primaryPort === undefined ? [] : ['--replicaof', '127.0.0.1', String(primaryPort)]
    const args = ['--bind', '127.0.0.1', '--port', String(port), '--dir', directory, ...REDIS_SETTINGS, ...role]
    const redis = new RedisServer(own(run, spawn('redis-server', args, { stdio: 'ignore' })), port!)
    await listening('redis-server', redis.process, redis.port)
    await until(
      'Redis to load its data',
      async () => !/^(loading:1|master_link_status:down)/m.test(await redis.#info()),
    )
    return redis
  }

  get #address(): string[] {
    return ['-h', '127.0.0.1', '-p', String(this.port)]
  }

  #command(...words: string[]): Promise<string> {
    return outputOf('redis-cli', [...this.#address, ...words])
  }

  #info(): Promise<string> {
    return this.#command('info')
  }

  /** The sum of these figures of `INFO`. */
  async figure(...names: string[]): Promise<number> {
    const info = await this.#info()
    return names.reduce((sum, name) => sum + Number(new RegExp(`^${name}:(\\S+)`, 'm').exec(info)?.[1]), 0)
  }

  /** Includes the forks that have ended, which rewrite the append-only file or write a replica's copy. */
  async cpuMs(): Promise<number> {
    return (
      1_000 * (await this.figure('used_cpu_user', 'used_cpu_sys', 'used_cpu_user_children', 'used_cpu_sys_children'))
    )
  }

  /** Turns off the rewrites of the append-only file, which would fall into a measurement by chance. */
  async stopRewrites(): Promise<void> {
    await this.#command('config', 'set', 'auto-aof-rewrite-percentage', '0')
  }

  /** Stores numbered sessions, much faster than a client would, and rewrites the append-only file for the last time. */
  async seedNumbered(count: number): Promise<void> {
    await this.stopRewrites()
    const piping = promisify(execFile)('redis-cli', [...this.#address, '--pipe'])
    const command = (number: number) =>
      `SET sess:${numberedId(number)} '${JSON.stringify(sessionData(number))}' PX ${IDLE_TIMEOUT_MS}\r\n`
    const batches = function* () {
      for (let from = 0; from < count; from += PIPED_COMMANDS)
        yield Array.from({ length: Math.min(PIPED_COMMANDS, count - from) }, (_, index) => command(from + index)).join(
          '',
        )
    }
    await Promise.all([pipeline(batches, piping.child.stdin!), piping])
    await this.rewrite()
  }

  /** Rewrites the append-only file. */
  async rewrite(): Promise<void> {
    await this.#command('bgrewriteaof')
    await until('Redis to rewrite its file', async () => (await this.figure('aof_rewrite_in_progress')) === 0)
  }
}

/** Runs a script of test/services, and returns its output. */
export const serviceScript = (run: Run, name: string, ...command: string[]): Promise<string> => {
  // With CI or INSTALL, the script would install the service.
  const env = { ...process.env, SERVICES_DIR: run.directory, CI: '', INSTALL: '' }
  return outputOf(join(ROOT, `test/services/${name}.sh`), command, env)
}

/** @returns the address; undefined if PostgreSQL is not installed */
export const startPostgres = async (run: Run, settings: readonly string[] = []): Promise<string | undefined> => {
  const script = (...command: string[]) => serviceScript(run, 'postgres', ...command)
  if ((await script('check').catch(() => undefined)) === undefined) return undefined
  const started = script('start', ...settings)
  run.defer(() => started.catch(() => {}).then(() => script('stop')))
  // Otherwise, Sojourn would use the TLS that the server offers, and connect-pg-simple would not.
  return `${await started}?sslmode=disable`
}

type Flags = Record<string, unknown>

/** The flags of a server whose app gets renewals. */
export const RENEWAL_FLAGS = { 'session-touch-granularity': `${TOUCH_GRANULARITY_MS}ms` }

const serve = (run: Run, flags: Flags, env: NodeJS.ProcessEnv): Child =>
  new Child(run, packedUrl(run.checkout ?? ROOT, 'bin/sojourn.js'), {
    args: ['serve', '--log-level=error', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)],
    env,
    execArgv: ['--import', new URL('./server-preload.js', import.meta.url).href],
  })

/** Runs the command `sojourn serve` on the database of an app, whose shards it runs. */
export const startOwner = async (
  run: Run,
  app: Record<'region' | 'location' | 'secret', string>,
  more: Flags = {},
): Promise<Child> => {
  const [port] = await freePorts(1)
  const flags = { region: app.region, 'processes-host': '127.0.0.1', 'admin-port': port, 'links-port': 0, ...more }
  const child = serve(run, flags, { SOJOURN_LOCATION: app.location, SOJOURN_SECRET: app.secret })
  await listening('sojourn serve', child.process, port!)
  await until('sojourn serve to be ready', async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).ok)
  return child
}

/** Runs the command `sojourn serve`, with a port for clients and one for Redis's protocol. */
export const startSojourn = async (run: Run, name: string, more: Flags = {}) => {
  const [clientsPort, redisPort] = (await freePorts(2)) as [number, number]
  const token = randomBytes(24).toString('hex')
  const flags = {
    region: 'eu',
    data: join(run.directory, name),
    'clients-port': clientsPort,
    'redis-port': redisPort,
    'admin-port': 0,
    ...more,
  }
  const child = serve(run, flags, { SOJOURN_SECRET: SECRET, SOJOURN_TOKENS: `bench:write:${token}` })
  for (const port of [clientsPort, redisPort]) await listening('sojourn serve', child.process, port)
  return { child, url: `ws://127.0.0.1:${clientsPort}`, redisPort, token }
}
