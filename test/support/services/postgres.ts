/** A PostgreSQL server for tests, started by test/services/postgres.sh. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { has, output } from '../processes/program.js'
import { ROOT } from '../sources.js'

const SCRIPT = join(ROOT, 'test/services/postgres.sh')
const PATRONI = join(ROOT, 'test/services/patroni.sh')

/** False if the tests must be skipped, which it reports. */
export const hasPostgres = (): Promise<boolean> => has(SCRIPT, ['check'], 'the tests with PostgreSQL')

export const hasPatroni = (): Promise<boolean> => has(PATRONI, ['check'], 'the test of a failover by Patroni')

/** Two servers, of which Patroni lets one take over when the other ends. */
export const startPatroni = async (): Promise<{ url: string; crash(): Promise<void>; stop(): Promise<void> }> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-patroni-'))
  const run = (command: string) => output(PATRONI, [command], { env: { SERVICES_DIR: directory } })
  return {
    url: await run('start'),
    crash: async () => void (await run('crash')),
    async stop() {
      await run('stop')
      await rm(directory, { recursive: true, force: true })
    },
  }
}

export class PostgresServer {
  readonly #directory: string
  /** With user and password. */
  readonly url: string

  private constructor(directory: string, url: string) {
    this.#directory = directory
    this.url = url
  }

  /** @param settings such as `-c`, `fsync=off` */
  static async start(...settings: readonly string[]): Promise<PostgresServer> {
    const directory = await mkdtemp(join(tmpdir(), 'sojourn-postgres-'))
    const url = await output(SCRIPT, ['start', ...settings], { env: { SERVICES_DIR: directory } })
    return new PostgresServer(directory, url)
  }

  /** The folder with its socket and its files. */
  get directory(): string {
    return join(this.#directory, 'postgres')
  }

  get port(): number {
    return Number(new URL(this.url).port)
  }

  get password(): string {
    return decodeURIComponent(new URL(this.url).password)
  }

  /** The URL with changes. */
  at(changes: Partial<Pick<URL, 'host' | 'username' | 'password' | 'pathname' | 'search'>>): string {
    return Object.assign(new URL(this.url), changes).href
  }

  /** Runs a command of the script, and returns what it prints. */
  run(command: 'crash' | 'start' | 'save' | 'restore' | 'standby' | 'promote' | 'stop'): Promise<string> {
    return output(SCRIPT, [command], { env: { SERVICES_DIR: this.#directory } })
  }

  /** Executes SQL as the superuser. */
  async execute(...statements: readonly string[]): Promise<void> {
    const commands = statements.map((sql) => `--command=${sql}`)
    await output('psql', [this.url, '--quiet', '--set=ON_ERROR_STOP=1', ...commands])
  }

  /** The rows of a query as text, with `|` between columns. */
  query(sql: string, url = this.url): Promise<string> {
    return output('psql', [url, '--quiet', '--tuples-only', '--no-align', `--command=${sql}`])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run('stop')
    await rm(this.#directory, { recursive: true, force: true })
  }
}
