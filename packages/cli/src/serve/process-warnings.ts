/**
 * Redirects Node.js process warnings to the server's log. Otherwise they would appear as plain text among its JSON
 * lines.
 */
import type { openLog } from '@sojourn/server/parts'

/** Returns the codes and types that `--disable-warning` options name. */
const disabledIn = (options: string): string[] =>
  [...options.matchAll(/--disable-warning[= ]"?([^\s"]+)/g)].map(([, name]) => name!)

export const logWarnings = (log: ReturnType<typeof openLog>, env: NodeJS.ProcessEnv): void => {
  // Find the default listener of Node.js, which prints warnings. With `--no-warnings` there is none.
  const print = process.listeners('warning').find(({ name }) => name === 'onWarning')
  if (print === undefined) return
  process.off('warning', print)
  const disabled = disabledIn([env.NODE_OPTIONS, ...process.execArgv].join(' '))
  process.on('warning', ({ name, code = '', message }: Error & { readonly code?: string }) => {
    if (!disabled.includes(name) && !disabled.includes(code))
      log.warn({ type: name, ...(code && { code }) }, '%s', message)
  })
}
