/** Helpers for commands that copy files: they count bytes, format progress, and wrap I/O errors. */
import { createReadStream, statSync } from 'node:fs'
import { SojournError } from '@sojourn/core/internal'

/** Passes chunks through, and reports the running total of bytes. */
export const countBytes = async function* (
  stream: AsyncIterable<Uint8Array>,
  onBytes: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    onBytes(bytes)
    yield chunk
  }
}

export const readWithProgress = (file: string, onBytes: (bytes: number) => void): AsyncGenerator<Uint8Array> =>
  countBytes(createReadStream(file) as AsyncIterable<Buffer>, onBytes)

/** Formats a size, such as `12.3 MB`. */
export const formatMegabytes = (bytes: number): string => `${(bytes / 1_000_000).toFixed(1)} MB`

/** Formats a share, such as `38 %`. */
export const formatPercent = (bytes: number, total: number): string =>
  `${total === 0 ? 100 : Math.floor((bytes / total) * 100)} %`

/** Returns an error handler that rethrows an I/O error as STORE_FAILED. A Sojourn error passes through unchanged. */
export const rethrowIoError =
  (description: string) =>
  (cause: Error): never => {
    if (cause instanceof SojournError) throw cause
    throw new SojournError('STORE_FAILED', `${description} (${cause.message})`, { cause })
  }

/** Returns true for standard input or a pipe, which can be read only once. */
export const isStream = (file: string): boolean =>
  file === '-' || statSync(file, { throwIfNoEntry: false })?.isFile() === false
