/** Encodes the streamed answers and the errors of the admin API. */
import { type Clock, httpStatusOf, isSojournError, pause } from '@sojourn/core/internal'
import type { HttpAnswer } from '@sojourn/net'

/** A silent stream sends a comment after this long, so that proxies keep it open. */
const KEEP_ALIVE_MS = 5_000
/** How long a browser waits before it resumes a stream. */
const RETRY_MS = 1_000

/** Called with unexpected errors. */
type Failed = (error: unknown) => void

export interface ServerSentEvent {
  readonly id?: string | undefined
  readonly event?: string | undefined
  /** Sent as JSON. */
  readonly data: unknown
}

interface EventStreamOptions {
  readonly clock: Clock
  /** Throws if the caller has lost its permission. */
  readonly check: () => void
  readonly failed: Failed
}

const encodeEvent = ({ id, event, data }: ServerSentEvent): Uint8Array =>
  Buffer.from(`${id ? `id: ${id}\n` : ''}${event ? `event: ${event}\n` : ''}data: ${JSON.stringify(data)}\n\n`)

/** Yields undefined whenever the source is silent for {@link KEEP_ALIVE_MS}. */
const withSilences = async function* <T>(values: AsyncIterable<T>, clock: Clock): AsyncGenerator<T | undefined> {
  const source = values[Symbol.asyncIterator]()
  let wake = () => {}
  try {
    for (;;) {
      // Not `Promise.race`, which would add a reaction to `next` for each silence.
      let isSettled = false
      const settled = () => {
        isSettled = true
        wake()
      }
      const next = source.next()
      next.then(settled, settled)
      while (!isSettled) {
        const silence = pause(clock, KEEP_ALIVE_MS)
        wake = silence.end
        await silence.over
        if (!isSettled) yield undefined
      }
      const { done, value } = await next
      if (done) return
      yield value
    }
  } finally {
    // Not awaited: a source that waits for a value ends only after the response is closed.
    source.return?.().catch(() => {})
  }
}

/** Streams Server-Sent Events. An error becomes the last event, with the name `failed`. */
export const answerEvents = (
  events: AsyncIterable<ServerSentEvent>,
  { clock, check, failed }: EventStreamOptions,
): HttpAnswer => {
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    yield Buffer.from(`retry: ${RETRY_MS}\n\n`)
    for await (const event of checked()) yield event ? encodeEvent(event) : Buffer.from(':\n\n')
  }
  const checked = async function* (): AsyncGenerator<ServerSentEvent | undefined> {
    try {
      for await (const event of withSilences(events, clock)) {
        check()
        yield event
      }
    } catch (error) {
      yield { event: 'failed', data: refusal(error, failed).json }
    }
  }
  return { stream: encode(), type: 'text/event-stream', headers: UNBUFFERED }
}

/** Otherwise nginx holds a stream back until its buffer is full. */
const UNBUFFERED = { 'x-accel-buffering': 'no' }

/**
 * Streams lines. An error before the first line is answered like that of any other call; a later one becomes the last
 * line.
 * @throws the errors before the first line
 */
export const answerLines = async (lines: AsyncIterable<unknown>, failed: Failed): Promise<HttpAnswer> => {
  const source = lines[Symbol.asyncIterator]()
  const first = await source.next()
  // An iterator that has thrown is done.
  const next = () => source.next().catch((error: unknown) => ({ done: false, value: refusal(error, failed).json }))
  const encode = async function* (): AsyncGenerator<Uint8Array> {
    try {
      for (let at: { done?: boolean; value: unknown } = first; !at.done; at = await next())
        yield Buffer.from(`${JSON.stringify(at.value)}\n`)
    } finally {
      await source.return?.()
    }
  }
  return { stream: encode(), type: 'application/x-ndjson', headers: UNBUFFERED }
}

export const refusal = (error: unknown, failed: Failed): HttpAnswer & { readonly json: unknown } => {
  if (!isSojournError(error)) {
    failed(error)
    return { status: 500, json: { error: { code: 'BUG', message: 'the server failed. Its log has the error' } } }
  }
  const { name: _, cause: __, ...fields } = error
  return { status: httpStatusOf(error.code), json: { error: { ...fields, code: error.code, message: error.message } } }
}
