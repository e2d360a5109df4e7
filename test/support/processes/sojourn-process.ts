/** Runs the command line in its own process, as built by `tsc -b`. */

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { BARE_ENV } from './bare-env.js'
import { type ChildOutput, type Ended, outputOf, wholeLines } from './child-output.js'

/** The command of a checkout. */
export const binOf = (checkout: string): string => join(checkout, 'packages/cli/bin/sojourn.js')

export const BIN = binOf(ROOT)
const BUILT = join(ROOT, 'packages/cli/dist/index.js')

export interface SojournProcess extends ChildOutput {
  readonly pid: number
  kill(signal: NodeJS.Signals): void
}

/** The process gets only those variables of this environment that Node.js needs. */
export const startSojourn = (
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  input?: string,
  checkout = ROOT,
): SojournProcess => {
  if (!existsSync(BUILT)) throw new Error(`${BUILT} is not there; run npm run build first`)
  const child = spawn(process.execPath, [binOf(checkout), ...args], { env: { ...BARE_ENV, ...env } })
  const output = outputOf(child)
  child.stdin.on('error', () => {})
  child.stdin.end(input)
  return {
    pid: child.pid!,
    ended: output.ended,
    get stdout() {
      return output.stdout
    },
    kill: (signal) => void child.kill(signal),
  }
}

export const sojourn = (args: readonly string[], env?: NodeJS.ProcessEnv, input?: string): Promise<Ended> =>
  startSojourn(args, env, input).ended

/** Runs a command with a closed standard output. */
export const sojournUnread = (args: readonly string[], env: NodeJS.ProcessEnv): Promise<Ended> => {
  const child = spawn(process.execPath, [BIN, ...args], { env: { ...BARE_ENV, ...env } })
  child.stdout.destroy()
  child.stdin.end()
  return outputOf(child).ended
}

export interface ServerProcess extends SojournProcess {
  /** The ports from its log. */
  readonly ports: { readonly links?: number; readonly clients?: number; readonly admin: number }
}

interface LogLine {
  readonly msg: string
  readonly listeners?: { readonly [name: string]: { readonly port: number } }
}

/** Runs `sojourn serve`. Resolves when it is ready. */
export const startServerProcess = async (
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  checkout = ROOT,
): Promise<ServerProcess> => {
  const child = startSojourn(['serve', ...args], env, undefined, checkout)
  let isOver = false
  void child.ended.then(() => {
    isOver = true
  })
  const ready = () =>
    wholeLines(child.stdout)
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line) as LogLine)
      .find(({ msg }) => msg === 'ready')
  await until(() => ready() ?? isOver, 'the server to be ready')
  const listeners = ready()?.listeners
  if (listeners === undefined) throw new Error(`the server ended: ${JSON.stringify(await child.ended)}`)
  const ports = Object.fromEntries(Object.entries(listeners).map(([name, { port }]) => [name, port]))
  return Object.assign(child, { ports: ports as ServerProcess['ports'] })
}
