/** A connection to a node of Ignite, in version 1.5 of the binary client protocol: the first with transactions. */
import type { Socket } from 'node:net'
import { type Clock, isSojournError, type SojournError } from '@sojourn/core/internal'
import { dialStream } from '@sojourn/net'
import { hostsText, type ServerAddress } from '../shared/address.js'
import { codeOf, failure, LOST_CONNECTION } from '../shared/failure.js'
import type { DatabaseSession } from '../shared/reconnecting-connection.js'
import { AnswerReader, byte, long, type MessageParts, short, sized, string } from './binary.js'
import type { IgniteLocation } from './location.js'

/** A handshake, for version 1.5.0, of a thin client. */
const HANDSHAKE = [byte(1), short(1), short(5), short(0), byte(2)]
/** Its answer has no id. Requests begin with 1. */
const HANDSHAKE_ID = 0
const MAX_ID = 2 ** 31 - 1
const FLAGS = { error: 1, topologyChanged: 2 }
const MAX_HANDSHAKE_BYTES = 2 ** 16
const MAX_ANSWER_BYTES = 2 ** 30

/** Ignite has one status for nearly all errors, so only the text tells them apart. */
const CONFLICT = /conflict/i
const PASSING =
  /topology|node (has )?left|stopp|timed? ?out|rolled back|inactive|not active|recovery|node is not ready|failed to (commit|prepare|send)/i

/** True if a transaction was rolled back in favour of another one. */
export const isConflict = (error: unknown): boolean => isSojournError(error) && CONFLICT.test(error.message)

interface Waiting {
  readonly resolve: (answer: AnswerReader) => void
  readonly reject: (error: SojournError) => void
}

export class IgniteConnection implements DatabaseSession {
  readonly name: string
  readonly #socket: Socket
  readonly #waiting = new Map<number, Waiting>()
  #lastId = HANDSHAKE_ID
  /** The size of the answer that is arriving. */
  #expected: number | undefined
  #closed: SojournError | undefined
  #node = ''

  private constructor(host: ServerAddress, { tls }: IgniteLocation) {
    this.name = `Ignite at ${hostsText([host])}`
    this.#socket = dialStream(host, tls(host.host))
      .on('readable', () => this.#receive())
      .on('error', (error) =>
        this.#close(failure(this.name, error.message || codeOf(error), LOST_CONNECTION.test(codeOf(error)))),
      )
      .on('close', () => this.abort())
  }

  /** @throws STORE_FAILED */
  static async open(
    host: ServerAddress,
    location: IgniteLocation,
    clock: Clock,
    timeoutMs: number,
  ): Promise<IgniteConnection> {
    const connection = new IgniteConnection(host, location)
    const timer = clock.after(timeoutMs, () => connection.abort())
    try {
      await connection.#greet(location)
      return connection
    } catch (error) {
      connection.abort()
      throw error
    } finally {
      timer.cancel()
    }
  }

  async #greet({ user, password = '' }: IgniteLocation): Promise<void> {
    const answer = await this.#send(HANDSHAKE_ID, [
      ...HANDSHAKE,
      ...(user === undefined ? [] : [user, password].flatMap(string)),
    ])
    if (answer.integer(1) !== 1) {
      // The version of the server.
      answer.raw(6)
      throw this.#refusal(answer)
    }
    this.#node = answer.raw(17).toString('hex', 1)
  }

  /** The id of the node, which is new after each restart. */
  get node(): string {
    return this.#node
  }

  /** @throws STORE_FAILED */
  async request(operation: number, parts: MessageParts): Promise<AnswerReader> {
    this.#lastId = (this.#lastId % MAX_ID) + 1
    const answer = await this.#send(this.#lastId, [short(operation), long(this.#lastId), ...parts])
    const flags = answer.integer(2)
    if (flags & FLAGS.topologyChanged) answer.raw(12)
    if (!(flags & FLAGS.error)) return answer
    // The status.
    answer.raw(4)
    throw this.#refusal(answer)
  }

  #refusal(answer: AnswerReader): SojournError {
    // The details in brackets contain keys and values.
    const message = `${answer.object()}`.replace(/\s*\[.*/s, '')
    const error = failure(this.name, message, CONFLICT.test(message) || PASSING.test(message))
    // Ends the open transaction, and lets the next attempt wait, and choose a node again.
    if (!CONFLICT.test(message)) this.abort()
    return error
  }

  #send(id: number, parts: MessageParts): Promise<AnswerReader> {
    return new Promise((resolve, reject) => {
      if (this.#closed) return reject(this.#closed)
      this.#waiting.set(id, { resolve, reject })
      this.#socket.write(Buffer.concat(sized(parts)))
    })
  }

  #receive(): void {
    for (;;) {
      const size = this.#expected ?? 4
      const bytes: Buffer | null = this.#socket.read(size)
      if (bytes?.length !== size) return
      const isHandshake = this.#node === ''
      if (this.#expected === undefined) {
        this.#expected = bytes.readInt32LE()
        if (this.#expected >= 8 && this.#expected <= (isHandshake ? MAX_HANDSHAKE_BYTES : MAX_ANSWER_BYTES)) continue
        this.#close(
          failure(this.name, 'the answer is not in the protocol of thin clients. Check the port (10800), and TLS'),
        )
        return
      }
      this.#expected = undefined
      const answer = new AnswerReader(bytes)
      const id = isHandshake ? HANDSHAKE_ID : answer.integer(8)
      this.#waiting.get(id)?.resolve(answer)
      this.#waiting.delete(id)
    }
  }

  #close(reason: SojournError): void {
    this.#closed ??= reason
    this.#socket.destroy()
    for (const { reject } of this.#waiting.values()) reject(this.#closed)
    this.#waiting.clear()
  }

  get isOpen(): boolean {
    return this.#closed === undefined
  }

  async end(): Promise<void> {
    this.abort()
  }

  abort(): void {
    this.#close(failure(this.name, 'the connection is closed', true))
  }
}
