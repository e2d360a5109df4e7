/** Sends Node.js process warnings to the server's log, so that no plain text appears among its JSON lines. */
import type { openLog } from '@sojourn/server/parts'

/** Returns the codes and types that `--disable-warning` options name. */
const parseDisabledWarnings = (options: string): string[] =>
  [...options.matchAll(/--disable-warning[= ]"?([^\s"]+)/g)].map(([, name]) => name!)

export const logWarnings = (log: ReturnType<typeof openLog>, env: NodeJS.ProcessEnv): void => {
  // Find the default listener of Node.js, which prints warnings. With `--no-warnings` there is none.
  const defaultListener = process.listeners('warning').find(({ name }) => name === 'onWarning')
  if (defaultListener === undefined) return
  process.off('warning', defaultListener)
  const disabled = parseDisabledWarnings([env.NODE_OPTIONS, ...process.execArgv].join(' '))
  process.on('warning', ({ name, code = '', message }: Error & { readonly code?: string }) => {
    if (!disabled.includes(name) && !disabled.includes(code))
      log.warn({ type: name, ...(code && { code }) }, '%s', message)
  })
}
