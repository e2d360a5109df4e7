/** Reads one line from standard input, which keeps secrets out of process lists and shell history. */
import { STANDARD_INPUT, usageError } from '../flags/flags.js'

const MAX_UTF8_BYTES_PER_CHAR = 4

/** Returns the first line. It may be longer than `maxChars`, but then it is incomplete. */
export const readLine = async (input: AsyncIterable<Uint8Array>, maxChars: number): Promise<string> => {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of input) {
    chunks.push(chunk)
    bytes += chunk.length
    // Stop at the size limit or at a line feed (byte 10), without waiting for the end of the input.
    if (bytes > maxChars * MAX_UTF8_BYTES_PER_CHAR || chunk.includes(10)) break
  }
  return Buffer.concat(chunks).toString('utf8').split(/\r?\n/)[0]!
}

/**
 * Returns the argument, or for `-` the first line of standard input.
 * @param description names the value in errors, such as `session id`
 * @throws INVALID_OPTION, without the value
 */
export const argumentOrStdin = async (
  given: string,
  input: AsyncIterable<Uint8Array>,
  option: string,
  maxChars: number,
  description = option,
): Promise<string> => {
  if (given !== STANDARD_INPUT) return given
  const line = await readLine(input, maxChars)
  if (line.trim() === '' || line.length > maxChars)
    throw usageError(option, `standard input holds no ${description} in its first line`)
  return line
}
