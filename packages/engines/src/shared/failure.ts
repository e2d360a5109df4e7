/** Creates and classifies the errors of database drivers. An error is transient if a retry can succeed. */
import { isSojournError, SojournError } from '@sojourn/core/internal'

/** Returns the string code of a system or PostgreSQL error, or '' if the error has none. */
export const codeOf = (error: unknown): string => {
  const code = error instanceof Error && 'code' in error ? error.code : undefined
  return typeof code === 'string' ? code : ''
}

/** ENOTFOUND is included because a container's name does not resolve while the container restarts. */
export const NETWORK_ERROR = /^(ECONN|EPIPE|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|EAI_AGAIN|ENOTFOUND|ENOENT)/

const TRANSIENT_CODE = 'EAGAIN'

/**
 * Creates a STORE_FAILED error. It keeps only the driver's message, because details may contain passwords and data.
 * @param server such as `Redis at cache.example.net:6379`
 * @param isTransient true if a later attempt can succeed
 */
export const storeError = (server: string, message: string, isTransient = false, advice?: string): SojournError =>
  new SojournError('STORE_FAILED', `${server}: ${advice ? `${advice} (${message})` : message}`, {
    cause: Object.assign(new Error(message), isTransient && { code: TRANSIENT_CODE }),
  })

/** Returns true if a database has refused a write for lack of space: by PostgreSQL's code, or by the system's words. */
export const isFullFailure = (error: unknown): boolean =>
  isSojournError(error, 'STORE_FAILED') &&
  (codeOf(error.cause) === '53100' || /\bOOM\b|No space left|space quota|OutOfMemory/.test(error.message))

/** Returns true for a {@link storeError} that was marked as transient. */
export const isTransientFailure = (error: unknown): boolean =>
  isSojournError(error) && codeOf(error.cause) === TRANSIENT_CODE

/** Returns a handler for a failed import that says what to install. Drivers are optional dependencies. */
export const throwMissingDriver =
  (scheme: string, name: string, versions: string) =>
  (cause: unknown): never => {
    const message = `a ${scheme}:// location needs the package ${name}, version ${versions}: npm install ${name}`
    throw new SojournError('INVALID_OPTION', message, { cause, option: 'location' })
  }
