/**
 * A connection to one Ignite node. It speaks version 1.5 of the thin client protocol, the first with transactions, and
 * matches responses to concurrent requests by their ids.
 */
import type { Socket } from 'node:net'
import {
  blameClockOf,
  type Clock,
  type Deferred,
  deferred,
  isSojournError,
  rejection,
  type SojournError,
} from '@sojourn/core/internal'
import { dialStream } from '@sojourn/net'
import { type DatabaseHost, formatHosts } from '../shared/address.js'
import { codeOf, NETWORK_ERROR, storeError } from '../shared/failure.js'
import type { DatabaseSession } from '../shared/reconnecting-connection.js'
import { byte, long, type MessageParts, ResponseReader, short, string, withLength } from './binary.js'
import type { IgniteLocation } from './location.js'

/** The start of the handshake: its opcode, the protocol version 1.5.0, and the code for a thin client. */
const HANDSHAKE = [byte(1), short(1), short(5), short(0), byte(2)]
/** The handshake response carries no request id, so it is filed under 0. Real ids start at 1. */
const HANDSHAKE_ID = 0
const MAX_ID = 2 ** 31 - 1
const FLAGS = { error: 1, topologyChanged: 2 }
const MAX_HANDSHAKE_BYTES = 2 ** 16
const MAX_RESPONSE_BYTES = 2 ** 30

/** Ignite uses one status code for nearly all errors, so they are classified by their message. */
const CONFLICT = /conflict/i
const TRANSIENT =
  /topology|node (has )?left|stopp|timed? ?out|rolled back|inactive|not active|recovery|node is not ready|failed to (commit|prepare|send)/i

/** Returns true if a transaction was rolled back because it conflicted with another one. */
export const isConflict = (error: unknown): boolean => isSojournError(error) && CONFLICT.test(error.message)

export class IgniteConnection implements DatabaseSession {
  readonly name: string
  readonly #socket: Socket
  readonly #pending = new Map<number, Deferred<ResponseReader>>()
  #lastId = HANDSHAKE_ID
  /** The size of the response being received. Undefined until its length prefix has arrived. */
  #expectedBytes: number | undefined
  #closeReason: SojournError | undefined
  #nodeId = ''

  private constructor(host: DatabaseHost, { tls }: IgniteLocation) {
    this.name = `Ignite at ${formatHosts([host])}`
    this.#socket = dialStream(host, tls(host.host))
      .on('readable', () => this.#receive())
      .on('error', (error) =>
        this.#close(storeError(this.name, error.message || codeOf(error), NETWORK_ERROR.test(codeOf(error)))),
      )
      .on('close', () => this.abort())
  }

  /** @throws STORE_FAILED */
  static async open(
    host: DatabaseHost,
    location: IgniteLocation,
    clock: Clock,
    timeoutMs: number,
  ): Promise<IgniteConnection> {
    const connection = new IgniteConnection(host, location)
    const timer = blameClockOf(clock).after(timeoutMs, () => connection.abort())
    try {
      await connection.#handshake(location)
      return connection
    } catch (error) {
      connection.abort()
      throw error
    } finally {
      timer.cancel()
    }
  }

  async #handshake({ user, password = '' }: IgniteLocation): Promise<void> {
    const response = await this.#send(HANDSHAKE_ID, [
      ...HANDSHAKE,
      ...(user === undefined ? [] : [user, password].flatMap(string)),
    ])
    if (response.integer(1) !== 1) {
      // Skip the server's protocol version.
      response.raw(6)
      throw this.#readError(response)
    }
    // The node's UUID, after one byte for its type.
    this.#nodeId = response.raw(17).toString('hex', 1)
  }

  /** The node's id, which changes with each restart. */
  get nodeId(): string {
    return this.#nodeId
  }

  /** @throws STORE_FAILED */
  async request(operation: number, parts: MessageParts): Promise<ResponseReader> {
    this.#lastId = (this.#lastId % MAX_ID) + 1
    const response = await this.#send(this.#lastId, [short(operation), long(this.#lastId), ...parts])
    const flags = response.integer(2)
    // Skip the new topology version.
    if (flags & FLAGS.topologyChanged) response.raw(12)
    if (!(flags & FLAGS.error)) return response
    // Skip the status code.
    response.raw(4)
    throw this.#readError(response)
  }

  #readError(response: ResponseReader): SojournError {
    // Strip the details in brackets, because they contain keys and values.
    const message = `${response.object()}`.replace(/\s*\[.*/s, '')
    const error = storeError(this.name, message, CONFLICT.test(message) || TRANSIENT.test(message))
    // Closing the connection ends the open transaction, and makes the retry back off and choose a node again.
    if (!CONFLICT.test(message)) this.abort()
    return error
  }

  #send(id: number, parts: MessageParts): Promise<ResponseReader> {
    if (this.#closeReason) return rejection(this.#closeReason)
    this.#socket.write(Buffer.concat(withLength(parts)))
    const response = deferred<ResponseReader>()
    this.#pending.set(id, response)
    return response.promise
  }

  /** Reads all complete responses. It alternates between a 4-byte length and a body of that length. */
  #receive(): void {
    for (;;) {
      const size = this.#expectedBytes ?? 4
      const bytes: Buffer | null = this.#socket.read(size)
      if (bytes?.length !== size) return
      const isHandshake = this.#nodeId === ''
      if (this.#expectedBytes === undefined) {
        this.#expectedBytes = bytes.readInt32LE()
        if (this.#expectedBytes >= 8 && this.#expectedBytes <= (isHandshake ? MAX_HANDSHAKE_BYTES : MAX_RESPONSE_BYTES))
          continue
        this.#close(
          storeError(this.name, 'the answer is not in the protocol of thin clients. Check the port (10800), and TLS'),
        )
        return
      }
      this.#expectedBytes = undefined
      const response = new ResponseReader(bytes)
      const id = isHandshake ? HANDSHAKE_ID : response.integer(8)
      this.#pending.get(id)?.resolve(response)
      this.#pending.delete(id)
    }
  }

  #close(reason: SojournError): void {
    this.#closeReason ??= reason
    this.#socket.destroy()
    for (const { reject } of this.#pending.values()) reject(this.#closeReason)
    this.#pending.clear()
  }

  get isOpen(): boolean {
    return this.#closeReason === undefined
  }

  async end(): Promise<void> {
    this.abort()
  }

  abort(): void {
    this.#close(storeError(this.name, 'the connection is closed', true))
  }
}
