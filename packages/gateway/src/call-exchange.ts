/**
 * Serves one `POST /calls` request (an "exchange"). It runs the calls in the body concurrently, and streams each answer
 * back as a line of JSON as soon as it is ready. The listener counts and limits an exchange like a connection.
 * Answers to writes go into the *reply cache* (`host.requestReplies`), so that a retry does not apply them twice.
 *
 * A request to `POST /calls/<name>` is an exchange with a single call, whose outcome decides the HTTP status.
 */
import type { ServerResponse } from 'node:http'
import type { Call, SessionApi } from '@sojourn/core/internal'
import { asUncertain, httpStatusOf, SojournError } from '@sojourn/core/internal'
import {
  type CALLS_BODY,
  callFromJson,
  errorToJson,
  itemToJson,
  type JsonAnswer,
  type JsonOf,
  type JsonServer,
  resultToJson,
} from '@sojourn/wire'
import { toClientError } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import { ConnectionQuota } from './connection-quota.js'
import type { TrackedConnection } from './connections.js'
import type { ClientReplies, ReplyCache, ReplyTarget } from './reply-cache.js'
import { parseSingleCall, singleErrorToJson, singleResultToJson } from './single-call.js'
import type { Bearer } from './tokens.js'

export type CallsBody = JsonOf<typeof CALLS_BODY>

/** Returns the bytes that carry one entry of a list. */
type EncodeItem = (item: object) => Buffer

const toJsonLine = (value: JsonServer | JsonAnswer): Buffer => Buffer.from(`${JSON.stringify(value)}\n`)

export class CallExchange implements TrackedConnection, ReplyTarget {
  readonly #host: ConnectionHost
  readonly #response: ServerResponse
  #principal: Bearer
  readonly #token: string
  readonly #sessions: SessionApi
  readonly #quota: ConnectionQuota
  /** Set if the request has writes and an id (`body.name`), which the client sends again with each retry. */
  #replyCacheEntry: ReturnType<ReplyCache['connect']> | undefined
  #inFlight = 0
  /** The monotonic time at which the client last read output, or at which unread output began to wait. */
  #lastReadAt = 0
  /** The callbacks that resume listings once the client has read more. */
  #pausedLists: (() => void)[] = []
  #isCorked = false
  #isEnded = false

  constructor(host: ConnectionHost, response: ServerResponse, principal: Bearer, token: string) {
    this.#host = host
    this.#response = response
    this.#principal = principal
    this.#token = token
    this.#sessions = host.sessionsFor(principal)
    this.#quota = new ConnectionQuota(host, (error) => this.refuse(error))
    this.#quota.assignToToken(principal.name)
    response.on('drain', () => this.#resumeLists())
    response.once('close', () => this.#end())
  }

  get inFlight(): number {
    return this.#inFlight
  }

  /** The listener's idle timeout uses this. Infinity if no output is unread, so a waiting client never times out. */
  get lastActiveAt(): number {
    return this.#response.writableLength === 0 ? Number.POSITIVE_INFINITY : this.#lastReadAt
  }

  /** Counts the part of the request body that has arrived so far against the server's memory limits. */
  setReceivedBytes(bytes: number): void {
    this.#quota.setFrameBytes(bytes)
  }

  /** Sends a first line that describes the server, and starts all calls. @param bytes the size of the body */
  serve(body: CallsBody, bytes: number): void {
    const { serverId, region, now, limits, version, prober } = this.#host
    const { calls, probe } = body
    this.#inFlight = calls.length + (probe ? 1 : 0)
    this.#response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' })
    const maxBytes = limits.maxFrameBytes
    const lifetimes = this.#sessions.lifetimes()
    const isImpaired = prober.seemsImpaired || undefined
    this.#write(
      toJsonLine({ server: serverId, region, now: now(), maxBytes, hasLists: true, version, isImpaired, ...lifetimes }),
    )
    if (this.#inFlight === 0) this.#response.end()
    if (probe) void prober.answer(probe).then((result) => this.answer(toJsonLine({ call: calls.length, result })))
    for (const [callIndex, call] of calls.entries()) void this.#runCall(call, callIndex, body, bytes / calls.length)
  }

  /** Makes one call, and answers with its result or error. A list is streamed as one JSON array. */
  async serveSingle(name: string, body: string): Promise<void> {
    this.#inFlight = 1
    this.#host.totals.requests++
    this.#response.setHeader('content-type', 'application/json').setHeader('cache-control', 'no-store')
    let itemCount = 0
    const encodeItem = (item: object) => Buffer.from((itemCount++ === 0 ? '[' : ',\n') + JSON.stringify(item))
    let text: string
    try {
      const call = parseSingleCall(name, body)
      const result = await this.#perform(call, body.length, this, encodeItem)
      if (call.declaration.returns === 'list') text = itemCount === 0 ? '[]' : ']'
      else text = JSON.stringify(singleResultToJson(call.declaration, result))
    } catch (cause) {
      this.#host.reportIfBug(cause)
      // The status has been sent with the first item, and a partial list must not look complete.
      if (itemCount > 0) return this.destroy()
      const error = toClientError(cause)
      this.#response.statusCode = httpStatusOf(error.code)
      text = JSON.stringify(singleErrorToJson(error))
    }
    this.answer(Buffer.from(`${text}\n`))
  }

  /** Returns false if this server or another one may have received the request before. A retry has an `ageMs`. */
  #isFirstDelivery({ server, ageMs }: CallsBody): boolean {
    const { clock, limits, requestReplies } = this.#host
    if (ageMs === undefined) return true
    return server !== undefined && !requestReplies.mayHaveForgotten(clock.monotonic() - ageMs - limits.maxSilenceMs)
  }

  /** Runs one call, and sends its answer. @param bytes the call's share of the body, for memory accounting */
  async #runCall(json: unknown, callIndex: number, body: CallsBody, bytes: number): Promise<void> {
    const { totals, reportIfBug, requestReplies } = this.#host
    let cachedReplies: ClientReplies | undefined
    let answer: Omit<JsonAnswer, 'call'>
    let mayHaveRunElsewhere = false
    totals.requests++
    try {
      const call = callFromJson(json)
      // Only writes have these two retry policies, and only their answers go into the reply cache.
      const { repeat: retryPolicy } = call.declaration
      if ((retryPolicy === 'same server' || retryPolicy === 'anywhere') && body.name !== undefined) {
        this.#replyCacheEntry ??= requestReplies.connect(body.name, this.#principal.name)
        cachedReplies = this.#replyCacheEntry.replies
      }
      // The server has received this request before, so it is a retry.
      if (cachedReplies && this.#replyCacheEntry?.isKnown) {
        if (!cachedReplies.answerRetry(callIndex, this))
          throw connectionLostError(call, 'and the server no longer has its answer')
        totals.answeredFromMemory++
        return
      }
      cachedReplies?.beginWrite(callIndex, this)
      mayHaveRunElsewhere = call.declaration.changes && !this.#isFirstDelivery(body)
      // The session itself shows whether a login or rotation with a next id was applied.
      if (mayHaveRunElsewhere && retryPolicy === 'same server' && call.context.nextId === undefined)
        throw connectionLostError(call, 'and another server may have received it')
      const encodeItem = (item: object) => toJsonLine({ call: callIndex, item })
      const result = await this.#perform(call, bytes, cachedReplies ?? this, encodeItem)
      answer = { result: resultToJson(call.declaration, result) }
    } catch (error) {
      reportIfBug(error)
      const clientError = toClientError(error)
      answer = { error: errorToJson(mayHaveRunElsewhere ? asUncertain(clientError) : clientError) }
    }
    const line = toJsonLine({ call: callIndex, ...answer })
    if (cachedReplies) cachedReplies.finishWrite(callIndex, this, line)
    else this.answer(line)
  }

  /**
   * Admits a call, and runs it on the session API.
   * @param caller identifies the call while it waits for other regions, so that it can be abandoned
   * @throws SCOPE_REFUSED, OVERLOADED, and the errors of the session API
   */
  async #perform(call: Call, bytes: number, caller: object, encodeItem: EncodeItem): Promise<unknown> {
    const { declaration, options = {} } = call
    const reservation = this.#quota.admit(this.#principal, declaration, options, bytes)
    try {
      const result = call.withContext({ caller }).on(this.#sessions)
      if (declaration.returns !== 'list') return await result
      await this.#streamList(result as AsyncIterable<object>, encodeItem)
      return null
    } finally {
      this.#quota.releaseRequest(reservation)
    }
  }

  /** Streams a list no faster than the client reads it. */
  async #streamList(items: AsyncIterable<object>, encodeItem: EncodeItem): Promise<void> {
    this.#quota.reserveScan()
    try {
      for await (const item of items) {
        this.#write(encodeItem(itemToJson(item)))
        if (this.#response.writableNeedDrain) await new Promise<void>((resolve) => this.#pausedLists.push(resolve))
        if (this.#isEnded) return
      }
    } finally {
      this.#quota.releaseScan()
    }
  }

  answer(line: Uint8Array): void {
    this.#write(line)
    if (--this.#inFlight === 0) this.#response.end()
  }

  #write(line: Uint8Array): void {
    if (this.#isEnded) return
    const { clock, totals } = this.#host
    if (this.#response.writableLength === 0) this.#lastReadAt = clock.monotonic()
    if (!this.#isCorked) this.#cork()
    totals.bytesOut += line.length
    this.#response.write(line, () => this.#onFlushed())
    this.#quota.setUnreadBytes(this.#response.writableLength)
  }

  /**
   * Corks the socket, so that the answers of this tick and its microtasks are sent together. The response itself must
   * not be corked: Node.js 22 would send its end before the answers.
   */
  #cork(): void {
    this.#isCorked = true
    const { socket } = this.#response
    socket?.cork()
    this.#host.clock.soon(() => {
      this.#isCorked = false
      if (!this.#response.writableEnded) socket?.uncork()
    })
  }

  #onFlushed(): void {
    this.#lastReadAt = this.#host.clock.monotonic()
    this.#quota.setUnreadBytes(this.#response.writableLength)
  }

  #resumeLists(): void {
    for (const resume of this.#pausedLists.splice(0)) resume()
  }

  /** Does nothing at shutdown, because an HTTP request finishes by itself. */
  drain(): void {}

  recheckToken(): void {
    const principal = this.#host.tokens.check(this.#token)
    if (principal?.name === this.#principal.name) this.#principal = principal
    else this.refuse(new SojournError('TOKEN_REFUSED', 'the server no longer knows the token'))
  }

  refuse({ code }: SojournError): void {
    if (this.#isEnded) return
    this.#host.countRefusal(code)
    this.destroy()
  }

  destroy(): void {
    this.#response.destroy()
  }

  #end(): void {
    this.#isEnded = true
    this.#resumeLists()
    this.#quota.close()
    const { requestReplies, clock, abandon, connections } = this.#host
    if (this.#replyCacheEntry) requestReplies.disconnect(this.#replyCacheEntry.replies, clock.monotonic(), false)
    abandon(this)
    connections.remove(this)
  }
}

const connectionLostError = ({ name }: Call, reason: string): SojournError =>
  new SojournError('CONNECTION_LOST', `${name}: the connection ended before the answer came, ${reason}`, {
    mayHaveApplied: true,
  })
