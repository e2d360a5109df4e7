/** One region of a local cluster: `sojourn serve` as a child process. */
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { ENDS_WITH_PARENT, type ParentMessage } from '../flags/settings-flags.js'

const BIN = fileURLToPath(new URL('../../bin/sojourn.js', import.meta.url))

/** The end of a child process. */
export interface ProcessExit {
  readonly region: string
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  /** The reason that it gave. */
  readonly why: string | undefined
}

export const endText = ({ code, signal, why }: ProcessExit): string =>
  `ended ${signal === null ? `with exit code ${code}` : `by ${signal}`}${why === undefined ? '' : `: ${why}`}`

/** A line of a region's output. */
export interface OutputLine {
  readonly region: string
  /** The original text. */
  readonly text: string
  /** A short form for people. */
  readonly brief: string
  readonly weight: 'news' | 'warning' | 'fault'
}

interface LogLine {
  readonly level: string
  readonly msg: string
  readonly why?: string
  readonly peer?: string
}

const WEIGHT: { readonly [level: string]: OutputLine['weight'] } = { warn: 'warning', error: 'fault', fatal: 'fault' }

/** Without control characters, because peers choose parts of the text and it is printed to a terminal. */
const briefOf = ({ msg, peer, why }: LogLine): string =>
  [msg, ...(peer === undefined ? [] : [JSON.stringify(peer)]), ...(why === undefined ? [] : [`(${why})`])]
    .join(' ')
    .replace(/\p{C}/gu, '?')

const parseLog = (text: string): LogLine | undefined => {
  try {
    return JSON.parse(text) as LogLine
  } catch {
    return undefined
  }
}

/** The environment without settings: variables would override each region's file. */
const surroundings = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('SOJOURN_'))),
  [ENDS_WITH_PARENT]: 'true',
})

export class ServerProcess {
  readonly region: string
  /** Resolves when the region accepts clients, and never if it ends before that. */
  readonly ready: Promise<void>
  readonly ended: Promise<ProcessExit>
  readonly #child: ChildProcess
  #why: string | undefined
  #becameReady = () => {}

  constructor(region: string, settings: string, env: NodeJS.ProcessEnv, wrote: (line: OutputLine) => void) {
    this.region = region
    this.ready = new Promise((resolve) => {
      this.#becameReady = resolve
    })
    // In its own process group, so that Ctrl-C reaches only this process, which then stops each region once. The
    // channel closes when this process ends.
    const options = { env: surroundings(env), detached: true, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] as const }
    this.#child = spawn(process.execPath, [BIN, 'serve', '--config', settings], {
      ...options,
      stdio: [...options.stdio],
    })
    createInterface({ input: this.#child.stdout! }).on('line', (text) => this.#logged(text, wrote))
    createInterface({ input: this.#child.stderr! }).on('line', (text) => {
      this.#why = text.replace(/^sojourn: /, '')
      wrote({ region, text, brief: text, weight: 'fault' })
    })
    // A message to a child that has just ended fails, and `close` reports its end.
    this.#child.on('error', () => {})
    this.ended = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => resolve({ region, code, signal, why: this.#why }))
    })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Stops the region; a second call ends it at once. */
  stop(): void {
    this.#child.kill('SIGTERM')
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  /** Resolves when the region has closed its links or allows them again, or has ended. */
  async isolate(isCutOff: boolean): Promise<void> {
    const done = new Promise((resolve) => this.#child.once('message', resolve))
    this.#child.send({ isCutOff } satisfies ParentMessage)
    await Promise.race([done, this.ended])
  }

  #logged(text: string, wrote: (line: OutputLine) => void): void {
    const line = parseLog(text)
    if (line?.level === 'fatal') this.#why = briefOf(line)
    const brief = line === undefined ? text : briefOf(line)
    wrote({ region: this.region, text, brief, weight: line === undefined ? 'fault' : (WEIGHT[line.level] ?? 'news') })
    if (line?.msg === 'ready') this.#becameReady()
  }
}
