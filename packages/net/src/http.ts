/**
 * Minimal HTTP helpers for the admin API and its callers: send a request, read a body or its lines with a size limit,
 * and write a response.
 */
import type { IncomingMessage, RequestOptions, ServerResponse } from 'node:http'
import { request as requestSecure } from 'node:https'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { SojournError, tryOrUndefined } from '@sojourn/core/internal'
import { loadHttp } from './http-module.js'
import { sharedLookup, withLookupDelay } from './name-lookup.js'
import { mismatchOf } from './pre-shared-keys.js'
import type { TlsOptions } from './tls-targets.js'

/** The longest line of a streamed response. */
const MAX_LINE_BYTES = 64 * 1024
/** The longest body that is sent or read in one piece. Backups are streamed. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024
const MAX_REQUEST_BYTES = 64 * 1024

export interface HttpRequest {
  readonly method: string
  /** Appended to the path of the address; may have a query. */
  readonly path: string
  readonly headers: { readonly [name: string]: string }
  readonly body?: string | undefined
  /** The request fails after this much silence, milliseconds. */
  readonly timeoutMs: number
  /** For `https:` and `wss:`. Default: the authorities that Node.js trusts, and no client certificate. */
  readonly tls?: TlsOptions | undefined
}

/**
 * Sends a request on a new connection.
 *
 * @example
 * const answer = await sendHttpRequest(new URL('http://127.0.0.1:7402'), { method: 'GET', path: '/status', headers: {}, timeoutMs: 3_000 })
 * const status = parseJson(await readBody(answer, MAX_BODY_BYTES), 'the answer')
 * @param url `http:` or `https:`, or the address of a WebSocket listener, which answers requests as well
 * @returns the response with any status, whose body has not been read yet
 * @throws the system's error if there is no answer; LINK_SECRET or LINK_TLS if keys from the secret do not match
 */
export const sendHttpRequest = (url: URL, request: HttpRequest): Promise<IncomingMessage> => {
  const { method, path, headers, body, timeoutMs, tls } = request
  const isSecure = url.protocol === 'https:' || url.protocol === 'wss:'
  const options: RequestOptions = {
    method,
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: url.port || (isSecure ? 443 : 80),
    path: `${url.pathname.replace(/\/$/, '')}${path}`,
    headers: { ...(body !== undefined && { 'content-type': 'application/json' }), ...headers },
    timeout: timeoutMs,
    agent: false,
    lookup: sharedLookup,
  }
  return new Promise((resolve, reject) => {
    const outgoing = isSecure
      ? requestSecure({ ...options, ...(tls as RequestOptions) }, resolve)
      : loadHttp().request(options, resolve)
    outgoing.on('timeout', () =>
      outgoing.destroy(new Error(withLookupDelay(`silent for ${timeoutMs / 1_000} s`, [url.hostname]))),
    )
    outgoing.on('error', (error) => reject(mismatchOf(error, tls) ?? error))
    outgoing.end(body)
  })
}

/**
 * Reads the whole body of a request or a response.
 * @example const text = decodeBody(await readBodyBytes(request))
 * @param maxBytes default 64 KB
 * @param onProgress called after each chunk, with the number of bytes that have arrived
 * @throws FRAME_TOO_LARGE; FRAME_INVALID if it is incomplete
 */
export const readBodyBytes = async (
  message: AsyncIterable<Buffer>,
  maxBytes = MAX_REQUEST_BYTES,
  onProgress?: (bytes: number) => void,
): Promise<Buffer> => {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of message) {
      bytes += chunk.length
      if (bytes > maxBytes)
        throw new SojournError('FRAME_TOO_LARGE', `a body of more than ${maxBytes} bytes`, { limit: maxBytes })
      chunks.push(chunk)
      onProgress?.(bytes)
    }
  } catch (cause) {
    if (cause instanceof SojournError) throw cause
    throw new SojournError('FRAME_INVALID', 'the body is truncated', { cause })
  }
  return Buffer.concat(chunks)
}

/**
 * Like {@link readBodyBytes}, as text.
 * @example const status = parseJson(await readBody(answer), 'the answer')
 */
export const readBody = async (message: AsyncIterable<Buffer>, maxBytes?: number): Promise<string> => {
  const body = await readBodyBytes(message, maxBytes)
  return body.toString('utf8')
}

/**
 * Yields the non-empty lines of a response as they arrive.
 * @example for await (const line of readLines(answer)) console.log(parseJson(line, 'a line of the answer'))
 * @throws FRAME_TOO_LARGE for a line above `maxBytes`, by default 64 KB; FRAME_INVALID if the response is incomplete
 */
export const readLines = async function* (
  message: AsyncIterable<Buffer>,
  maxBytes = MAX_LINE_BYTES,
): AsyncGenerator<string> {
  let unread: Buffer = Buffer.alloc(0)
  try {
    for await (const chunk of message) {
      unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk])
      let lineStart = 0
      // 10 is the byte of a line feed.
      for (let lineEnd = unread.indexOf(10); lineEnd >= 0; lineEnd = unread.indexOf(10, lineStart)) {
        if (lineEnd > lineStart) yield unread.toString('utf8', lineStart, lineEnd)
        lineStart = lineEnd + 1
      }
      unread = unread.subarray(lineStart)
      if (unread.length > maxBytes)
        throw new SojournError('FRAME_TOO_LARGE', `a line of more than ${maxBytes} bytes`, { limit: maxBytes })
    }
  } catch (cause) {
    if (cause instanceof SojournError) throw cause
    throw new SojournError('FRAME_INVALID', 'the answer is truncated', { cause })
  }
  if (unread.length > 0) throw new SojournError('FRAME_INVALID', 'the last line of the answer is truncated')
}

/**
 * Parses JSON, and returns undefined if it is invalid. The parser's error is dropped, because it quotes the text.
 * @example tryParseJson('{"a":1') // undefined
 */
export const tryParseJson = (text: string): unknown => tryOrUndefined(() => JSON.parse(text))

/**
 * Parses JSON, with an error that does not quote the text.
 * @example parseJson('{"a":1}', 'the body') // { a: 1 }
 * @param name names the text in the error
 * @throws FRAME_INVALID
 */
export const parseJson = (text: string, name: string): unknown => {
  const value = tryParseJson(text)
  if (value === undefined) throw new SojournError('FRAME_INVALID', `${name} is not JSON`)
  return value
}

/** The header of a response with status 401. Without it, Java's HttpClient throws instead of returning the response. */
export const BEARER_CHALLENGE = { 'www-authenticate': 'Bearer realm="sojourn"' } as const

/** A response to send. The default status is 200. Its headers may override the default `cache-control: no-store`. */
export type HttpAnswer = { readonly headers?: { readonly [name: string]: string } } & (
  | { readonly json: unknown; readonly status?: number }
  | { readonly text: string; readonly type?: string; readonly status?: number }
  | { readonly stream: AsyncIterable<Uint8Array>; readonly type?: string }
)

/** Encodes bytes as `{ $bytes }`, as in a session's arrays (docs/internals/formats.md). Dates stay ISO strings. */
const bytesReplacer = (_: string, value: unknown): unknown =>
  value instanceof Uint8Array ? { $bytes: value.toBase64() } : value

const textOf = (answer: Exclude<HttpAnswer, { readonly stream: unknown }>): string =>
  'text' in answer ? answer.text : `${JSON.stringify(answer.json, bytesReplacer)}\n`

/**
 * Yields the body of a response as a caller would receive it, without a socket.
 * @example await readBody(bodyOf({ json: { ready: true } }))
 */
export const bodyOf = async function* (answer: HttpAnswer): AsyncGenerator<Buffer> {
  if (!('stream' in answer)) yield Buffer.from(textOf(answer))
  else for await (const { buffer, byteOffset, length } of answer.stream) yield Buffer.from(buffer, byteOffset, length)
}

/**
 * Sends a response. It forbids caching unless its headers say otherwise.
 * @example await sendHttpResponse(response, { status: 404, json: { error: 'nothing here' } })
 * @param headOnly true for a `HEAD` request, which gets no body
 * @throws if the caller is gone or a stream fails; destroy the response then, because it is incomplete
 */
export const sendHttpResponse = async (
  response: ServerResponse,
  answer: HttpAnswer,
  headOnly = false,
): Promise<void> => {
  response.setHeader('cache-control', 'no-store')
  for (const [name, value] of Object.entries(answer.headers ?? {})) response.setHeader(name, value)
  if ('stream' in answer) {
    response.writeHead(200, { 'content-type': answer.type ?? 'application/octet-stream' })
    if (headOnly) response.end()
    else await pipeline(Readable.from(answer.stream), response)
    return
  }
  const type = 'text' in answer ? (answer.type ?? 'text/plain; charset=utf-8') : 'application/json'
  const text = textOf(answer)
  response.writeHead(answer.status ?? 200, { 'content-type': type })
  response.end(headOnly ? undefined : text)
}
