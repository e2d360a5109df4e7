/** The interface that each source of `sojourn import` implements, and helpers for their database drivers. */
import { SojournError } from '@sojourn/core/internal'

/** A session as it was read from another store, not yet validated. */
export interface ForeignSession {
  readonly id: unknown
  /** An object, or its JSON. */
  readonly data: unknown
  /** A date, milliseconds or seconds since the epoch, or a text. Undefined or null if it is not known. */
  readonly expiresAt: unknown
  /** Its position in the source, such as `line 7`, for error messages. Default: its handle. */
  readonly position?: string
  /** Set if the entry could not be parsed, and says why. */
  readonly fault?: string | undefined
}

export interface ImportSource {
  /** The prefix, the quoted table or the collection, as `syncWith` records it in a marker. */
  readonly name?: string | undefined
  /** The approximate number of sessions, for progress reports; undefined if it is not known in advance. */
  readonly total?: number
  /** Yields the sessions, which are read a few hundred at a time. @throws UNAVAILABLE, STORE_FAILED */
  readonly sessions: AsyncIterable<ForeignSession>
  close(): Promise<void>
}

/** Loads the driver of a database, which only this command needs. @throws INVALID_OPTION if it is not installed */
export const loadDriver = <T>(name: string, load: Promise<T>): Promise<T> =>
  load.catch((cause) => {
    throw new SojournError('INVALID_OPTION', `this source needs the package ${name}: npm install ${name}`, { cause })
  })

/** Returns the host of an address, without user and password, for error messages. */
export const hostOf = (address: string): string => (URL.canParse(address) && new URL(address).host) || 'its address'

/** Returns an error handler that rethrows a driver's error as UNAVAILABLE. */
export const rethrowAsUnavailable =
  (source: string) =>
  (cause: unknown): never => {
    const { code, message } = cause as NodeJS.ErrnoException
    throw new SojournError('UNAVAILABLE', `${source} cannot be read: ${message || code}`, { cause })
  }
