/**
 * Reloads a server's certificates, tokens and keys when their files change, so that they can be rotated without a
 * restart. It checks every `reloadInterval`, and on SIGHUP.
 */
import { isSojournError, optionError, Task } from '@sojourn/core/internal'
import type { ServerContext } from './context.js'
import type { IdentityKeys } from './identity/keys.js'
import type { Part } from './part.js'

export interface Reloader extends Part {
  /** Checks all files now. If a changed file is invalid, it logs an error and keeps the previous content. */
  reload(): void
}

export const createReloader = (
  { config, clock, tls, tokens, log, metrics }: ServerContext,
  keyFiles: IdentityKeys['files'],
  onTokensChanged: () => void,
): Reloader => {
  const task = new Task(clock)
  /** Detects changes of the tokens. */
  let tokensJson = JSON.stringify(config.readTokens())
  const reloadTokens = (): boolean => {
    const entries = config.readTokens()
    const json = JSON.stringify(entries)
    if (json === tokensJson) return false
    // Some editors truncate a file before writing it, and an empty list would lock everybody out.
    if (entries.length === 0)
      throw optionError('tokensFile', 'tokensFile holds no token. Give one, or restart the server without any')
    tokensJson = json
    tokens.replace(entries)
    onTokensChanged()
    return true
  }

  /** Logs and counts a reload. @param reloadFile returns the fields of the log line, or false if nothing has changed */
  const tryReload = (file: string, content: 'certificates' | 'tokens' | 'keys', reloadFile: () => object | false) => {
    try {
      const fields = reloadFile()
      if (!fields) return
      log.info(fields, `${content} reloaded`)
      metrics.countReload(file)
    } catch (error) {
      metrics.countReload(file, error)
      log.error({ file, why: isSojournError(error) ? error.message : String(error) }, 'reload failed')
    }
  }

  const reload = (): void => {
    for (const [listener, files] of Object.entries(tls))
      tryReload(listener, 'certificates', () => files.reload() && { listener, expiresAt: files.expiresAt })
    tryReload('tokens', 'tokens', () => reloadTokens() && { count: tokens.size })
    for (const [file, reloadKeys] of keyFiles) tryReload(file, 'keys', () => reloadKeys() && { file })
  }
  return { reload, start: () => void task.every(config.settings.reloadInterval, reload), stop: () => void task.close() }
}
