/**
 * Encodes the admin API's streamed responses (Server-Sent Events and JSON lines) and its error responses. Once a stream
 * has started, its status code is sent, so a later error travels as the last item of the stream.
 */
import { type Clock, httpStatusOf, isSojournError, pause } from '@sojourn/core/internal'
import type { HttpAnswer } from '@sojourn/net'

/** An idle stream sends a comment after this long, so that proxies keep it open. */
const KEEP_ALIVE_MS = 5_000
/** How long a browser waits before it resumes a stream. */
const RETRY_MS = 1_000

/** Called with unexpected errors. */
type ErrorHandler = (error: unknown) => void

export interface ServerSentEvent {
  readonly id?: string | undefined
  readonly event?: string | undefined
  /** Sent as JSON. */
  readonly data: unknown
}

interface EventStreamOptions {
  readonly clock: Clock
  /** Throws if the caller is no longer authorized. It runs before each event. */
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
      // `Promise.race` would leak: it adds a reaction to `next` for each idle period.
      let isSettled = false
      const onSettled = () => {
        isSettled = true
        wake()
      }
      const next = source.next()
      next.then(onSettled, onSettled)
      while (!isSettled) {
        const idle = pause(clock, KEEP_ALIVE_MS)
        wake = idle.end
        await idle.over
        if (!isSettled) yield undefined
      }
      const { done, value } = await next
      if (done) return
      yield value
    }
  } finally {
    // Not awaited, because a source that is waiting for a value ends only after the response is closed.
    source.return?.().catch(() => {})
  }
}

/** Streams Server-Sent Events. An error becomes the last event, with the name `failed`. */
export const answerEvents = (
  events: AsyncIterable<ServerSentEvent>,
  { clock, checkAccess, onError }: EventStreamOptions,
): HttpAnswer => {
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    yield Buffer.from(`retry: ${RETRY_MS}\n\n`)
    for await (const event of authorizedEvents()) yield event ? encodeEvent(event) : Buffer.from(':\n\n')
  }
  const authorizedEvents = async function* (): AsyncGenerator<ServerSentEvent | undefined> {
    try {
      for await (const event of withKeepAlives(events, clock)) {
        checkAccess()
        yield event
      }
    } catch (error) {
      yield { event: 'failed', data: toErrorAnswer(error, onError).json }
    }
  }
  return { stream: encode(), type: 'text/event-stream', headers: UNBUFFERED }
}

/** Without this header, nginx holds a stream back until its buffer is full. */
const UNBUFFERED = { 'x-accel-buffering': 'no' }

/**
 * Streams JSON lines. An error before the first line is thrown, so it gets a normal error response. A later error
 * becomes the last line.
 */
export const answerLines = async (lines: AsyncIterable<unknown>, onError: ErrorHandler): Promise<HttpAnswer> => {
  const source = lines[Symbol.asyncIterator]()
  const first = await source.next()
  // An iterator that has thrown is done, so the error is the last line.
  const next = () =>
    source.next().catch((error: unknown) => ({ done: false, value: toErrorAnswer(error, onError).json }))
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for (let result: { done?: boolean; value: unknown } = first; !result.done; result = await next())
        yield Buffer.from(`${JSON.stringify(result.value)}\n`)
    } finally {
      await source.return?.()
    }
  }
  return { stream: encode(), type: 'application/x-ndjson', headers: UNBUFFERED }
}

/** Converts an error to a response. An unexpected error is passed to `onError`, and its details are not sent. */
export const toErrorAnswer = (error: unknown, onError: ErrorHandler): HttpAnswer & { readonly json: unknown } => {
  if (!isSojournError(error)) {
    onError(error)
    return { status: 500, json: { error: { code: 'BUG', message: 'the server failed. Its log has the error' } } }
  }
  const { name: _, cause: __, ...fields } = error
  return { status: httpStatusOf(error.code), json: { error: { ...fields, code: error.code, message: error.message } } }
}
