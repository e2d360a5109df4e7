/**
 * One authenticated HTTP request with calls, and its response (an "exchange"). The listener counts and limits it like a
 * connection. It runs the calls, and sends the output no faster than the client reads it. The two routes, `batch.ts` and
 * `single-call.ts`, parse the request and format the answers.
 */
import type { ServerResponse } from 'node:http'
import type { Call, SessionApi } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { itemToJson } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'
import { ConnectionQuota } from './connection-quota.js'
import type { TrackedConnection } from './connections.js'
import { ExchangeOrder } from './exchange-order.js'
import { callWithIdCheck } from './mistaken-id.js'
import { NamedRequest } from './named-request.js'
import type { ReplyTarget } from './reply-cache.js'
import type { Bearer } from './tokens.js'

interface PerformOptions {
  /** The call's share of the body, for memory accounting. */
  readonly bytes: number
  /** If set, the call keeps waiting for other regions after this connection has ended, for a repeat. */
  readonly begunIn: NamedRequest | undefined
  /** True if our `fetch` client has sent the call, which must get the same results as a client with a socket. */
  readonly isFromClient: boolean
  readonly patienceMs?: number | undefined
  /** Returns the bytes that carry one entry of a list. */
  readonly encodeItem: (item: object) => Buffer
}

export class CallExchange implements TrackedConnection {
  readonly host: ConnectionHost
  readonly response: ServerResponse
  readonly sessions: SessionApi
  principal: Bearer
  /** The number of answers that are still due. The route sets it, and the last answer ends the response. */
  inFlight = 0
  readonly #token: string
  readonly #quota: ConnectionQuota
  readonly #order: ExchangeOrder
  /** Set if the request has writes and a name, which the client sends again with each retry. */
  #leaveNamedRequest: (() => void) | undefined
  /** The monotonic time at which the client last read output, or at which unread output began to wait. */
  #lastReadAt = 0
  /** The callbacks that resume listings once the client has read more. */
  #pausedLists: (() => void)[] = []
  #isCorked = false
  #isEnded = false

  constructor(host: ConnectionHost, response: ServerResponse, principal: Bearer, token: string) {
    this.host = host
    this.response = response
    this.principal = principal
    this.#token = token
    this.sessions = host.sessionsFor(principal)
    this.#quota = new ConnectionQuota(host, (error) => this.refuse(error))
    this.#quota.assignToToken(principal.name)
    this.#order = new ExchangeOrder(host)
    response.on('drain', () => this.#resumeLists())
    response.once('close', () => this.#end())
  }

  /** The listener's idle timeout uses this. Infinity if no output is unread, so a waiting client never times out. */
  get lastActiveAt(): number {
    return this.response.writableLength === 0 ? Number.POSITIVE_INFINITY : this.#lastReadAt
  }

  /** Counts the part of the request body that has arrived so far against the server's memory limits. */
  setReceivedBytes(bytes: number): void {
    this.#quota.setFrameBytes(bytes)
  }

  /**
   * Registers the request under its name.
   * @param arrival receives the answers that pass through the reply cache
   * @throws REQUEST_DIFFERS
   */
  arrive(name: string, content: unknown, arrival: ReplyTarget): ReturnType<typeof NamedRequest.arrive> {
    const { request, isRepeat } = NamedRequest.arrive(this.host, { name, token: this.principal.name, content }, arrival)
    this.#leaveNamedRequest = () => request.leave(arrival)
    // The connection may have ended together with the body.
    if (this.#isEnded) request.leave(arrival)
    return { request, isRepeat }
  }

  /** Admits a call, and runs it on the session API. @throws SCOPE_REFUSED, OVERLOADED, and the errors of that API */
  async perform(
    call: Call,
    { bytes, begunIn, isFromClient, patienceMs, encodeItem }: PerformOptions,
  ): Promise<unknown> {
    const { declaration, options = {} } = call
    const reservation = this.#quota.admit(this.principal, declaration, options, bytes)
    try {
      const sender = this.#order.senderOf(call, isFromClient)
      const ownCall = call.withContext({ caller: begunIn?.replies ?? this, sender, patienceMs })
      const isList = declaration.returns === 'list'
      const result = isFromClient || isList ? ownCall.on(this.sessions) : callWithIdCheck(ownCall, this.sessions)
      if (!isList) return await result
      await this.#streamList(result as AsyncIterable<object>, encodeItem)
      return null
    } finally {
      this.#quota.releaseRequest(reservation)
    }
  }

  /** Streams a list no faster than the client reads it. */
  async #streamList(items: AsyncIterable<object>, encodeItem: PerformOptions['encodeItem']): Promise<void> {
    this.#quota.reserveScan()
    try {
      for await (const item of items) {
        this.write(encodeItem(itemToJson(item)))
        if (this.response.writableNeedDrain) await new Promise<void>((resolve) => this.#pausedLists.push(resolve))
        if (this.#isEnded) return
      }
    } finally {
      this.#quota.releaseScan()
    }
  }

  answer(body: Uint8Array): void {
    this.write(body)
    if (--this.inFlight === 0) this.response.end()
  }

  write(line: Uint8Array): void {
    if (this.#isEnded) return
    const { clock, totals } = this.host
    if (this.response.writableLength === 0) this.#lastReadAt = clock.monotonic()
    if (!this.#isCorked) this.#cork()
    totals.bytesOut += line.length
    this.response.write(line, () => this.#onFlushed())
    this.#quota.setUnreadBytes(this.response.writableLength)
  }

  /** Corks the socket, so that the answers of this tick and its microtasks are sent together. */
  #cork(): void {
    this.#isCorked = true
    const { socket } = this.response
    socket?.cork()
    this.host.clock.soon(() => {
      this.#isCorked = false
      if (!this.response.writableEnded) socket?.uncork()
    })
  }

  #onFlushed(): void {
    this.#lastReadAt = this.host.clock.monotonic()
    this.#quota.setUnreadBytes(this.response.writableLength)
  }

  #resumeLists(): void {
    for (const resume of this.#pausedLists.splice(0)) resume()
  }

  /** Does nothing at shutdown, because an HTTP request finishes by itself. */
  drain(): void {}

  recheckToken(): void {
    const principal = this.host.tokens.check(this.#token)
    if (principal?.name === this.principal.name) this.principal = principal
    else this.refuse(new SojournError('TOKEN_REFUSED', 'the server no longer knows the token'))
  }

  refuse({ code }: SojournError): void {
    if (this.#isEnded) return
    this.host.countRefusal(code)
    this.destroy()
  }

  destroy(): void {
    this.response.destroy()
  }

  #end(): void {
    this.#isEnded = true
    this.#resumeLists()
    this.#quota.close()
    this.#leaveNamedRequest?.()
    this.host.abandon(this)
    this.host.connections.remove(this)
  }
}
