/** `sojourn serve` runs a region's server in this process. It handles signals, and sets the exit code. */
import { isSojournError } from '@sojourn/core/internal'
import type { RunningServer } from '@sojourn/server'
import { type ConfigInput, loadConfig, openLog, unknownVariables } from '@sojourn/server/parts'
import { EXIT, exitCodeOfError, exitCodeOfSignal } from '../exit-codes.js'
import { ENDS_WITH_PARENT, NON_SETTING_VARIABLES, type ParentMessage } from '../flags/settings-flags.js'

/** Starts the server, and resolves once its store is open. A signal stops it later. @throws the errors of `serve` */
export const runServer = async (input: ConfigInput): Promise<void> => {
  const config = loadConfig(input)
  const { settings } = config
  const log = openLog(settings.log.level, settings.region)
  logWarnings(log, input.env)
  // Imported here, so that other commands start faster.
  const { serve } = await import('@sojourn/server')
  const exit = (code: number): never => process.exit(code)
  const crash = (error: unknown): never => {
    log.fatal({ err: error }, 'unexpected')
    return exit(EXIT.bug)
  }
  // Runs before the command line's own listener, so that the error reaches the log.
  process.prependListener('uncaughtException', crash)
  process.on('unhandledRejection', crash)
  for (const name of unknownVariables(input.env, NON_SETTING_VARIABLES))
    log.warn({ name }, 'no setting has this variable. Correct its name, or unset it')

  let isStopRequested = false
  let runningServer: RunningServer | undefined
  const onStopError = (error: unknown): never => {
    // The disk may be full, for example. Acknowledged writes are safe; only the store's final bookkeeping is missing.
    if (!isSojournError(error)) return crash(error)
    log.fatal({ why: error.message }, 'cannot close the store')
    return exit(exitCodeOfError(error))
  }
  const stop = (): void => {
    isStopRequested = true
    void runningServer?.stop().then((outcome) => exit(outcome === 'cut' ? EXIT.stopTimedOut : EXIT.ok), onStopError)
  }
  for (const signal of ['SIGTERM', 'SIGINT'] as const)
    process.on(signal, () => {
      if (isStopRequested) exit(exitCodeOfSignal(signal))
      stop()
    })
  process.on('SIGHUP', () => runningServer?.reload())
  if (input.env[ENDS_WITH_PARENT]) {
    // Under `sojourn dev`, a closed IPC channel means that the parent has died, so nobody else would stop this server.
    process.once('disconnect', stop)
    process.on('message', (message: ParentMessage) => {
      if (!isStopRequested) runningServer?.isolate(message.isCutOff)
      process.send?.(message, () => {})
    })
    // The IPC channel must not keep a process alive that failed to start.
    process.channel?.unref()
  }

  runningServer = await serve({
    config,
    log,
    failed: (error) => {
      log.fatal({ why: isSojournError(error) ? error.message : String(error) }, 'cannot serve clients')
      exit(exitCodeOfError(error))
    },
  })
  // A signal arrived while the store was opening.
  if (isStopRequested) stop()
}

/** Returns the codes and types that `--disable-warning` options name. */
const parseDisabledWarnings = (options: string): string[] =>
  [...options.matchAll(/--disable-warning[= ]"?([^\s"]+)/g)].map(([, name]) => name!)

/** Sends Node.js process warnings to the server's log, so that no plain text appears among its JSON lines. */
const logWarnings = (log: ReturnType<typeof openLog>, env: NodeJS.ProcessEnv): void => {
  // Find the default listener of Node.js, which prints warnings. With `--no-warnings` there is none.
  const defaultListener = process.listeners('warning').find(({ name }) => name === 'onWarning')
  if (defaultListener === undefined) return
  process.off('warning', defaultListener)
  const disabled = parseDisabledWarnings([env.NODE_OPTIONS, ...process.execArgv].join(' '))
  process.on('warning', ({ name, code = '', message }: Error & { readonly code?: string }) => {
    if (!disabled.includes(name) && !disabled.includes(code)) log.warn({ type: name, ...(code && { code }) }, message)
  })
}
