/** The format version of a store, which keeps out versions of Sojourn that cannot read its records (ADR 48). */
import { FORMATS, type Row, SojournError, VERSION } from '@sojourn/core/internal'
import { FORMAT_KEY, verifyChecksum, withChecksum } from '../records/row.js'

/**
 * Format 3, without subjects, is read as it is. Format 1 is converted when a directory is opened (see `migration/`).
 * Format 2 was used by a few builds, and nothing reads it.
 */
const OLDEST_FORMAT = 3

/**
 * Returns a format if this build can read it.
 * @param dataName the name of the data, for the error
 * @throws STORE_FORMAT
 */
export const checkFormat = (format: number, dataName: string): number => {
  if (format >= OLDEST_FORMAT && format <= FORMATS.newest) return format
  const supportedRange = `${OLDEST_FORMAT} to ${FORMATS.newest}`
  throw new SojournError(
    'STORE_FORMAT',
    `${dataName} has format ${format}, and this build (${VERSION}) reads formats ${supportedRange}. Run the version that wrote it, or a later one`,
  )
}

/**
 * Returns the format row, or none for the first format. The state row names the format too, but a backup that is
 * restored into another region loses its state row. Earlier versions refuse a backup with a format row.
 */
export const formatRows = (format: number): Row[] =>
  format > FORMATS.first ? [[FORMAT_KEY, withChecksum(FORMAT_KEY, Uint8Array.of(format))]] : []

/** Reads the format row. A missing or corrupt one means the first format. @throws STORE_FORMAT */
export const decodeFormatRow = (row: Uint8Array | undefined, dataName: string): number =>
  checkFormat(verifyChecksum(FORMAT_KEY, row)?.[0] ?? FORMATS.first, dataName)

/** True for the format row of a directory with split rows. Its records have the newest format. */
export const isSplitFormat = (row: Uint8Array | undefined): boolean =>
  verifyChecksum(FORMAT_KEY, row)?.[0] === FORMATS.split

/** The store's format. Every journal entry names it, so it reaches the disk with the first record that needs it. */
export class StoreFormat {
  #current = 0

  /** The latest format that records may have. */
  get current(): number {
    return this.#current
  }

  /** Raises the format. A lower value is ignored. */
  raise(format: number): void {
    this.#current = Math.max(this.#current, format)
  }
}
