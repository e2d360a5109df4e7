/** Writes the warnings of a server's process to its log, because Node.js would print plain text between the lines. */
import type { openLog } from '@sojourn/server/parts'

/** The codes and types in `--disable-warning`. */
const disabledIn = (options: string): string[] =>
  [...options.matchAll(/--disable-warning[= ]"?([^\s"]+)/g)].map(([, name]) => name!)

export const logWarnings = (log: ReturnType<typeof openLog>, env: NodeJS.ProcessEnv): void => {
  // With `--no-warnings`, Node.js has no listener.
  const print = process.listeners('warning').find(({ name }) => name === 'onWarning')
  if (print === undefined) return
  process.off('warning', print)
  const disabled = disabledIn([env.NODE_OPTIONS, ...process.execArgv].join(' '))
  process.on('warning', ({ name, code = '', message }: Error & { readonly code?: string }) => {
    if (!disabled.includes(name) && !disabled.includes(code))
      log.warn({ type: name, ...(code && { code }) }, '%s', message)
  })
}
