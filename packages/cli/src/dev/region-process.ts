/**
 * Runs one region of `sojourn dev` as a `sojourn serve` child process. It parses the child's JSON log, to detect when
 * the region is ready and why it exited.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { deferred } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { ENDS_WITH_PARENT, type ParentMessage } from '../flags/settings-flags.js'

const BIN = fileURLToPath(new URL('../../bin/sojourn.js', import.meta.url))

/** How a region's process exited. */
export interface ProcessExit {
  readonly region: string
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  /** The last error that it printed. */
  readonly lastError: string | undefined
}

export const describeExit = ({ code, signal, lastError }: ProcessExit): string =>
  `ended ${signal === null ? `with exit code ${code}` : `by ${signal}`}${lastError === undefined ? '' : `: ${lastError}`}`

/** A line of a region's output. */
export interface OutputLine {
  readonly region: string
  readonly text: string
  /** A short, human-readable form. */
  readonly summary: string
  /** Without `--verbose`, `news` is hidden, and a `warning` shows only while the cluster is up. */
  readonly severity: 'news' | 'warning' | 'fault'
}

interface LogLine {
  readonly level: string
  readonly msg: string
  readonly why?: string
  readonly peer?: string
}

const SEVERITIES: { readonly [level: string]: OutputLine['severity'] } = {
  warn: 'warning',
  error: 'fault',
  fatal: 'fault',
}

/** Summarizes a log line. Control characters are replaced, because parts of the text come from peers. */
const summarize = ({ msg, peer, why }: LogLine): string =>
  [msg, ...(peer === undefined ? [] : [JSON.stringify(peer)]), ...(why === undefined ? [] : [`(${why})`])]
    .join(' ')
    .replace(/\p{C}/gu, '?')

/** Removes Sojourn's variables from the environment, because they would override each region's config file. */
const childEnv = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('SOJOURN_'))),
  [ENDS_WITH_PARENT]: 'true',
})

export class ServerProcess {
  /** Resolves when the region accepts clients, and never if it ends before that. */
  readonly ready: Promise<void>
  readonly exited: Promise<ProcessExit>
  readonly #child: ChildProcess
  #lastError: string | undefined

  constructor(region: string, configFile: string, env: NodeJS.ProcessEnv, onLine: (line: OutputLine) => void) {
    const ready = deferred()
    this.ready = ready.promise
    // The child gets its own process group, so that Ctrl-C reaches only this process, which then stops each region
    // once. The IPC channel closes when this process ends, which stops the child.
    const args = [BIN, 'serve', '--config', configFile]
    this.#child = spawn(process.execPath, args, {
      env: childEnv(env),
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    createInterface({ input: this.#child.stdout! }).on('line', (text) => {
      const line = tryParseJson(text) as LogLine | undefined
      const summary = line === undefined ? text : summarize(line)
      if (line?.level === 'fatal') this.#lastError = summary
      onLine({ region, text, summary, severity: line === undefined ? 'fault' : (SEVERITIES[line.level] ?? 'news') })
      if (line?.msg === 'ready') ready.resolve()
    })
    createInterface({ input: this.#child.stderr! }).on('line', (text) => {
      this.#lastError = text.replace(/^sojourn: /, '')
      onLine({ region, text, summary: text, severity: 'fault' })
    })
    // Sending to a child that has just exited fails. That can be ignored, because `close` reports the exit.
    this.#child.on('error', () => {})
    this.exited = new Promise((resolve) => {
      this.#child.once('close', (code, signal) => resolve({ region, code, signal, lastError: this.#lastError }))
    })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** SIGTERM stops the region gracefully, and a second one makes it exit immediately. */
  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  /** Cuts or restores the region's links. Resolves when the child has confirmed it, or has exited. */
  async isolate(isCutOff: boolean): Promise<void> {
    const confirmation = new Promise((resolve) => this.#child.once('message', resolve))
    this.#child.send({ isCutOff } satisfies ParentMessage)
    await Promise.race([confirmation, this.exited])
  }
}
