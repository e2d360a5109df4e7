/** The format version of a store, which keeps out versions of Sojourn that cannot read its records. */
import { type Row, SojournError, SPLIT_FORMAT, STORE_FORMAT, VERSION } from '@sojourn/core/internal'
import { FORMAT_KEY, verifyChecksum, withChecksum } from './row.js'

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
  if (format >= OLDEST_FORMAT && format <= STORE_FORMAT) return format
  const supportedRange = `${OLDEST_FORMAT} to ${STORE_FORMAT}`
  throw new SojournError(
    'STORE_FORMAT',
    `${dataName} has format ${format}, and this build (${VERSION}) reads formats ${supportedRange}. Run the version that wrote it, or a later one`,
  )
}

const rowOf = (format: number): Row => [FORMAT_KEY, withChecksum(FORMAT_KEY, Uint8Array.of(format))]

/** The first row of a backup, and a row of every store. */
export const FORMAT_ROW = rowOf(STORE_FORMAT)
export const SPLIT_FORMAT_ROW = rowOf(SPLIT_FORMAT)

/** Checks the format row, which stores of the formats 3 and 4 lack. @throws STORE_FORMAT */
export const checkFormatRow = (row: Uint8Array | undefined, dataName: string): number =>
  checkFormat(verifyChecksum(FORMAT_KEY, row)?.[0] ?? STORE_FORMAT, dataName)

/** True for the format row of a directory with split rows. */
export const isSplitFormat = (row: Uint8Array | undefined): boolean =>
  verifyChecksum(FORMAT_KEY, row)?.[0] === SPLIT_FORMAT
