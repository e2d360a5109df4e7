/** Lets `sojourn restore` read a backup that has been piped through gzip. */
import { pipeline } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { SojournError } from '@sojourn/core/internal'

const GZIP_MAGIC = Buffer.from([0x1f, 0x8b])

export const isGzip = (firstBytes: Uint8Array): boolean => GZIP_MAGIC.equals(firstBytes.subarray(0, GZIP_MAGIC.length))

/** Decompresses a stream, as fast as it is read. @throws STORE_CORRUPT, or the error of the stream */
export const gunzip = async function* (compressed: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    // Each error also reaches the reader.
    yield* pipeline(compressed, createGunzip(), () => {})
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    if (!code?.startsWith('Z_')) throw cause
    throw new SojournError('STORE_CORRUPT', `the backup is damaged: gzip reports "${message}"`, { cause })
  }
}
