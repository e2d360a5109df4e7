/** One keeper, as its parent sees it: from its start to its exit. */
import { type ChildProcess, spawn } from 'node:child_process'
import { getDefaultResultOrder } from 'node:dns'
import {
  blameClockOf,
  type Clock,
  type Deferred,
  deferred,
  printWarning,
  SojournError,
  Task,
} from '@sojourn/core/internal'
import type { ReplicaEvents, ReplicaStatus } from '@sojourn/replica'
import { keeperFlags, startEnvironment } from './launch.js'
import {
  type Assignment,
  CLOSE_MS,
  type FromKeeper,
  type KeeperBatch,
  type KeeperRequest,
  type ToKeeper,
} from './messages.js'

/** A keeper may be silent this many times as long while it opens or closes a large store. */
const HANDOVER_FACTOR = 3
/** How long it may take to load its code. It has no lock until then, and the next one would be no faster. */
const LOAD_MS = 60_000

/** The parent prints the warnings. A SIGUSR1 to the whole process tree would open a debugger, and expose the secret. */
const OWN_FLAGS = ['--no-warnings', '--disable-sigusr1']

export interface KeeperChildOptions {
  readonly program: string
  readonly cwd: string | undefined
  readonly assignment: Assignment
  readonly clock: Clock
  /** The keeper is killed if it is silent for this long, while its parent is not blocked. */
  readonly maxSilenceMs: number
  readonly onEvent: (name: keyof ReplicaEvents, event: unknown) => void
}

export interface KeeperExit {
  readonly code: number | null
  readonly signal: string | null
  readonly why: string
  readonly wasSilent: boolean
}

export class KeeperChild {
  /** The status of each of its shards, at its last heartbeat. */
  shards: ReadonlyMap<number, ReplicaStatus> = new Map()
  /** True once the parent has asked it to close. */
  isClosing = false
  readonly #options: KeeperChildOptions
  readonly #process: ChildProcess
  readonly #exit = deferred<KeeperExit>()
  readonly #watchdog: Task
  readonly #requests = new Map<number, Deferred<unknown>>()
  #requestCount = 0
  #failure: string | undefined
  #wasSilent = false
  #hasLoaded = false

  /** @throws the errors of `spawn` */
  constructor(options: KeeperChildOptions) {
    const { program, cwd, assignment, clock } = options
    this.#options = options
    this.#watchdog = new Task(blameClockOf(clock))
    const flags = keeperFlags(process.execArgv, process.env.NODE_OPTIONS)
    const args = [...flags, `--dns-result-order=${getDefaultResultOrder()}`, ...OWN_FLAGS, program]
    this.#process = spawn(process.execPath, args, {
      cwd,
      env: startEnvironment(process.env),
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      serialization: 'advanced',
      windowsHide: true,
    })
    this.#process
      .on('message', (batch: Partial<KeeperBatch> | null) => batch?.fromKeeper && this.#receive(batch.fromKeeper))
      // Unlike `exit`, this comes after the last message, and also if the process could not be started.
      .on('close', (code, signal) => this.#onExit(code, signal))
      .on('error', ({ message }) => {
        this.#failure ??= message
      })
    this.#holdParent()
    this.send(assignment)
    this.#expectBeat(LOAD_MS)
  }

  get pid(): number | undefined {
    return this.#process.pid
  }

  get exited(): Promise<KeeperExit> {
    return this.#exit.promise
  }

  /** A message to a keeper that has ended is dropped. */
  send(message: Assignment | ToKeeper): void {
    if (this.#process.connected) this.#process.send(message, () => {})
  }

  /** Resolves to undefined if the keeper ends first. @throws the keeper's error */
  request(request: KeeperRequest): Promise<unknown> {
    const number = ++this.#requestCount
    const answer = deferred<unknown>()
    this.#requests.set(number, answer)
    this.#holdParent()
    this.send({ type: 'request', number, request })
    return answer.promise
  }

  /** Resolves when the keeper has handed its shards over, and has exited. */
  async close(): Promise<void> {
    this.isClosing = true
    this.#holdParent()
    this.send({ type: 'close' })
    // A supervisor may not wait until it has loaded its code. From then on, it ignores this signal.
    if (!this.#hasLoaded) this.#process.kill('SIGTERM')
    const deadline = this.#options.clock.after(CLOSE_MS, () => this.#process.kill('SIGKILL'))
    await this.exited
    deadline.cancel()
  }

  /** The keeper keeps its parent alive only while that waits for it. */
  #holdParent(): void {
    const method = this.isClosing || this.#requests.size > 0 ? 'ref' : 'unref'
    this.#process[method]()
    this.#process.channel?.[method]()
  }

  #expectBeat(maxSilenceMs: number): void {
    this.#watchdog.after(maxSilenceMs, () => {
      this.#wasSilent = true
      this.#failure = `it was silent for ${maxSilenceMs} ms, and was killed`
      this.#process.kill('SIGKILL')
    })
  }

  #receive(batch: readonly FromKeeper[]): void {
    this.#hasLoaded = true
    for (const message of batch)
      if (message.type === 'event') this.#options.onEvent(message.name, message.event)
      else if (message.type === 'beat') this.shards = message.shards
      else if (message.type === 'warning') printWarning(message.code, message.message, message.name)
      else if (message.type === 'failure') this.#failure = message.message
      else {
        const { number, result, error } = message
        const answer = this.#requests.get(number)
        this.#requests.delete(number)
        this.#holdParent()
        if (error) answer?.reject(new SojournError(error.code, error.message))
        else answer?.resolve(result)
      }
    this.#expectBeat(this.#options.maxSilenceMs * (this.shards.size > 0 && !this.isClosing ? 1 : HANDOVER_FACTOR))
  }

  #onExit(code: number | null, signal: string | null): void {
    void this.#watchdog.close()
    for (const answer of this.#requests.values()) answer.resolve(undefined)
    const why = this.#failure ?? (signal ? `it got ${signal}` : `its exit code was ${code}`)
    this.#exit.resolve({ code, signal, why, wasSilent: this.#wasSilent })
  }
}
