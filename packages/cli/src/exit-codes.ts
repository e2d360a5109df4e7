/** The exit codes of the `sojourn` command, and the mapping from errors to them. Scripts rely on these values. */
import { isSojournError } from '@sojourn/core/internal'

export const EXIT = {
  ok: 0,
  /** The answer is no: no such session, a failed check or comparison, a pending logout, or an incomplete import. */
  negative: 1,
  /** Invalid settings or arguments. */
  usage: 2,
  /** The store cannot be opened, a backup is damaged, or a key is missing. */
  store: 3,
  /** A listener cannot use its address. */
  listen: 4,
  /** A region or another store did not answer, refused the token, or returned an error. */
  unreachable: 5,
  /** The shutdown took longer than `shutdownTimeout`, and interrupted calls. */
  stopTimedOut: 6,
  /** A region of `sojourn dev` could not start, or all have ended on their own. */
  childExited: 7,
  /** An unexpected error, which indicates a bug. */
  bug: 70,
} as const

/** Returns the code that shells report for a signal. `serve` exits with it after a second signal. */
export const exitCodeOfSignal = (signal: 'SIGTERM' | 'SIGINT'): number => 128 + (signal === 'SIGTERM' ? 15 : 2)

/** System calls that fail when a listener starts. */
const LISTEN_SYSCALLS = ['listen', 'getaddrinfo']

export const exitCodeOfError = (error: unknown): number => {
  if (!isSojournError(error)) return EXIT.bug
  if (error.code === 'INVALID_OPTION' || error.code === 'INVALID_DATA') {
    // A failure to listen is reported as INVALID_OPTION, too, so its system call distinguishes it.
    const { syscall } = (error.cause ?? {}) as NodeJS.ErrnoException
    return LISTEN_SYSCALLS.includes(syscall ?? '') ? EXIT.listen : EXIT.usage
  }
  return error.code.startsWith('STORE_') || error.code === 'ENCRYPTION_KEY' ? EXIT.store : EXIT.unreachable
}
