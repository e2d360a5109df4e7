/** The `sojourn serve` process of a region, which can be started, stopped, killed and restarted. */
import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, createWriteStream, type WriteStream } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { pause } from './pause.js'
import type { Address } from './proxy.js'
import { removeTraces } from './region-clock.js'
import type { RegionName, Settings } from './schedule.js'

const BIN = fileURLToPath(new URL('../../../packages/cli/bin/sojourn.js', import.meta.url))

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

export type ServerState = 'down' | 'starting' | 'open' | 'ready'

interface LogLine {
  readonly level?: string
  readonly msg?: string
  readonly code?: string
  readonly listeners?: { readonly [name: string]: Address | undefined }
}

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
  readonly #logPath: string
  readonly #log: WriteStream
  #child: ChildProcess | undefined
  #listeners: NonNullable<LogLine['listeners']> = {}
  #state: ServerState = 'down'
  #incarnation = 1
  #starts = 0
  /** True if it should run, and be restarted after it has ended by itself. */
  #isWanted = false
  #isEnding = false
  /** True if it was started in a state in which it may have to end by itself. */
  #mayEnd = false
  #onChange = new Set<() => void>()

  constructor(region: RegionName, logPath: string, host: ServerHost) {
    this.region = region
    this.#logPath = logPath
    this.#log = createWriteStream(logPath, { flags: 'a' })
    this.#host = host
  }

  get state(): ServerState {
    return this.#state
  }

  /** The number of the process, which increases when one has ended. */
  get incarnation(): number {
    return this.#incarnation
  }

  /** The number of starts. */
  get starts(): number {
    return this.#starts
  }

  address(listener: 'links' | 'clients' | 'admin'): Address | undefined {
    return this.#listeners[listener]
  }

  /** Resolves when the server is ready, or `signal` aborts. */
  async start(signal?: AbortSignal): Promise<void> {
    this.#isWanted = true
    if (this.#child === undefined) this.#spawn()
    await this.#until(() => this.#state === 'ready' || !this.#isWanted, READY_MS, signal)
    if (this.#isWanted && this.#state !== 'ready' && !signal?.aborted && !this.#host.mayEnd())
      this.#host.complain(`${this.region} is not ready ${READY_MS / 1_000} s after its start`)
  }

  async kill(): Promise<void> {
    this.#isWanted = false
    this.#gone()
    if (this.#child === undefined) return
    this.#signal('SIGKILL')
    await this.#until(() => this.#child === undefined, END_MS)
  }

  async terminate(): Promise<void> {
    this.#isWanted = false
    if (this.#child === undefined) return
    this.#isEnding = true
    this.#signal('SIGTERM')
    await this.#until(() => this.#child === undefined, END_MS)
    if (this.#child === undefined) return
    this.#host.complain(`${this.region} has not ended ${END_MS / 1_000} s after SIGTERM`)
    await this.kill()
  }

  pause(): void {
    this.#signal('SIGSTOP')
  }

  resume(): void {
    this.#signal('SIGCONT')
  }

  /** Ends the process at once, if waiting is impossible. */
  destroy(): void {
    this.#isWanted = false
    this.#isEnding = true
    const pid = this.#child?.pid
    this.#signal('SIGKILL')
    if (pid) removeTraces(pid)
  }

  #signal(signal: NodeJS.Signals): void {
    appendFileSync(this.#logPath, `=== ${signal} to ${this.#child?.pid ?? 'nobody'}\n`)
    this.#child?.kill(signal)
  }

  #spawn(): void {
    this.#mayEnd = this.#host.mayEnd()
    const flags = Object.entries(this.#host.settings()).map(([path, value]) => `${flagOf(path)}=${value}`)
    const child = spawn(process.execPath, [BIN, 'serve', ...flags], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        PATH: process.env.PATH,
        SOJOURN_SECRET: SECRET,
        SOJOURN_TOKENS: Object.entries(TOKENS)
          .map(([scope, token]) => `${scope}-bearer:${scope}:${token}`)
          .join(' '),
        ...this.#host.env(),
      },
    })
    this.#child = child
    this.#isEnding = false
    this.#mayEnd = this.#host.mayEnd()
    this.#starts++
    this.#state = 'starting'
    this.#log.write(`=== process ${child.pid}, start ${this.#starts}: ${flags.join(' ')}\n`)
    createInterface({ input: child.stdout }).on('line', (line) => this.#heard(child, line))
    child.stderr.on('data', (chunk: Buffer) => this.#log.write(chunk))
    child.on('error', (error) => this.#host.complain(`${this.region} cannot be started: ${error.message}`))
    child.on('close', (code, signal) => this.#ended(child, code, signal))
  }

  #heard(child: ChildProcess, line: string): void {
    this.#log.write(`${line}\n`)
    if (!line.startsWith('{') || child !== this.#child) return
    const { level, msg, code, listeners } = JSON.parse(line) as LogLine
    if (listeners && (msg === 'open' || msg === 'ready')) {
      this.#listeners = listeners
      this.#state = msg
      if (msg === 'open') this.#host.opened()
      this.#changed()
    }
    if (msg === 'unexpected' || level === 'fatal') {
      if (msg === 'unexpected' || !this.#host.mayEnd()) this.#host.complain(`${this.region} says: ${line}`)
    } else if (code !== undefined && FORGED.includes(code)) this.#host.complain(`${this.region} says: ${line}`)
  }

  /** From now on, this process answers no further calls. */
  #gone(): void {
    this.#state = 'down'
    this.#listeners = {}
    this.#incarnation++
    this.#changed()
  }

  #ended(child: ChildProcess, code: number | null, signal: NodeJS.Signals | null): void {
    if (child.pid) removeTraces(child.pid)
    this.#log.write(`=== process ${child.pid} ended: ${signal ?? code}\n`)
    if (child !== this.#child) return
    this.#child = undefined
    if (this.#state !== 'down') this.#gone()
    this.#judgeEnd(code, signal)
    this.#changed()
    if (this.#isWanted)
      void pause(RESTART_MS).then(() => {
        if (this.#isWanted && this.#child === undefined) this.#spawn()
      })
  }

  #judgeEnd(code: number | null, signal: NodeJS.Signals | null): void {
    const mayEnd = this.#mayEnd || this.#host.mayEnd()
    const how = signal ?? `exit code ${code}`
    const isClean = code === null || CLEAN_EXITS.includes(code) || (code === STORE_EXIT && mayEnd)
    if (this.#isEnding && !isClean) this.#host.complain(`${this.region} ended with ${how} when it was asked to end`)
    if (this.#isWanted && !mayEnd) this.#host.complain(`${this.region} ended with ${how} by itself`)
  }

  #changed(): void {
    for (const each of [...this.#onChange]) each()
  }

  /** Resolves when the condition is true, after the time limit, or when the signal aborts. */
  #until(test: () => boolean, ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', done)
        this.#onChange.delete(look)
        resolve()
      }
      const look = () => {
        if (test()) done()
      }
      const timer = setTimeout(done, ms)
      signal?.addEventListener('abort', done)
      this.#onChange.add(look)
      if (signal?.aborted) done()
      else look()
    })
  }
}

/** `links.maxReconnectDelay` is `--links-max-reconnect-delay`. */
const flagOf = (path: string): string =>
  `--${path.replaceAll('.', '-').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
