/**
 * Reads the text files that options name, such as certificates and secrets. It accepts UTF-8, and the UTF-16 that
 * Windows tools write.
 */
import { closeSync, openSync, readSync } from 'node:fs'
import { formatSetting, mayBeSecret, SojournError } from '@sojourn/core/internal'

/** Larger than any bundle of CA certificates. */
const MAX_BYTES = 16 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/**
 * Reads a text file that an option names.
 * @param limit the name of the setting behind `maxBytes`, for the error about a longer file
 * @example const pem = readText('/etc/sojourn/ca.crt', 'links.tls.caFile')
 * @throws INVALID_OPTION with the option, the path and the system's code
 */
export const readText = (path: string, option: string, maxBytes = MAX_BYTES, limit?: string): string => {
  const invalidFileError = (problem: string, cause?: unknown) => {
    // The system's error quotes the path, which may be the secret that the file should hold.
    const details = { option, ...(!mayBeSecret(path) && !path.includes('://') && { cause }) }
    return new SojournError('INVALID_OPTION', `${option} is ${formatSetting(path)}, which ${problem}`, details)
  }
  let bytes: Buffer | undefined
  try {
    bytes = readUpTo(path, maxBytes)
  } catch (cause) {
    throw invalidFileError(`cannot be read (${(cause as NodeJS.ErrnoException).code})`, cause)
  }
  if (bytes === undefined)
    throw invalidFileError(`holds more than ${maxBytes} bytes${limit === undefined ? '' : ` (${limit})`}`)
  // The decoder drops a byte-order mark.
  return new TextDecoder(encodingOf(bytes)).decode(bytes)
}

/** Reads a file or pipe in chunks. Returns undefined if it has more than `maxBytes`. */
const readUpTo = (path: string, maxBytes: number): Buffer | undefined => {
  const file = openSync(path, 'r')
  try {
    const chunks: Buffer[] = []
    for (let length = 0; length <= maxBytes; ) {
      const chunk = Buffer.alloc(CHUNK_BYTES)
      const count = readSync(file, chunk)
      if (count === 0) return Buffer.concat(chunks)
      chunks.push(chunk.subarray(0, count))
      length += count
    }
    return undefined
  } finally {
    closeSync(file)
  }
}

/**
 * Guesses the encoding from the positions of zero bytes. In UTF-16, every other byte of ASCII text is 0: the odd ones
 * in little endian, the even ones in big endian. UTF-8 text has no zero bytes, and a secret of random bytes has few.
 * @example new TextDecoder(encodingOf(firstBytes))
 */
export const encodingOf = (bytes: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' => {
  const beginning = bytes.subarray(0, 512)
  const zeroCounts = [0, 0]
  for (const [index, byte] of beginning.entries()) if (byte === 0) zeroCounts[index % 2]!++
  const [evenZeros, oddZeros] = zeroCounts as [number, number]
  const hasByteOrderMark = (first: number, second: number) =>
    bytes[0] === first && bytes[1] === second && evenZeros + oddZeros > 0
  if (hasByteOrderMark(0xff, 0xfe) || (evenZeros === 0 && oddZeros > beginning.length / 4)) return 'utf-16le'
  if (hasByteOrderMark(0xfe, 0xff) || (oddZeros === 0 && evenZeros > beginning.length / 4)) return 'utf-16be'
  return 'utf-8'
}
