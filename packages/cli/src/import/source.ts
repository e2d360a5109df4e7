/** What the sources of `sojourn import` have in common. */
import { SojournError } from '@sojourn/core/internal'

/** A session as another store has it. */
export interface Foreign {
  readonly id: unknown
  /** An object, or its JSON. */
  readonly data: unknown
  /** A date, milliseconds or seconds since the epoch, or a text. Undefined or null if it is not known. */
  readonly expiresAt: unknown
  /** Where it stands, for errors. Default: its handle. */
  readonly position?: string
  /** The reason why it could not be read. */
  readonly fault?: string | undefined
}

export interface ImportSource {
  /** About as many sessions as there are; undefined if only reading tells. */
  readonly total?: number
  /** Reads a few hundred at a time. @throws UNAVAILABLE, STORE_FAILED */
  readonly sessions: AsyncIterable<Foreign>
  close(): Promise<void>
}

/** Loads the driver of a database, which only this command needs. @throws INVALID_OPTION if it is not installed */
export const driver = async <T>(name: string, load: Promise<T>): Promise<T> => {
  try {
    return await load
  } catch (cause) {
    throw new SojournError('INVALID_OPTION', `this source needs the package ${name}: npm install ${name}`, { cause })
  }
}

/** The server of an address, without user and password. */
export const hostOf = (address: string): string => (URL.canParse(address) && new URL(address).host) || 'its address'

/** Gives a driver's error a code. @throws UNAVAILABLE */
export const unavailable =
  (what: string) =>
  (cause: unknown): never => {
    const { code, message } = cause as NodeJS.ErrnoException
    throw new SojournError('UNAVAILABLE', `${what} cannot be read: ${message || code}`, { cause })
  }
