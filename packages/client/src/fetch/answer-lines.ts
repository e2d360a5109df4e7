/** Parses an HTTP response as newline-delimited JSON while it streams in, using only web APIs. */
import { SojournError } from '@sojourn/core'

/**
 * Yields the value of each line.
 * @param maxBytes the longest line
 * @throws FRAME_TOO_LARGE, FRAME_INVALID, and the errors of the runtime if the connection ends
 */
export async function* jsonLines(response: Response, maxBytes: number): AsyncGenerator<unknown, undefined> {
  const reader = response.body?.getReader()
  const decoder = new TextDecoder()
  let partialLine = ''
  try {
    for (;;) {
      const { done, value } = (await reader?.read()) ?? { done: true }
      if (done) return undefined
      const lines = (partialLine + decoder.decode(value, { stream: true })).split('\n')
      partialLine = lines.pop()!
      if (partialLine.length > maxBytes)
        throw new SojournError('FRAME_TOO_LARGE', `the answer to a call has more than ${maxBytes} bytes`, {
          limit: maxBytes,
        })
      for (const line of lines) yield parseLine(line)
    }
  } finally {
    // Otherwise, the server would keep sending a list that nobody reads.
    reader?.cancel().catch(() => {})
  }
}

/** @throws FRAME_INVALID, without the text, which may contain ids */
const parseLine = (line: string): unknown => {
  try {
    return JSON.parse(line)
  } catch {
    throw new SojournError('FRAME_INVALID', 'the answer is not from a Sojourn server')
  }
}
