/** Runs a command in this process, which takes a tenth of the time of a new one. */
import { Readable } from 'node:stream'
import { isSojournError } from '@sojourn/core'
import { COMMANDS } from '../../../packages/cli/src/commands/table.js'
import { exitOf } from '../../../packages/cli/src/exit-codes.js'
import { programOf } from '../../../packages/cli/src/program.js'
import type { Output } from '../../../packages/cli/src/terminal/output.js'
import { NO_PROGRESS } from '../../../packages/cli/src/terminal/progress.js'

export const commandHere = async (args: readonly string[], env: NodeJS.ProcessEnv = {}) => {
  const ran = { code: -1, stdout: '', stderr: '' }
  const writing = (to: 'stdout' | 'stderr') => (text: string) => {
    ran[to] += `${text}\n`
  }
  const out: Output = {
    text: writing('stdout'),
    json: (value) => out.text(JSON.stringify(value)),
    aside: writing('stderr'),
    isLive: false,
    paint: (_, text) => text,
    paintAside: (_, text) => text,
    onReaderClosed() {},
    isLog() {},
    progress: () => NO_PROGRESS,
  }
  const done = (code: number) => {
    ran.code = code
  }
  const context = { env, input: Readable.from([]), out }
  const program = programOf({ entries: COMMANDS, about: '', version: '0', more: '', context, done })
  await program.parseAsync(['node', 'sojourn', ...args]).catch((error: unknown) => {
    if (!isSojournError(error)) throw error
    out.aside(error.message)
    done(exitOf(error))
  })
  return ran
}
