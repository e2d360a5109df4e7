/**
 * Supervises the region processes of `sojourn dev`. It tracks the state of each, and can start it, stop it, or cut it
 * off from the others.
 */
import { deferred, systemClock } from '@sojourn/core/internal'
import { describeExit, type ProcessExit, type ServerProcess } from './region-process.js'

/** How long a region may take to stop before it is killed. It is longer than the regions' shutdownTimeout. */
const STOP_TIMEOUT_MS = 8_000

/** A region is `stopped` if that was requested, and `ended` if it exited on its own. */
type RegionState = 'starting' | 'running' | 'cut off' | 'stopped' | 'ended'

interface SupervisedRegion {
  readonly process: ServerProcess
  state: RegionState
}

export interface LocalClusterOptions {
  readonly names: readonly string[]
  readonly spawn: (name: string) => ServerProcess
  /** Called when a running region ends on its own, and others remain. */
  readonly onUnexpectedExit: (exit: ProcessExit) => void
}

export class LocalCluster {
  readonly #options: LocalClusterOptions
  readonly #regions = new Map<string, SupervisedRegion>()
  readonly #lastExit = deferred<ProcessExit>()
  #isStopping = false

  constructor(options: LocalClusterOptions) {
    this.#options = options
  }

  get names(): readonly string[] {
    return this.#options.names
  }

  get pids(): ReadonlyMap<string, number | undefined> {
    return new Map([...this.#regions].map(([name, { process }]) => [name, process.pid]))
  }

  get isStopping(): boolean {
    return this.#isStopping
  }

  /** Resolves with the last exit, once all regions have exited on their own. */
  get lastExit(): Promise<ProcessExit> {
    return this.#lastExit.promise
  }

  stateOf(name: string): RegionState {
    return this.#regions.get(name)!.state
  }

  isUp(name: string): boolean {
    return ['running', 'cut off'].includes(this.stateOf(name))
  }

  /** Starts all regions. Resolves when all of them accept clients, or as soon as one exits. */
  startAll(): Promise<'ready' | ProcessExit> {
    const processes = this.names.map((name) => this.#spawn(name))
    return Promise.race([
      Promise.all(processes.map(({ ready }) => ready)).then(() => 'ready' as const),
      ...processes.map(({ exited }) => exited),
    ])
  }

  /** Starts a stopped region again with its data and ports. @returns the reason if it could not start */
  async start(name: string): Promise<string | undefined> {
    if (this.#isStopping) return 'is not started, because all regions stop'
    const { ready, exited } = this.#spawn(name)
    return Promise.race([ready.then(() => undefined), exited.then(describeExit)])
  }

  #spawn(name: string): ServerProcess {
    const region: SupervisedRegion = { process: this.#options.spawn(name), state: 'starting' }
    this.#regions.set(name, region)
    void region.process.ready.then(() => {
      if (region.state === 'starting') region.state = 'running'
    })
    void region.process.exited.then((exit) => {
      const { state } = region
      if (state === 'stopped') return
      region.state = 'ended'
      if (state === 'starting') return
      if (this.names.every((other) => this.stateOf(other) === 'ended')) this.#lastExit.resolve(exit)
      else this.#options.onUnexpectedExit(exit)
    })
    return region.process
  }

  /** Stops a region. If that takes too long, the process is killed, which does not harm its store. */
  async stop(name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const region = this.#regions.get(name)!
    region.state = 'stopped'
    region.process.kill(signal)
    const timer = systemClock.after(STOP_TIMEOUT_MS, () => region.process.kill('SIGKILL'))
    await region.process.exited
    timer.cancel()
  }

  /** Cuts or restores the links of a running region. Its clients stay connected. */
  async isolate(name: string, isCutOff: boolean): Promise<void> {
    const region = this.#regions.get(name)!
    region.state = isCutOff ? 'cut off' : 'running'
    await region.process.isolate(isCutOff)
  }

  /** Stops all regions. A second call makes them exit immediately. */
  async stopAll(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.names.map((name) => this.stop(name)))
  }
}
