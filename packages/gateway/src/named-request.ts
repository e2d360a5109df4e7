/**
 * An HTTP request with writes that may arrive more than once. Its client names it, by the field `name` of a batch or
 * the header `Idempotency-Key`. The first arrival makes the writes, and each repeat gets their answers from the reply
 * cache. A repeat may come while the writes still run, so an answer goes to all arrivals that are waiting for it.
 *
 * A name is made for Sojourn, but a key may not be: proxies and tracing libraries forward the key of an incoming
 * request to every call that it causes. So a key names a request only together with its calls and their sessions.
 */
import { hash } from 'node:crypto'
import { type CallDeclaration, isPlainObject, SojournError } from '@sojourn/core/internal'
import { declarationIn, type JsonCall } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'
import type { ClientReplies, Reply, ReplyTarget } from './reply-cache.js'

/** True for the calls whose answers go into the reply cache: the writes, except for `touch`. */
export const keepsAnswer = (call: CallDeclaration | undefined): call is CallDeclaration =>
  call?.repeat === 'same server' || call?.repeat === 'anywhere'

/**
 * Like `keepsAnswer`, for a call under an `Idempotency-Key`. A `create` without an id is made each time. Its repeat
 * looks like another visitor's call with a reused key, and a spare session does less harm than a shared one.
 */
export const keepsAnswerForKey = (json: unknown): boolean => {
  const call = declarationIn(json)
  return keepsAnswer(call) && (call.name !== 'create' || optionsIn(json).id != null)
}

const optionsIn = (json: unknown): { readonly [name: string]: unknown } => (json as JsonCall).options ?? {}

/** Returns the name of a request that has an `Idempotency-Key` and these writes. */
export const nameForKey = (key: string, writes: readonly unknown[]): string => {
  const targets = writes.map((json) => {
    const { call, id, handle, subject } = json as JsonCall
    const options = optionsIn(json)
    return [call, id ?? handle ?? subject ?? options.id ?? null, options.sid ?? null]
  })
  return sortedJson([key, targets], 0)
}

/** Deeper than any data that a session can hold. It protects the stack. */
const MAX_COMPARED_DEPTH = 512

/** Writes JSON with sorted keys, because a client that encodes a request again may order them differently. */
const sortedJson = (value: unknown, depth: number): string => {
  if (depth > MAX_COMPARED_DEPTH) return ''
  if (Array.isArray(value)) return `[${value.map((item) => sortedJson(item, depth + 1))}]`
  if (!isPlainObject(value)) return JSON.stringify(value)
  const keys = Object.keys(value).sort()
  return `{${keys.map((key) => `${JSON.stringify(key)}:${sortedJson(value[key], depth + 1)}`)}}`
}

export interface RequestIdentity {
  /** The name that the client has given, or the result of `nameForKey`. */
  readonly name: string
  /** The name of the token. Each token has its own request names. */
  readonly token: string
  /** The JSON that a repeat must have, too. */
  readonly content: unknown
}

export class NamedRequest implements ReplyTarget {
  /** A request lives as long as the reply cache keeps its entry. */
  static readonly #byReplies = new WeakMap<ClientReplies, NamedRequest>()
  readonly replies: ClientReplies
  readonly #host: ConnectionHost
  readonly #fingerprint: string
  readonly #waiting = new Set<ReplyTarget>()

  private constructor(host: ConnectionHost, replies: ClientReplies, fingerprint: string) {
    this.#host = host
    this.replies = replies
    this.#fingerprint = fingerprint
  }

  /**
   * Registers an arrival, which must call `leave` when it ends.
   * @returns the request, and whether an earlier arrival has made its writes
   * @throws REQUEST_DIFFERS if the name belongs to a request with other content
   */
  static arrive(host: ConnectionHost, { name, token, content }: RequestIdentity, arrival: ReplyTarget) {
    const fingerprint = hash('sha256', sortedJson(content, 0), 'base64')
    // The hash bounds the memory for a long key.
    const { replies } = host.requestReplies.connect(hash('sha256', name, 'base64'), token)
    const earlier = NamedRequest.#byReplies.get(replies)
    const request = earlier ?? new NamedRequest(host, replies, fingerprint)
    if (request.#fingerprint !== fingerprint) {
      request.leave(arrival)
      throw new SojournError(
        'REQUEST_DIFFERS',
        'an earlier request had this name or Idempotency-Key, and other writes, which it may have made. This request was refused as a whole. Give each request a new random name or key',
      )
    }
    NamedRequest.#byReplies.set(replies, request)
    request.#waiting.add(arrival)
    return { request, isRepeat: earlier !== undefined }
  }

  /** Sends the answer that a write got in an earlier arrival, now or when it is ready. @throws CONNECTION_LOST */
  answerRepeat(call: CallDeclaration, writeNumber: number, arrival: ReplyTarget): void {
    if (!this.replies.isRunning(writeNumber) && !this.replies.answerRetry(writeNumber, arrival))
      throw connectionLostError(call, 'and the server no longer has its answer')
    this.#host.totals.answeredFromMemory++
  }

  /** Sends the answer of a write that has just finished to all arrivals. */
  answer(reply: Reply): void {
    for (const arrival of this.#waiting) arrival.answer(reply)
  }

  /** Frees the name of a single call that has written nothing, so that a repeat makes the call again. */
  forget(): void {
    this.replies.drop(0)
    NamedRequest.#byReplies.delete(this.replies)
  }

  leave(arrival: ReplyTarget): void {
    this.#waiting.delete(arrival)
    this.#host.requestReplies.disconnect(this.replies, this.#host.clock.monotonic(), false)
  }
}

export const connectionLostError = ({ name }: CallDeclaration, reason: string): SojournError =>
  new SojournError('CONNECTION_LOST', `${name}: the connection ended before the answer came, ${reason}`, {
    mayHaveApplied: true,
  })
