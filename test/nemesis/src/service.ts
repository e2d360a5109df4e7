/** A private server, run by a script of test/services. */

import { execFile, execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { atExit } from './cleanup.js'

export const scriptOf = (service: string): string =>
  fileURLToPath(new URL(`../../services/${service}.sh`, import.meta.url))

export class Service {
  readonly #script: string
  readonly #directory: string
  readonly #withdrawCleanup: () => void
  #url = ''

  private constructor(script: string, directory: string) {
    this.#script = script
    this.#directory = directory
    this.#withdrawCleanup = atExit(() => {
      execFileSync(script, ['stop'], { env: { ...process.env, SERVICES_DIR: directory } })
      rmSync(directory, { recursive: true, force: true })
    })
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
    this.#withdrawCleanup()
    await rm(this.#directory, { recursive: true, force: true })
  }
}
