/** The process of an app that can run any release of Sojourn. A test makes its calls. */
import { type ChildProcess, type ChildProcessWithoutNullStreams, fork } from 'node:child_process'
import { once } from 'node:events'
import { onTestFinished } from 'vitest'
import { BARE_ENV } from './bare-env.js'
import { type ChildOutput, outputOf } from './child-output.js'

/** The entry point, its function that opens the session API, and the options. */
export type Opening = readonly [entryPoint: string, opener: 'openRegion' | 'connect', options: object]

interface Answer {
  readonly number: number
  readonly result?: unknown
  readonly error?: { readonly code: string; readonly message: string }
}

export class AppOfRelease {
  readonly name: string
  readonly #opening: Opening
  readonly #waiting = new Map<number, (answer: Answer) => void>()
  #running: { readonly child: ChildProcess; readonly output: ChildOutput } | undefined
  #callCount = 0

  constructor(name: string, opening: Opening) {
    this.name = name
    this.#opening = opening
    onTestFinished(() => this.#kill())
  }

  /** Starts the app with the Sojourn of a built checkout. */
  async start(checkout: string): Promise<void> {
    const child = fork(new URL('app-of-release.mjs', import.meta.url), [JSON.stringify(this.#opening)], {
      // The top of a checkout has the manifest of the published package, which would resolve `sojourn` to its tarball.
      cwd: `${checkout}/packages/cli`,
      env: BARE_ENV,
      execArgv: [],
      silent: true,
    })
    const output = outputOf(child as ChildProcessWithoutNullStreams)
    this.#running = { child, output }
    const [, ended] = await Promise.race([once(child, 'message'), output.ended.then((ended) => [undefined, ended])])
    if (ended) throw new Error(`${this.name} did not start: ${JSON.stringify(ended)}`)
    child.on('message', (answer: Answer) => this.#waiting.get(answer.number)!(answer))
  }

  async stop(): Promise<void> {
    await this.call('close')
    await this.#kill()
  }

  /** Calls a method of the session API, or one of the `OWN_CALLS` of app-of-release.mjs. */
  async call<Result = unknown>(name: string, ...args: unknown[]): Promise<Result> {
    const { child, output } = this.#running!
    const number = this.#callCount++
    const answered = new Promise<Answer>((resolve) => this.#waiting.set(number, resolve))
    child.send({ number, name, args })
    const answer = await Promise.race([answered, output.ended])
    this.#waiting.delete(number)
    if (!('number' in answer)) throw new Error(`${this.name} ended during ${name}: ${answer.stderr}`)
    if (answer.error)
      throw Object.assign(new Error(`${name} in ${this.name}: ${answer.error.message}`), { code: answer.error.code })
    return answer.result as Result
  }

  async #kill(): Promise<void> {
    this.#running?.child.kill('SIGKILL')
    await this.#running?.output.ended
  }
}
