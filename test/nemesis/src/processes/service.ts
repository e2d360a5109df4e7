/** A private server, run by a script of test/services. */
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const scriptOf = (service: string): string =>
  fileURLToPath(new URL(`../../../services/${service}.sh`, import.meta.url))

export class Service {
  readonly #script: string
  readonly #directory: string
  #url = ''

  private constructor(script: string, directory: string) {
    this.#script = script
    this.#directory = directory
  }

  static async start(service: string, ...settings: readonly string[]): Promise<Service> {
    const server = new Service(scriptOf(service), await mkdtemp(join(tmpdir(), `sojourn-${service}-`)))
    try {
      server.#url = await server.run('start', ...settings)
      return server
    } catch (error) {
      await server[Symbol.asyncDispose]()
      throw error
    }
  }

  get url(): string {
    return this.#url
  }

  /** See `run_nodes` in test/services/common.sh. */
  async run(command: 'start' | 'crash' | 'save' | 'restore' | 'stop', ...settings: readonly string[]): Promise<string> {
    const env = { ...process.env, SERVICES_DIR: this.#directory }
    const { stdout } = await promisify(execFile)(this.#script, [command, ...settings], { env })
    return stdout.trim()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.run('stop')
    await rm(this.#directory, { recursive: true, force: true })
  }
}
