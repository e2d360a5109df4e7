/** Reads the text files that options name, such as certificates and secrets. */
import { closeSync, openSync, readSync } from 'node:fs'
import { formatSetting, mayBeSecret, SojournError, tryOrUndefined } from '@sojourn/core/internal'

/** Larger than any bundle of CA certificates. */
const MAX_BYTES = 16 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

const utf8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Decodes UTF-8, without its byte order mark. Returns undefined for other bytes.
 * @example decodeText(Buffer.from('Zürich', 'latin1')) // undefined
 */
export const decodeText = (bytes: Uint8Array): string | undefined => tryOrUndefined(() => utf8.decode(bytes))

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
  const text = decodeText(bytes)
  if (text === undefined) throw invalidFileError('is not UTF-8 text. Save it as UTF-8')
  return text
}

/** Reads a file or pipe in chunks. Returns undefined if it has more than `maxBytes`. */
const readUpTo = (path: string, maxBytes: number): Buffer | undefined => {
  const file = openSync(path, 'r')
  try {
    const chunks: Buffer[] = []
    for (let length = 0; length <= maxBytes;) {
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
