/**
 * Encodes the admin API's streamed responses (Server-Sent Events and JSON lines) and its error responses. The status
 * code is sent when a stream starts, so a later error becomes the last item of the stream.
 */
import { type Clock, httpStatusOf, isSojournError, pause } from '@sojourn/core/internal'
import { BEARER_CHALLENGE, type HttpAnswer } from '@sojourn/net'

/** An idle stream sends a comment after this long, so that proxies keep it open. */
const KEEP_ALIVE_MS = 5_000
/** How long a browser waits before it resumes a stream. */
const RETRY_MS = 1_000

/** Called with unexpected errors. */
type ErrorHandler = (error: unknown) => void

export interface ServerSentEvent {
  readonly id?: string | undefined
  readonly event?: string | undefined
  readonly data: unknown
}

interface EventStreamOptions {
  readonly clock: Clock
  /** Runs before each event. It throws if the caller has lost its authorization, which ends the stream. */
  readonly checkAccess: () => void
  readonly onError: ErrorHandler
}

const encodeEvent = ({ id, event, data }: ServerSentEvent): Uint8Array =>
  Buffer.from(`${id ? `id: ${id}\n` : ''}${event ? `event: ${event}\n` : ''}data: ${JSON.stringify(data)}\n\n`)

/** Passes values through, and yields undefined each time the source is idle for {@link KEEP_ALIVE_MS}. */
const withKeepAlives = async function* <T>(values: AsyncIterable<T>, clock: Clock): AsyncGenerator<T | undefined> {
  const source = values[Symbol.asyncIterator]()
  let wake = () => {}
  try {
    for (;;) {
      // Sleep until the next value wakes us or the idle time is over. `Promise.race` would leak, because it adds a
      // callback to `nextResult` for each idle period.
      let isSettled = false
      const onSettled = () => {
        isSettled = true
        wake()
      }
      const nextResult = source.next()
      nextResult.then(onSettled, onSettled)
      while (!isSettled) {
        const idlePause = pause(clock, KEEP_ALIVE_MS)
        wake = idlePause.end
        await idlePause.over
        if (!isSettled) yield undefined
      }
      const { done, value } = await nextResult
      if (done) return
      yield value
    }
  } finally {
    // Not awaited, because a source that is waiting for a value ends only after the response is closed.
    source.return?.().catch(() => {})
  }
}

/**
 * Passes values through, and turns an error of their source into a last value. It catches nothing else: when the caller
 * disconnects, Node.js throws an error into the response's generator, and that is no fault to report.
 */
const endingWithError = <T>(source: AsyncIterator<T>, toValue: (error: unknown) => T): AsyncIterableIterator<T> => ({
  [Symbol.asyncIterator]() {
    return this
  },
  // An iterator that has thrown is done, so no value follows.
  next: () => source.next().catch((error: unknown) => ({ value: toValue(error) })),
  return: async () => (await source.return?.()) ?? { done: true, value: undefined },
})

/** Streams Server-Sent Events. An error becomes the last event, with the name `failed`. */
export const answerEvents = (
  events: AsyncIterable<ServerSentEvent>,
  { clock, checkAccess, onError }: EventStreamOptions,
): HttpAnswer => {
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    yield Buffer.from(`retry: ${RETRY_MS}\n\n`)
    for await (const event of withKeepAlives(events, clock)) {
      checkAccess()
      yield event ? encodeEvent(event) : Buffer.from(':\n\n')
    }
  }
  const encodeError = (error: unknown) => encodeEvent({ event: 'failed', data: toErrorAnswer(error, onError).json })
  return { stream: endingWithError(encode(), encodeError), type: 'text/event-stream', headers: NO_BUFFERING_HEADERS }
}

/** Without this header, nginx holds a stream back until its buffer is full. */
const NO_BUFFERING_HEADERS = { 'x-accel-buffering': 'no' }

/**
 * Streams JSON lines. An error before the first line is thrown, so it gets a normal error response. A later error
 * becomes the last line.
 */
export const answerLines = async (lines: AsyncIterable<unknown>, onError: ErrorHandler): Promise<HttpAnswer> => {
  const source = lines[Symbol.asyncIterator]()
  const first = await source.next()
  const rest = endingWithError(source, (error) => toErrorAnswer(error, onError).json)
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for (let result = first; !result.done; result = await rest.next())
        yield Buffer.from(`${JSON.stringify(result.value)}\n`)
    } finally {
      await source.return?.()
    }
  }
  return { stream: encode(), type: 'application/x-ndjson', headers: NO_BUFFERING_HEADERS }
}

/** Converts an error to a response. An unexpected error is passed to `onError`, and its details are not sent. */
export const toErrorAnswer = (error: unknown, onError: ErrorHandler): HttpAnswer & { readonly json: unknown } => {
  if (!isSojournError(error)) {
    onError(error)
    return { status: 500, json: { error: { code: 'BUG', message: 'the server failed. Its log has the error' } } }
  }
  const { name: _, cause: __, ...fields } = error
  const status = httpStatusOf(error.code)
  const json = { error: { ...fields, code: error.code, message: error.message } }
  return { status, json, ...(status === 401 && { headers: BEARER_CHALLENGE }) }
}
