/** Runs the command line on a terminal, which script(1) of util-linux provides. */

import { spawn, spawnSync } from 'node:child_process'
import { BARE_ENV } from './bare-env.js'
import { type Ended, outputOf } from './child-output.js'
import { BIN } from './sojourn-process.js'

const VERSION = spawnSync('script', ['--version'], { encoding: 'utf8' })

/** True if this machine can create terminals. */
export const HAS_TERMINAL = VERSION.status === 0 && VERSION.stdout.includes('util-linux')

const quoted = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`

/** Runs a command whose standard output and error are the same terminal. `stdout` has the whole output. */
export const sojournOnTerminal = (args: readonly string[], env: NodeJS.ProcessEnv, typed?: string): Promise<Ended> => {
  const command = [process.execPath, BIN, ...args].map(quoted).join(' ')
  const child = spawn('script', ['-qec', command, '/dev/null'], {
    env: { ...BARE_ENV, TERM: 'xterm', SHELL: '/bin/sh', ...env },
    stdio: ['pipe', 'pipe', 'pipe'],
  })
  child.stdin.end(typed)
  return outputOf(child).ended
}
