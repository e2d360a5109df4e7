/** Reloads the TLS certificate files of links when they change, and reports failed TLS handshakes. */
import { type Clock, SojournError, type Timer } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'

export interface CertificateWatchOptions {
  /** Undefined without certificates and keys. */
  readonly certificates: { readonly files: TlsFiles; readonly reloadIntervalMs: number } | undefined
  readonly clock: Clock
  /** Called if a file is invalid; the previous one stays in use. */
  readonly onError: (error: unknown) => void
}

const MAX_REPORTED_REASONS = 16

/**
 * Checks the files periodically. A server does this itself, together with the files of its other listeners.
 * @example new CertificateWatch({ certificates: certificatesOf(settings), clock, onError }).start()
 */
export class CertificateWatch {
  readonly #options: CertificateWatchOptions
  #timer: Timer | undefined
  /** The reasons for failed handshakes that were reported since the files were last checked. */
  readonly #reportedReasons = new Set<string>()
  #hasWarned = false

  constructor(options: CertificateWatchOptions) {
    this.#options = options
  }

  start(): void {
    const { certificates, clock, onError } = this.#options
    if (certificates === undefined) return
    certificates.files.onHandshakeFailed((reason, code) => {
      if (code === undefined) return
      if (this.#reportedReasons.has(reason) || this.#reportedReasons.size >= MAX_REPORTED_REASONS) return
      this.#reportedReasons.add(reason)
      onError(new SojournError(code, `a TLS handshake with a peer failed: ${reason}`))
    })
    this.#timer = clock.after(certificates.reloadIntervalMs, () => {
      this.#reportedReasons.clear()
      // Report a warning about the certificate here, not in `start`, so that the app has had time to add listeners.
      const { warning } = certificates.files
      if (warning !== undefined && !this.#hasWarned) onError(new SojournError('INVALID_OPTION', warning))
      this.#hasWarned = true
      try {
        certificates.files.reload()
      } catch (error) {
        onError(error)
      }
      this.start()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }
}
