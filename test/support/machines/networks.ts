/**
 * The machines of a test, in two forms. On a `LoopbackNetwork`, a machine is only an address of this one. On a
 * `NamespaceNetwork`, it is a network namespace on a private bridge, which has no route to this machine or beyond it.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freePort } from '../free-port.js'
import { has, output } from '../processes/program.js'
import type { PostgresServer } from '../services/postgres.js'

export interface Host {
  /** Its address for the other machines. */
  readonly address: string
  /** The words before a command that runs it on this machine. */
  readonly launcher: readonly string[]
  /** The variables with which an app listens here, so that the test reaches it at `port` of 127.0.0.1. */
  readonly env: NodeJS.ProcessEnv
  readonly port: number
  /** Makes the machine silent, so that others learn nothing of the end of its processes. */
  unplug(): Promise<void>
}

export interface MachineNetwork {
  /** An address at which no machine answers. */
  readonly nowhere: string
  addHost(): Promise<Host>
  /** Returns the URL at which the machines reach a database. */
  urlOf(database: PostgresServer): Promise<string>
}

export class LoopbackNetwork implements MachineNetwork {
  readonly nowhere = '127.0.0.2'
  #hostCount = 0

  async addHost(): Promise<Host> {
    const address = `127.0.0.${3 + this.#hostCount++}`
    return { address, launcher: [], env: {}, port: await freePort(), unplug: async () => {} }
  }

  async urlOf({ url }: PostgresServer): Promise<string> {
    return url
  }
}

/** False if the tests must be skipped, which it reports. They need root, `unshare`, `nsenter` and `ip`. */
export const hasNamespaces = (): Promise<boolean> =>
  has(
    'unshare',
    ['--net', 'sh', '-ec', 'nsenter --version; ip link add type bridge'],
    'the tests with network namespaces',
  )

/** The bridge's addresses are from the range that RFC 5737 reserves for examples. */
const SUBNET = '192.0.2'
const ROUTER = `${SUBNET}.1`
const APP_PORT = 3000

const launcherOf = ({ pid }: ChildProcess) => ['nsenter', '--target', String(pid), '--net']

const shellIn = (namespace: ChildProcess, script: string) => {
  const [program, ...args] = launcherOf(namespace)
  return output(program!, [...args, 'sh', '-ec', script])
}

/** The namespaces have no names, and end with their processes. So two runs cannot collide, and none leaves one behind. */
export class NamespaceNetwork implements MachineNetwork {
  readonly nowhere = `${SUBNET}.2`
  readonly #router: ChildProcess
  #lastCommand: Promise<unknown> = Promise.resolve()
  #hostCount = 0

  private constructor(router: ChildProcess) {
    this.#router = router
  }

  static async create(): Promise<NamespaceNetwork> {
    const args = ['--net', process.execPath, join(import.meta.dirname, 'router.mjs')]
    const router = spawn('unshare', args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    onTestFinished(() => void router.kill())
    await once(router, 'message')
    // Without a MAC address of its own, a bridge would change it as machines come and go.
    await shellIn(
      router,
      `ip link add bridge0 address 02:00:00:00:00:01 type bridge
      ip address add ${ROUTER}/24 dev bridge0
      ip link set bridge0 up`,
    )
    return new NamespaceNetwork(router)
  }

  async addHost(): Promise<Host> {
    const number = 3 + this.#hostCount++
    const [address, cable] = [`${SUBNET}.${number}`, `cable${number}`]
    // This shell keeps the namespace until its input ends.
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; read line'])
    onTestFinished(() => void holder.kill())
    await once(holder.stdout, 'data')
    await shellIn(
      this.#router,
      `ip link add ${cable} type veth peer name eth0 netns ${holder.pid}; ip link set ${cable} master bridge0 up`,
    )
    await shellIn(holder, `ip link set lo up; ip address add ${address}/24 dev eth0; ip link set eth0 up`)
    const unplug = async () => {
      await shellIn(this.#router, `ip link set ${cable} down`)
      await this.#command({ cutHost: address })
    }
    const env = { HOST: undefined, PORT: String(APP_PORT) }
    return { address, launcher: launcherOf(holder), env, port: await this.#expose(address), unplug }
  }

  async urlOf(database: PostgresServer): Promise<string> {
    const { port, directory } = database
    await this.#command({ listen: { host: ROUTER, port }, target: { path: join(directory, `.s.PGSQL.${port}`) } })
    return database.at({ host: `${ROUTER}:${port}` })
  }

  /** Returns a port of 127.0.0.1 that leads to a machine's app. */
  async #expose(host: string): Promise<number> {
    const listener = createServer().listen(0, '127.0.0.1')
    await once(listener, 'listening')
    const { port } = listener.address() as AddressInfo
    await this.#command({ target: { host, port: APP_PORT } }, listener)
    listener.close()
    return port
  }

  /** Sends the router one command at a time, because its answers all look the same. */
  #command(message: object, listener?: Server): Promise<unknown> {
    this.#lastCommand = this.#lastCommand.then(() => {
      this.#router.send(message, listener)
      return once(this.#router, 'message')
    })
    return this.#lastCommand
  }
}
