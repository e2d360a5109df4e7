/** The machines of docs/guide/regions.md as folders of this one, each with its instances and its load balancer. */
import { spawn } from 'node:child_process'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePort } from '../free-port.js'
import { BARE_ENV } from '../processes/bare-env.js'
import { outputOf, withoutNotice } from '../processes/child-output.js'
import { output } from '../processes/program.js'
import { until } from '../until.js'
import { emptyDirectory } from './snippets.js'

/** The health checks of the page's HAProxy: `inter 1s fall 3`. */
const CHECK_EVERY_MS = 1_000
const CHECKS_TO_FALL = 3

export interface Cluster {
  readonly secret: string
  /** The port that stands for 7400 in each region. */
  readonly linkPorts: Readonly<Record<string, number>>
}

interface Instance {
  readonly url: string
  failedChecks: number
  /** Resolves with the exit code. */
  stop(signal: NodeJS.Signals): Promise<number | null>
}

/** Resolves with true if the instance is healthy. Like a load balancer, it connects anew for each check. */
const check = async (instance: Instance): Promise<boolean> => {
  const response = await fetch(`${instance.url}/health`, { headers: { connection: 'close' } }).catch(() => undefined)
  instance.failedChecks = response?.ok ? 0 : instance.failedChecks + 1
  return instance.failedChecks === 0
}

export class Machine {
  readonly region: string
  readonly folder: string
  /** The output of the instances that have ended. */
  printed = ''
  readonly #cluster: Cluster
  readonly #instances = new Set<Instance>()
  #sentCount = 0

  private constructor(region: string, folder: string, cluster: Cluster) {
    this.region = region
    this.folder = folder
    this.#cluster = cluster
  }

  static async create(region: string, cluster: Cluster): Promise<Machine> {
    const machine = new Machine(region, await emptyDirectory(), cluster)
    const checks = setInterval(() => machine.#instances.forEach(check), CHECK_EVERY_MS)
    onTestFinished(async () => {
      clearInterval(checks)
      await machine.kill()
      await rm(machine.folder, { recursive: true })
    })
    await mkdir(join(machine.folder, 'lib'))
    return machine
  }

  /** Replaces the paths, hosts and ports of the pages with those of this machine. */
  localize(text: string): string {
    const { linkPorts } = this.#cluster
    return text
      .replaceAll('/var/lib/shop', join(this.folder, 'lib'))
      .replace("host: '0.0.0.0', port: 7400", `host: '127.0.0.1', port: ${linkPorts[this.region]}`)
      .replace(/\$\{name\}\.shop\.example:7400/, `localhost:\${${JSON.stringify(linkPorts)}[name]}`)
  }

  shell(script: string): Promise<string> {
    return output('timeout', ['120', 'sh', '-ec', this.localize(script)], { cwd: this.folder })
  }

  install(app: string): Promise<void> {
    return writeFile(join(this.folder, 'app.mjs'), this.localize(app))
  }

  async start(): Promise<void> {
    await Promise.all([this.#startInstance(), this.#startInstance()])
  }

  /** The steps of "Restart" in docs/guide/production.md. */
  async restart(): Promise<void> {
    for (const instance of [...this.#instances]) {
      expect(await instance.stop('SIGTERM'), this.printed).toBe(0)
      await this.#startInstance()
    }
  }

  async kill(): Promise<void> {
    await Promise.all([...this.#instances].map((instance) => instance.stop('SIGKILL')))
  }

  /** Sends a request through the load balancer, which never repeats one. */
  async fetch(path: string, init: RequestInit): Promise<Response> {
    const healthy = [...this.#instances].filter(({ failedChecks }) => failedChecks < CHECKS_TO_FALL)
    if (healthy.length === 0) throw new Error(`${this.region} has no healthy instance`)
    return fetch(healthy[this.#sentCount++ % healthy.length]!.url + path, init)
  }

  async #startInstance(): Promise<void> {
    const PORT = String(await freePort())
    const settings = { NODE_ENV: 'production', REGION: this.region, SOJOURN_SECRET: this.#cluster.secret }
    const env = { ...BARE_ENV, ...settings, HOST: '127.0.0.1', PORT }
    const child = spawn(process.execPath, ['app.mjs'], { cwd: this.folder, env })
    const ended = outputOf(child).ended.then(({ code, stdout, stderr }) => {
      this.#instances.delete(instance)
      this.printed += withoutNotice(stdout + stderr)
      return code
    })
    const stop = (signal: NodeJS.Signals) => {
      child.kill(signal)
      return ended
    }
    const instance = { url: `http://127.0.0.1:${PORT}`, failedChecks: CHECKS_TO_FALL, stop }
    this.#instances.add(instance)
    await until(() => {
      if (!this.#instances.has(instance)) throw new Error(`an instance of ${this.region} has ended:\n${this.printed}`)
      return check(instance)
    }, `a healthy instance in ${this.region}`)
  }
}
