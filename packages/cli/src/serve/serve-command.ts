/** `sojourn serve` runs a region's server in this process. */
import { isSojournError } from '@sojourn/core/internal'
import type { Running } from '@sojourn/server'
import { type ConfigInput, loadConfig, openLog, strangeVariables } from '@sojourn/server/parts'
import { EXIT, exitOf, exitOfSignal } from '../exit-codes.js'
import { ENDS_WITH_PARENT, OTHER_VARIABLES, type ParentMessage } from '../flags/settings-flags.js'
import { logWarnings } from './process-warnings.js'

/** Resolves when the store is open; signals then stop the server. @throws the errors of `serve` */
export const serveHere = async (input: ConfigInput): Promise<void> => {
  const config = loadConfig(input)
  const { settings } = config
  const log = openLog(settings.log.level, settings.region)
  logWarnings(log, input.env)
  // Loaded here, so that other commands start in half the time.
  const { serve } = await import('@sojourn/server')
  const leave = (code: number): never => process.exit(code)
  const bug = (error: unknown): never => {
    log.fatal({ err: error }, 'unexpected')
    return leave(EXIT.bug)
  }
  // Runs before the command line's own listener, so that the error reaches the log.
  process.prependListener('uncaughtException', bug)
  process.on('unhandledRejection', bug)
  for (const name of strangeVariables(input.env, OTHER_VARIABLES)) log.warn({ name }, 'no setting has this variable')

  let asked = false
  let running: Running | undefined
  const notStopped = (error: unknown): never => {
    // For example, a full disk. Acknowledged writes are safe, and only the final notes of the store are missing.
    if (!isSojournError(error)) return bug(error)
    log.fatal({ why: error.message }, 'cannot close the store')
    return leave(exitOf(error))
  }
  const stop = (): void => {
    void running?.stop().then((outcome) => leave(outcome === 'cut' ? EXIT.cut : EXIT.ok), notStopped)
  }
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.on(signal, () => {
      if (asked) leave(exitOfSignal(signal))
      asked = true
      stop()
    })
  process.on('SIGHUP', () => running?.reload())
  if (input.env[ENDS_WITH_PARENT]) {
    // The parent was killed, so nobody else would stop this process.
    process.once('disconnect', () => {
      asked = true
      stop()
    })
    process.on('message', (message: ParentMessage) => {
      if (!asked) running?.isolate(message.isCutOff)
      process.send?.(message, () => {})
    })
    // The listeners must not keep a process alive that failed to start.
    process.channel?.unref()
  }

  const opened = await serve({
    config,
    log,
    failed: (error) => {
      log.fatal({ why: isSojournError(error) ? error.message : String(error) }, 'cannot serve clients')
      leave(exitOf(error))
    },
  })
  running = opened
  // A signal arrived while the store was opening.
  if (asked) stop()
}
