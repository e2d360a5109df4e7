/**
 * A simulated app: a process that runs the real Sojourn client on its own machine. It tracks which connection carried
 * each answer, so that checkers can match the answer with the server that gave it.
 */

import { type Client, type ClientOptions, type ConnectionChange, connect } from '@sojourn/client'
import { type HostMachine, SimulatedProcess } from '../machine/host.js'
import type { DialedConnection } from '../machine/network.js'
import type { Prng } from '../machine/prng.js'
import type { ReplicaProcess } from '../machine/process.js'
import { FIXED_MEMORY } from '../machine/process.js'
import type { AnsweringServer, CallTarget } from '../world/calls.js'
import { type AppPlan, MAX_CLOCK_ERROR_MS } from '../world/plan.js'
import { CLIENT_PORT } from './listener.js'

/** The services that an app needs from the simulated run around it. */
export interface AppHost {
  readonly random: Prng
  /** Numbers the connections of all apps. */
  readonly nextConnection: () => number
  /** Returns the number of regions that a running replica knows, including its own. */
  readonly memberCountOf: (region: string) => number
  /** The current wall clock of each region. */
  readonly wallClocks: () => ReadonlyMap<string, number>
  /** True if wall clocks step or drift strongly in this run. */
  readonly hasClockFaults: boolean
  readonly onLinkChange: (app: App, change: ConnectionChange) => void
  /** Called when a process of the app has ended, for any reason. */
  readonly onExit: (app: App) => void
}

/** A connection of the app's client, with a number that is unique in the run. */
interface NumberedConnection {
  readonly number: number
  readonly dialed: DialedConnection
}

/** The delay before an app retries after it found no server. */
const RETRY_MS = 1_000
/** The time between closing the client and the end of the process. */
const EXIT_DELAY_MS = 100

const urlOf = (region: string): string => `ws://${region}:${CLIENT_PORT}`

export class App {
  readonly name: string
  readonly plan: AppPlan
  readonly machine: HostMachine
  readonly #host: AppHost
  #process: SimulatedProcess | undefined
  #client: Client | undefined
  /** Counts the starts of the app's process. */
  #incarnation = 0
  /** The last connection to each address. */
  #connections = new Map<string, NumberedConnection>()
  /** The connection of the last frame, and the event in which it arrived. */
  #lastFrame: { readonly connection: NumberedConnection; readonly eventCount: number } | undefined
  /** The total duration of past pauses, in simulated milliseconds. `#pausedAt` is the start of the current one. */
  #pausedMs = 0
  #pausedAt: number | undefined
  /** The calls that the clients of earlier processes retried. */
  #earlierRetriedCalls = 0

  constructor(machine: HostMachine, plan: AppPlan, host: AppHost) {
    this.name = machine.name
    this.machine = machine
    this.plan = plan
    this.#host = host
  }

  get isRunning(): boolean {
    return this.#process !== undefined
  }

  /** Undefined until a server has accepted the client. */
  get client(): Client | undefined {
    return this.#client
  }

  get process(): SimulatedProcess | undefined {
    return this.#process
  }

  /** The maximum age of near-cache data, in simulated milliseconds. */
  get maxStaleMs(): number {
    const { nearCache } = this.plan.options
    return typeof nearCache === 'object' ? this.machine.clock.toSimulatedMs(nearCache.maxStale as number) : 0
  }

  /**
   * The largest error of the client's estimate of server time. The client corrects the estimate at each ping, and
   * relies on its own clock in between, which drifts by up to 1%. The server's clock may drift as much, or jump.
   */
  get #clockSlackMs(): number {
    return this.#host.hasClockFaults ? this.maxStaleMs + 2 * MAX_CLOCK_ERROR_MS : this.maxStaleMs * 0.03 + 5
  }

  start(): void {
    if (this.#process) return
    const process = new SimulatedProcess(this.machine)
    this.#process = process
    this.#connect(process, this.#host.random.fork(`${this.name}.${++this.#incarnation}`))
  }

  #connect(process: SimulatedProcess, random: Prng): void {
    const options: ClientOptions = {
      memory: FIXED_MEMORY,
      ...this.plan.options,
      urls: this.plan.regions.map(urlOf),
      linkChanged: (change) => process.isAlive() && this.#host.onLinkChange(this, change),
      ports: {
        clock: process.clock,
        random,
        dial: (url, handler, { connectTimeoutMs }) => {
          const recordFrame = (connection: NumberedConnection) => {
            this.#lastFrame = { connection, eventCount: this.machine.time.eventCount }
          }
          const { opened, drained, closed } = handler
          const trackingHandler = {
            opened,
            drained,
            closed,
            received: (frame: Uint8Array) => {
              recordFrame(connection)
              handler.received(frame)
            },
          }
          const connection = {
            number: this.#host.nextConnection(),
            dialed: this.machine.network.dial(process, url, trackingHandler, connectTimeoutMs),
          }
          this.#connections.set(url, connection)
          return connection.dialed
        },
      },
    }
    connect(options).then(
      (client) => {
        if (this.#process === process) this.#client = client
      },
      () => {
        if (this.#process === process) process.clock.after(RETRY_MS, () => this.#connect(process, random))
      },
    )
  }

  /** Returns the server whose frame is being handled in the current event, if any. */
  #answeringServer(): AnsweringServer | undefined {
    const lastFrame = this.#lastFrame
    return lastFrame?.eventCount === this.machine.time.eventCount ? this.#serverOf(lastFrame.connection) : undefined
  }

  /** The server to which the client is connected. */
  #connectedServer(): AnsweringServer | undefined {
    const url = this.#client?.status().url
    const connection = url === undefined ? undefined : this.#connections.get(url)
    return connection && this.#serverOf(connection)
  }

  #serverOf({ number, dialed }: NumberedConnection): AnsweringServer | undefined {
    const serverProcess = dialed.remote as ReplicaProcess | undefined
    if (serverProcess === undefined) return undefined
    const { machine: region, incarnation } = serverProcess
    return { region, incarnation, connection: number, members: this.#host.memberCountOf(region) }
  }

  /** Returns the target for users' calls through this app; undefined while it has no client. */
  callTarget(members: number): CallTarget | undefined {
    const client = this.#client
    const process = this.#process
    if (client === undefined || process === undefined) return undefined
    const { wallClocks } = this.#host
    return {
      // The region, its start and its clock are placeholders. They are filled in when a server answers.
      region: '',
      incarnation: 0,
      members,
      wall: [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY],
      api: client,
      isSameProcess: () => process.isAlive(),
      client: {
        app: this.name,
        answeringServer: () => this.#answeringServer(),
        connectedServer: () => this.#connectedServer(),
        cacheHits: () => client.status().nearCache?.hits ?? 0,
        wallClocks,
        maxStaleMs: this.maxStaleMs,
        clockSlackMs: this.#clockSlackMs,
        timeLimitMs: (timeoutMs) => this.machine.clock.toSimulatedMs(client.answersWithinMs + timeoutMs),
        pausedMs: () => this.pausedMs,
      },
    }
  }

  /** The number of calls that the app's clients have retried after a lost connection. */
  get retriedCalls(): number {
    return this.#earlierRetriedCalls + (this.#client?.status().totals.repeated ?? 0)
  }

  get pausedMs(): number {
    return this.#pausedMs + (this.#pausedAt === undefined ? 0 : this.machine.time.now - this.#pausedAt)
  }

  /** Suspends the process, as SIGSTOP does. Returns false if there is nothing to pause. */
  pause(): boolean {
    if (!this.#process || this.#process.isPaused) return false
    this.#pausedAt = this.machine.time.now
    this.#process.pause()
    return true
  }

  resume(): void {
    if (!this.#process?.isPaused) return
    this.#pausedMs = this.pausedMs
    this.#pausedAt = undefined
    this.#process.resume()
  }

  /** Ends the process at once, as SIGKILL does. */
  kill(): void {
    const process = this.#process
    if (process === undefined) return
    this.#pausedMs = this.pausedMs
    this.#pausedAt = undefined
    this.#earlierRetriedCalls = this.retriedCalls
    process.kill(true)
    this.#process = undefined
    this.#client = undefined
    this.#connections = new Map()
    this.#host.onExit(this)
  }

  /** Closes the client, then ends the process. */
  close(): void {
    const client = this.#client
    const process = this.#process
    if (client === undefined || process === undefined) {
      this.kill()
      return
    }
    process.deliver(() => {
      void client.close()
      process.clock.after(EXIT_DELAY_MS, () => this.#process === process && this.kill())
    })
  }
}
