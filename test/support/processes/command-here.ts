/** Runs a command in this process, which takes a tenth of the time of a new one. */
import { Readable } from 'node:stream'
import { isSojournError } from '@sojourn/core'
import { COMMANDS } from '../../../packages/cli/src/commands/table.js'
import { exitCodeOfError } from '../../../packages/cli/src/exit-codes.js'
import { createProgram } from '../../../packages/cli/src/program.js'
import type { ProcessOutput } from '../../../packages/cli/src/terminal/output.js'
import { NO_PROGRESS } from '../../../packages/cli/src/terminal/progress.js'

export const commandHere = async (args: readonly string[], env: NodeJS.ProcessEnv = {}) => {
  const ran = { code: -1, stdout: '', stderr: '' }
  const writing = (to: 'stdout' | 'stderr') => (text: string) => {
    ran[to] += `${text}\n`
  }
  const out: ProcessOutput = {
    text: writing('stdout'),
    json: (value) => out.text(JSON.stringify(value)),
    notice: writing('stderr'),
    isMerged: false,
    hasPrintedNotice: () => ran.stderr !== '',
    isRedrawable: false,
    isTerminal: false,
    paint: (_, text) => text,
    paintNotice: (_, text) => text,
    onReaderClosed() {},
    markAsLog() {},
    progress: () => NO_PROGRESS,
  }
  const done = (code: number) => {
    ran.code = code
  }
  const context = { env, input: Readable.from([]), out }
  const program = createProgram({ entries: COMMANDS, context, onExitCode: done })
  await program.parseAsync(['node', 'sojourn', ...args]).catch((error: unknown) => {
    if (!isSojournError(error)) throw error
    out.notice(error.message)
    done(exitCodeOfError(error))
  })
  return ran
}
