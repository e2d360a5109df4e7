/**
 * Reloads a server's certificates, tokens and keys when their files change, so that they can be rotated without a
 * restart. It checks every `reloadInterval`, and on SIGHUP.
 */
import { type Clock, isSojournError, SojournError, Task } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import type { Tokens } from '@sojourn/region/clients'
import type { Config } from './config/load.js'
import type { Logger } from './log.js'
import type { Metrics } from './metrics.js'
import type { Part } from './part.js'

export interface ReloaderOptions {
  readonly config: Config
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  /** The certificate files, by listener. */
  readonly tls: { readonly [listener: string]: TlsFiles }
  readonly tokens: Tokens
  /** Key files by the name of their setting. `reload` returns true if the content has changed. */
  readonly keys: { readonly [option: string]: { reload(): boolean } }
  readonly onTokensChanged: () => void
}

export class Reloader implements Part {
  readonly name = 'reload'
  readonly #options: ReloaderOptions
  /** Detects changes of the tokens. */
  #tokensJson: string
  readonly #task: Task

  constructor(options: ReloaderOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
    this.#tokensJson = JSON.stringify(options.config.readTokens())
  }

  start(): void {
    this.#task.every(this.#options.config.settings.reloadInterval, () => this.reload())
  }

  stop(): void {
    this.#task.close()
  }

  /** Checks all files now. If a changed file is invalid, it logs an error and keeps the previous content. */
  reload(): void {
    for (const [listener, files] of Object.entries(this.#options.tls))
      this.#tryReload(listener, () => this.#reloadCertificates(listener, files))
    this.#tryReload('tokens', () => this.#reloadTokens())
    for (const [option, file] of Object.entries(this.#options.keys))
      this.#tryReload(option, () => this.#reloadKeys(option, file))
  }

  #reloadCertificates(listener: string, files: TlsFiles): void {
    const { log, metrics } = this.#options
    if (!files.reload()) return
    log.info({ listener, expiresAt: files.expiresAt }, 'certificates reloaded')
    metrics.countReload(listener)
  }

  #reloadKeys(option: string, file: { reload(): boolean }): void {
    const { log, metrics } = this.#options
    if (!file.reload()) return
    log.info({ file: option }, 'keys reloaded')
    metrics.countReload(option)
  }

  #reloadTokens(): void {
    const { config, tokens, onTokensChanged, log, metrics } = this.#options
    const entries = config.readTokens()
    const json = JSON.stringify(entries)
    if (json === this.#tokensJson) return
    // Some editors truncate a file before writing it, and an empty list would lock everybody out.
    if (entries.length === 0)
      throw new SojournError(
        'INVALID_OPTION',
        'tokensFile holds no token. Give one, or restart the server without any',
        {
          option: 'tokensFile',
        },
      )
    this.#tokensJson = json
    tokens.replace(entries)
    onTokensChanged()
    log.info({ count: tokens.size }, 'tokens reloaded')
    metrics.countReload('tokens')
  }

  #tryReload(file: string, reload: () => void): void {
    const { log, metrics } = this.#options
    try {
      reload()
    } catch (error) {
      metrics.countReload(file, error)
      log.error({ file, why: isSojournError(error) ? error.message : String(error) }, 'reload failed')
    }
  }
}
