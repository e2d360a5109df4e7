/**
 * Serves one `POST /calls` request (an "exchange"). It runs the calls in the body concurrently, and streams each answer
 * back as a line of JSON as soon as it is ready. The listener counts and limits an exchange like a connection.
 * If the request has a name, the answers to its writes are kept, so that a retry does not apply them twice.
 *
 * A request to `POST /calls/<name>` is an exchange with a single call, whose outcome decides the HTTP status.
 */
import type { ServerResponse } from 'node:http'
import type { Call, CallDeclaration, SessionApi } from '@sojourn/core/internal'
import { asUncertain, httpStatusOf, SojournError } from '@sojourn/core/internal'
import { decodeBody } from '@sojourn/net'
import {
  type CALLS_BODY,
  callFromJson,
  declarationIn,
  errorToJson,
  itemToJson,
  type JsonAnswer,
  type JsonOf,
  type JsonServer,
  repeatedPartOf,
  resultToJson,
} from '@sojourn/wire'
import { toClientError } from './answers.js'
import type { ConnectionHost } from './connection-host.js'
import { ConnectionQuota, checkScope } from './connection-quota.js'
import type { TrackedConnection } from './connections.js'
import { ExchangeOrder } from './exchange-order.js'
import { callWithIdCheck } from './mistaken-id.js'
import { keepsAnswer, keepsAnswerForKey, NamedRequest, nameForKey } from './named-request.js'
import type { ReplyTarget } from './reply-cache.js'
import { declarationAt, parseSingleCall, singleErrorToJson, singleResultToJson } from './single-call.js'
import { allows, type Bearer } from './tokens.js'

export interface ParsedBatch extends JsonOf<typeof CALLS_BODY> {
  /** The header `Idempotency-Key`, which counts only without a `name`. */
  readonly key: string | undefined
  /** The size of the body. */
  readonly bytes: number
  /** Returns the error of a call that has an integer which parsing has rounded. */
  readonly faultOf: (callIndex: number) => SojournError | undefined
  /** True if our `fetch` client has sent it, which must get the same results as a client with a socket. */
  readonly isFromClient: boolean
}

/** Returns the bytes that carry one entry of a list. */
type EncodeItem = (item: object) => Buffer

const toJsonLine = (value: JsonServer | JsonAnswer): Buffer => Buffer.from(`${JSON.stringify(value)}\n`)

const ANSWER_START = '{"call":'

/** Replaces the number with which the line of an answer begins. */
const renumbered = (line: Uint8Array, callIndexes: readonly number[]): Uint8Array => {
  const end = line.indexOf(','.charCodeAt(0))
  const number = Number(String.fromCharCode(...line.subarray(ANSWER_START.length, end)))
  if (callIndexes[number] === number) return line
  return Buffer.concat([Buffer.from(ANSWER_START + callIndexes[number]), line.subarray(end)])
}

const STATUS_DIGITS = 3
const SERVICE_UNAVAILABLE = 503

/** The answer to a single call begins with its status, so that the reply cache keeps both. */
const toSingleAnswer = (status: number, text: string): Buffer => Buffer.from(`${status}${text}\n`)

export class CallExchange implements TrackedConnection {
  readonly #host: ConnectionHost
  readonly #response: ServerResponse
  #principal: Bearer
  readonly #token: string
  readonly #sessions: SessionApi
  readonly #quota: ConnectionQuota
  readonly #order: ExchangeOrder
  /** Set if the request has writes and a name, which the client sends again with each retry. */
  #named: NamedRequest | undefined
  /** True if this server has received the named request before. */
  #isRepeat = false
  /**
   * The index in the batch of each write whose answer is kept. The reply cache numbers only these writes, because a
   * repeat may lack the reads between them.
   */
  #writeIndexes: readonly number[] = []
  /** Receives the answers that pass through the reply cache. */
  readonly #arrival: ReplyTarget = {
    answer: (encoded) => this.#answer(this.#isSingle ? encoded : renumbered(encoded, this.#writeIndexes)),
  }
  #isSingle = false
  #isFromClient = false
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
    this.#order = new ExchangeOrder(host)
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

  /** Sends a first line that describes the server, and starts all calls. @throws REQUEST_DIFFERS */
  serve(batch: ParsedBatch): void {
    const { serverId, region, now, limits, version, prober } = this.#host
    const { calls, probe } = batch
    this.#arriveIfNamed(batch)
    this.#isFromClient = batch.isFromClient
    this.#inFlight = calls.length + (probe ? 1 : 0)
    this.#response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' })
    const maxBytes = limits.maxFrameBytes
    const lifetimes = this.#sessions.lifetimes()
    const isImpaired = prober.seemsImpaired || undefined
    this.#write(
      toJsonLine({ server: serverId, region, now: now(), maxBytes, hasLists: true, version, isImpaired, ...lifetimes }),
    )
    if (this.#inFlight === 0) this.#response.end()
    if (probe) void prober.answer(probe).then((result) => this.#answer(toJsonLine({ call: calls.length, result })))
    for (const [callIndex, call] of calls.entries()) void this.#runCall(call, callIndex, batch)
  }

  /**
   * Makes one call, and answers with its result or error. A list is streamed as one JSON array.
   * @param path the part of the URL after `/calls/`
   * @param key the header `Idempotency-Key`
   */
  async serveSingle(path: string, body: Buffer, key: string | undefined): Promise<void> {
    this.#isSingle = true
    this.#inFlight = 1
    this.#host.totals.requests++
    this.#response.setHeader('content-type', 'application/json').setHeader('cache-control', 'no-store')
    let itemCount = 0
    const encodeItem = (item: object) => Buffer.from((itemCount++ === 0 ? '[' : ',\n') + JSON.stringify(item))
    let begunIn: NamedRequest | undefined
    try {
      const declaration = declarationAt(path)
      checkScope(this.#principal, declaration)
      const json = parseSingleCall(declaration, decodeBody(body))
      if (key !== undefined && keepsAnswerForKey(json)) this.#arrive(nameForKey(key, [json]), repeatedPartOf(json))
      if (this.#isRepeat) return this.#answerRepeat(declaration, 0)
      begunIn = this.#named
      begunIn?.replies.beginWrite(0, begunIn)
      const result = await this.#perform(callFromJson(json), body.length, begunIn, encodeItem)
      const listEnd = itemCount === 0 ? '[]' : ']'
      const text = declaration.returns === 'list' ? listEnd : JSON.stringify(singleResultToJson(declaration, result))
      this.#finish(begunIn, 0, toSingleAnswer(200, text))
    } catch (cause) {
      this.#host.reportIfBug(cause)
      // The status has been sent with the first item, and a partial list must not look complete.
      if (itemCount > 0) return this.destroy()
      const error = toClientError(cause)
      const status = httpStatusOf(error.code)
      this.#finish(begunIn, 0, toSingleAnswer(status, JSON.stringify(singleErrorToJson(error))))
      // Clients repeat a call after this status in the hope that the cause has passed.
      if (status === SERVICE_UNAVAILABLE && !error.mayHaveApplied) begunIn?.forget()
    }
  }

  /** Registers a batch that has writes, and a name or key. @throws REQUEST_DIFFERS */
  #arriveIfNamed({ calls, name, key }: ParsedBatch): void {
    if (name === undefined && key === undefined) return
    const isKept = (json: unknown) => (name === undefined ? keepsAnswerForKey(json) : keepsAnswer(declarationIn(json)))
    const indexes = [...calls.keys()].filter((index) => isKept(calls[index]))
    const writes = indexes.map((index) => calls[index])
    if (!writes.some((json) => allows(this.#principal.scope, declarationIn(json)!.scope))) return
    this.#writeIndexes = indexes
    this.#arrive(name ?? nameForKey(key!, writes), writes.map(repeatedPartOf))
  }

  /** Registers the request under its name. @throws REQUEST_DIFFERS */
  #arrive(name: string, content: unknown): void {
    const identity = { name, token: this.#principal.name, content }
    const { request, isRepeat } = NamedRequest.arrive(this.#host, identity, this.#arrival)
    this.#named = request
    this.#isRepeat = isRepeat
    // The connection may have ended together with the body.
    if (this.#isEnded) request.leave(this.#host, this.#arrival)
  }

  /** Sends the answer that a write got in an earlier request, now or when it is ready. @throws CONNECTION_LOST */
  #answerRepeat(call: CallDeclaration, writeNumber: number): void {
    if (!this.#named!.answerRepeat(writeNumber, this.#arrival))
      throw connectionLostError(call, 'and the server no longer has its answer')
    this.#host.totals.answeredFromMemory++
  }

  /** Sends the answer of a call. @param begunIn the named request in which the call is registered, if any */
  #finish(begunIn: NamedRequest | undefined, writeNumber: number, answer: Buffer): void {
    if (begunIn) begunIn.replies.finishWrite(writeNumber, this.#arrival, answer)
    else this.#answer(answer)
  }

  /** Returns false if this server or another one may have received the request before. A retry has an `ageMs`. */
  #isFirstDelivery({ server, ageMs }: ParsedBatch): boolean {
    const { clock, limits, requestReplies } = this.#host
    if (ageMs === undefined) return true
    return server !== undefined && !requestReplies.mayHaveForgotten(clock.monotonic() - ageMs - limits.maxSilenceMs)
  }

  /** Runs one call of a batch, and sends its answer. */
  async #runCall(json: unknown, callIndex: number, batch: ParsedBatch): Promise<void> {
    const declaration = declarationIn(json)
    const writeNumber = this.#writeIndexes.indexOf(callIndex)
    let begunIn: NamedRequest | undefined
    let answer: Omit<JsonAnswer, 'call'>
    let mayHaveRunElsewhere = false
    this.#host.totals.requests++
    try {
      if (writeNumber >= 0) {
        if (this.#isRepeat) return this.#answerRepeat(declaration!, writeNumber)
        begunIn = this.#named
        begunIn?.replies.beginWrite(writeNumber, begunIn)
      }
      mayHaveRunElsewhere = declaration?.changes === true && !this.#isFirstDelivery(batch)
      if (declaration) checkScope(this.#principal, declaration)
      const fault = batch.faultOf(callIndex)
      if (fault) throw fault
      const call = callFromJson(json)
      // The session itself shows whether a login or rotation with a next id was applied.
      if (mayHaveRunElsewhere && call.declaration.repeat === 'same server' && call.context.nextId === undefined)
        throw connectionLostError(call.declaration, 'and another server may have received it')
      const encodeItem = (item: object) => toJsonLine({ call: callIndex, item })
      const result = await this.#perform(call, batch.bytes / batch.calls.length, begunIn, encodeItem)
      answer = { result: resultToJson(call.declaration, result) }
    } catch (error) {
      this.#host.reportIfBug(error)
      const clientError = toClientError(error)
      answer = { error: errorToJson(mayHaveRunElsewhere ? asUncertain(clientError) : clientError) }
    }
    this.#finish(begunIn, writeNumber, toJsonLine({ call: begunIn ? writeNumber : callIndex, ...answer }))
  }

  /**
   * Admits a call, and runs it on the session API.
   * @param bytes the call's share of the body, for memory accounting
   * @param begunIn if set, the call keeps waiting for other regions after this connection has ended, for a repeat
   * @throws SCOPE_REFUSED, OVERLOADED, and the errors of the session API
   */
  async #perform(call: Call, bytes: number, begunIn: NamedRequest | undefined, encode: EncodeItem): Promise<unknown> {
    const { declaration, options = {} } = call
    const reservation = this.#quota.admit(this.#principal, declaration, options, bytes)
    try {
      const sender = this.#order.senderOf(call, this.#isFromClient)
      const ownCall = call.withContext({ caller: begunIn?.replies ?? this, sender })
      const isList = declaration.returns === 'list'
      const result =
        this.#isFromClient || isList ? ownCall.on(this.#sessions) : callWithIdCheck(ownCall, this.#sessions)
      if (!isList) return await result
      await this.#streamList(result as AsyncIterable<object>, encode)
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

  #answer(encoded: Uint8Array): void {
    if (this.#isSingle) this.#response.statusCode = Number(String.fromCharCode(...encoded.subarray(0, STATUS_DIGITS)))
    this.#write(this.#isSingle ? encoded.subarray(STATUS_DIGITS) : encoded)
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
    this.#named?.leave(this.#host, this.#arrival)
    this.#host.abandon(this)
    this.#host.connections.remove(this)
  }
}

const connectionLostError = ({ name }: CallDeclaration, reason: string): SojournError =>
  new SojournError('CONNECTION_LOST', `${name}: the connection ended before the answer came, ${reason}`, {
    mayHaveApplied: true,
  })
