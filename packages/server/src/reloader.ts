/**
 * Reloads a server's certificates, tokens and keys when their files change, so that they can be rotated without a
 * restart. It checks every `reloadInterval`, and on SIGHUP.
 */
import { isSojournError, Task } from '@sojourn/core/internal'
import type { ServerContext } from './context.js'
import { optionError } from './errors.js'
import type { IdentityKeys } from './identity/keys.js'
import type { Part } from './part.js'

export class Reloader implements Part {
  readonly #server: ServerContext
  readonly #keyFiles: IdentityKeys['files']
  readonly #onTokensChanged: () => void
  /** Detects changes of the tokens. */
  #tokensJson: string
  readonly #task: Task

  constructor(server: ServerContext, keyFiles: IdentityKeys['files'], onTokensChanged: () => void) {
    this.#server = server
    this.#keyFiles = keyFiles
    this.#onTokensChanged = onTokensChanged
    this.#task = new Task(server.clock)
    this.#tokensJson = JSON.stringify(server.config.readTokens())
  }

  start(): void {
    this.#task.every(this.#server.config.settings.reloadInterval, () => this.reload())
  }

  stop(): void {
    this.#task.close()
  }

  /** Checks all files now. If a changed file is invalid, it logs an error and keeps the previous content. */
  reload(): void {
    const { tls, tokens } = this.#server
    for (const [listener, files] of Object.entries(tls))
      this.#tryReload(listener, 'certificates', () => files.reload() && { listener, expiresAt: files.expiresAt })
    this.#tryReload('tokens', 'tokens', () => this.#reloadTokens() && { count: tokens.size })
    for (const [file, reload] of this.#keyFiles) this.#tryReload(file, 'keys', () => reload() && { file })
  }

  #reloadTokens(): boolean {
    const entries = this.#server.config.readTokens()
    const json = JSON.stringify(entries)
    if (json === this.#tokensJson) return false
    // Some editors truncate a file before writing it, and an empty list would lock everybody out.
    if (entries.length === 0)
      throw optionError('tokensFile', 'tokensFile holds no token. Give one, or restart the server without any')
    this.#tokensJson = json
    this.#server.tokens.replace(entries)
    this.#onTokensChanged()
    return true
  }

  /** Logs and counts a reload. @param reload returns the fields of the log line, or false if nothing has changed */
  #tryReload(file: string, content: 'certificates' | 'tokens' | 'keys', reload: () => object | false): void {
    const { log, metrics } = this.#server
    try {
      const fields = reload()
      if (!fields) return
      log.info(fields, `${content} reloaded`)
      metrics.countReload(file)
    } catch (error) {
      metrics.countReload(file, error)
      log.error({ file, why: isSojournError(error) ? error.message : String(error) }, 'reload failed')
    }
  }
}
