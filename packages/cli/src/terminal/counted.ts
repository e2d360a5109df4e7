/** Counts the bytes of files and streams for progress reports, and gives their errors a code. */
import { createReadStream } from 'node:fs'
import { SojournError } from '@sojourn/core/internal'

/** Passes chunks on and reports the total. */
export const counted = async function* (
  stream: AsyncIterable<Uint8Array>,
  came: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0
  for await (const chunk of stream) {
    bytes += chunk.length
    came(bytes)
    yield chunk
  }
}

export const readCounted = (file: string, came: (bytes: number) => void): AsyncGenerator<Uint8Array> =>
  counted(createReadStream(file) as AsyncIterable<Buffer>, came)

/** `12.3 MB` */
export const megabytes = (bytes: number): string => `${(bytes / 1_000_000).toFixed(1)} MB`

/** `38 %` */
export const percent = (bytes: number, all: number): string => `${all === 0 ? 100 : Math.floor((bytes / all) * 100)} %`

/** Adds a code to the error of a stream. @throws STORE_FAILED, or the error if it has a code */
export const failed =
  (what: string) =>
  (cause: Error): never => {
    if (cause instanceof SojournError) throw cause
    throw new SojournError('STORE_FAILED', `${what} (${cause.message})`, { cause })
  }
