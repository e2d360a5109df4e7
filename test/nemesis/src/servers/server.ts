/** The `sojourn serve` process of a region, which can be started, stopped, killed and restarted. */

import { createWriteStream, type WriteStream } from 'node:fs'
import type { Exit } from '../child.js'
import { holdsWithin, pause } from '../pause.js'
import { type LogLine, ServeProcess } from '../serve-process.js'
import { Supervisor } from '../supervisor.js'
import type { RegionName } from '../wires.js'
import { removeTraces } from './region-clock.js'
import type { Settings } from './schedule.js'

export const SECRET = 'a secret of the nemesis, known to all'
export const TOKENS = { admin: 'an-admin-token-of-the-nemesis', write: 'a-write-token-of-the-nemesis' }

/** The time limits for starting and stopping, milliseconds. */
const READY_MS = 60_000
const END_MS = 20_000
/** The delay before a restart, as under a supervisor. */
const RESTART_MS = 500
/** The exit codes of a regular stop, with and without aborted requests (see `sojourn serve --help`). */
const CLEAN_EXITS = [0, 6]
/** The exit code if the store could not be opened or closed, for example because of a full disk. */
const STORE_EXIT = 3
/** Errors that a region must not report about another one, which is a member and runs the same code. */
const FORGED = [
  'FRAME_INVALID',
  'FRAME_TOO_LARGE',
  'FRAME_UNEXPECTED',
  'CHANGE_INVALID',
  'RECORD_INVALID',
  'LINK_VERSION',
  'LINK_SECRET',
  'LINK_REGION',
]

export interface ServerHost {
  /** The flags of the next process. */
  readonly settings: () => Settings
  readonly env: () => NodeJS.ProcessEnv
  /** Called when it answers probes. */
  opened(): void
  /** Called after behaviour that is never allowed. */
  complain(what: string): void
  /** Returns true if there is a valid reason for the process to end by itself. */
  mayEnd(): boolean
}

export class Server {
  readonly region: RegionName
  readonly #host: ServerHost
  readonly #log: WriteStream
  readonly #supervisor = new Supervisor(
    () => this.#spawn(),
    (_, exit) => this.#beforeRestart(exit),
  )
  #process: ServeProcess | undefined
  #incarnation = 1
  /** True if it was started in a state in which it may have to end by itself. */
  #startedInTrouble = false

  constructor(region: RegionName, logPath: string, host: ServerHost) {
    this.region = region
    this.#log = createWriteStream(logPath, { flags: 'a' })
    this.#host = host
  }

  /** Undefined from the moment at which the process is killed or has ended. */
  get process(): ServeProcess | undefined {
    return this.#process
  }

  get state(): ServeProcess['state'] | 'down' {
    return this.#process?.state ?? 'down'
  }

  /** The number of the process, which increases when one has ended. */
  get incarnation(): number {
    return this.#incarnation
  }

  get #mayEnd(): boolean {
    return this.#startedInTrouble || this.#host.mayEnd()
  }

  /** Resolves when the server is ready, or `signal` aborts. */
  async start(signal: AbortSignal): Promise<void> {
    this.#supervisor.start()
    const isOver = () => this.state === 'ready' || !this.#supervisor.isWanted || signal.aborted
    if (!(await holdsWithin(READY_MS, isOver, 20)) && !this.#host.mayEnd())
      this.#host.complain(`${this.region} is not ready ${READY_MS / 1_000} s after its start`)
  }

  async kill(): Promise<void> {
    this.#gone()
    await this.#supervisor.release()?.stop('SIGKILL')
  }

  async terminate(): Promise<void> {
    const exit = await this.#supervisor.release()?.stop('SIGTERM', END_MS)
    if (exit === 'SIGKILL') this.#host.complain(`${this.region} has not ended ${END_MS / 1_000} s after SIGTERM`)
    if (typeof exit === 'number' && !CLEAN_EXITS.includes(exit) && !(exit === STORE_EXIT && this.#mayEnd))
      this.#host.complain(`${this.region} ended with ${exit} when it was asked to end`)
  }

  #spawn(): ServeProcess {
    const flags = Object.entries(this.#host.settings()).map(([path, value]) => `${flagOf(path)}=${value}`)
    const tokens = Object.entries(TOKENS).map(([scope, token]) => `${scope}-bearer:${scope}:${token}`)
    const env = { PATH: process.env.PATH, SOJOURN_SECRET: SECRET, SOJOURN_TOKENS: tokens.join(' ') }
    const child = new ServeProcess(flags, { ...env, ...this.#host.env() }, (line, fields) => this.#heard(line, fields))
    this.#process = child
    this.#startedInTrouble = this.#host.mayEnd()
    this.#log.write(`=== process ${child.pid}: ${flags.join(' ')}\n`)
    void child.ended.then((exit) => {
      removeTraces(child.pid)
      this.#log.write(`=== process ${child.pid} ended: ${exit}\n`)
      if (this.#process === child) this.#gone()
    })
    return child
  }

  #heard(line: string, fields: LogLine): void {
    const { level, msg, listeners } = fields
    this.#log.write(`${line}\n`)
    if (listeners && msg === 'open') this.#host.opened()
    const isForbidden = level === 'fatal' ? !this.#host.mayEnd() : FORGED.includes(fields.code ?? '')
    if (msg === 'unexpected' || isForbidden) this.#host.complain(`${this.region} says: ${line}`)
  }

  /** From now on, this process answers no further calls. */
  #gone(): void {
    this.#process = undefined
    this.#incarnation++
  }

  #beforeRestart(exit: Exit): Promise<void> {
    if (!this.#mayEnd) this.#host.complain(`${this.region} ended with ${exit} by itself`)
    return pause(RESTART_MS)
  }
}

/** `links.maxReconnectDelay` is `--links-max-reconnect-delay`. */
const flagOf = (path: string): string =>
  `--${path.replaceAll('.', '-').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
