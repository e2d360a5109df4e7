/** The exit codes, as in the README. */
import { isSojournError } from '@sojourn/core/internal'

export const EXIT = {
  ok: 0,
  /**
   * The answer is no: no such session, regions that differ, regions that do not know of an end yet, or sessions that
   * cannot be imported.
   */
  no: 1,
  /** Invalid settings or arguments. */
  usage: 2,
  /** The store cannot be opened, a backup is damaged, or a key is missing. */
  store: 3,
  /** A listener cannot use its address. */
  listen: 4,
  /** A region or another store did not answer, refused the token, or returned an error. */
  unreachable: 5,
  /** A stop exceeded shutdownTimeout and interrupted calls. */
  cut: 6,
  /** A region of `sojourn dev` could not start, or all have ended on their own. */
  child: 7,
  /** A bug. */
  bug: 70,
} as const

/** The code that shells report after a signal. `serve` uses it after the second one. */
export const exitOfSignal = (signal: 'SIGTERM' | 'SIGINT'): number => 128 + (signal === 'SIGTERM' ? 15 : 2)

/** System calls that fail when a listener starts. */
const LISTENING = ['listen', 'getaddrinfo']

/** The exit code for an error. */
export const exitOf = (error: unknown): number => {
  if (!isSojournError(error)) return EXIT.bug
  if (error.code === 'INVALID_OPTION' || error.code === 'INVALID_DATA') {
    // The error names the setting of the address, although its value is valid.
    const { syscall } = (error.cause ?? {}) as NodeJS.ErrnoException
    return LISTENING.includes(syscall ?? '') ? EXIT.listen : EXIT.usage
  }
  return error.code.startsWith('STORE_') || error.code === 'ENCRYPTION_KEY' ? EXIT.store : EXIT.unreachable
}
