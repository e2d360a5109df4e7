/** Sends the calls of a client over `fetch`, those of one turn in one request, and keeps no connection. */

import { SojournError } from '@sojourn/core'
import { CALLS, optionalDuration, utf8Length } from '@sojourn/core/edge'
import type { CallDeclaration, Lifetimes, Session } from '@sojourn/core/internal'
import { callToJson, type JsonServer } from '@sojourn/wire/edge'
import type { CallTransport, ReadSession, Timed } from '../transport.js'
import type { ClientStatus } from '../uplink.js'
import { BatchSender, type BatchSenderOptions, type OpenCall } from './delivery.js'
import { listFrom } from './list.js'
import type { FetchSettings } from './options.js'
import { resultOf } from './results.js'
import { ServerAddress } from './server-address.js'

const LOCAL = { read: 'local' } as const
/** The size of a request beside its calls, with a comma for each. */
const HEAD_BYTES = 8 * 1_024
/** Until a server has said how much it takes. */
const ASSUMED_MAX_BYTES = 1_024 * 1_024
/** A handle that no session has. */
const NOBODY = '0'.repeat(32)

export class FetchTransport implements CallTransport {
  /** Updates by a function are no transactions. */
  readonly isGranted = false
  readonly #settings: FetchSettings
  readonly #options: BatchSenderOptions
  /** The calls of this turn. */
  #turn: OpenCall[] = []
  readonly #deliveries = new Set<BatchSender>()
  /** As the latest server said of itself. */
  #server: JsonServer | undefined
  /** The server's clock minus this one (monotonic). */
  #ahead = 0
  #repeated = 0
  #isClosed = false

  constructor(settings: FetchSettings) {
    this.#settings = settings
    const heard = (server: JsonServer, sentAt: number) => {
      this.#server = server
      this.#ahead = server.now - sentAt
    }
    const repeated = (calls: number) => {
      this.#repeated += calls
    }
    const addresses = settings.urls.map((url) => new ServerAddress(url, settings))
    this.#options = { settings, addresses, heard, repeated }
  }

  get lifetimes(): Lifetimes {
    const { idleTimeoutMs = 0, maxLifetimeMs = 0, atomic } = this.#server ?? {}
    return { idleTimeoutMs, maxLifetimeMs, ...(atomic && { atomic }) }
  }

  get hasLists(): boolean {
    return this.#server?.hasLists === true
  }

  readonly now = (): number | undefined => this.#server && Math.round(this.#settings.clock.monotonic() + this.#ahead)

  get status(): ClientStatus {
    return {
      url: undefined,
      region: this.#server?.region,
      version: undefined,
      capabilities: [],
      inFlight: this.#inFlight,
      bufferedBytes: 0,
      nearCache: undefined,
      direct: [],
      totals: { connections: 0, repeated: this.#repeated },
    }
  }

  get #inFlight(): number {
    let count = this.#turn.length
    for (const { size } of this.#deliveries) count += size
    return count
  }

  /** Asks a server for its lifetimes and its clock. */
  async ready(): Promise<void> {
    await this.ask(CALLS.isLive, [NOBODY], undefined)
  }

  deadline(timeoutMs = 0): number {
    return this.#settings.clock.monotonic() + this.#settings.timeoutMs + timeoutMs
  }

  ask(
    call: CallDeclaration,
    args: readonly unknown[],
    options: object | undefined,
    timed: Timed = {},
  ): Promise<unknown> {
    return new Promise((answered, failed) => {
      this.#admit()
      const json = JSON.stringify(callToJson(call, args, options))
      const bytes = utf8Length(json)
      if (bytes > this.#maxBytes) throw tooLarge(call, bytes, this.#maxBytes)
      const { timeout } = (options ?? {}) as { readonly timeout?: unknown }
      const { deadline = this.deadline(optionalDuration(timeout, 'timeout')) } = timed
      if (this.#turn.length === 0) this.#settings.clock.endOfTurn(() => void this.#send())
      const gave = (result: unknown) => answered(resultOf(call, result, args[0], this.now))
      this.#turn.push({ call, json, bytes, deadline, answered: gave, failed })
    })
  }

  /** The longest body of a request, without its head. */
  get #maxBytes(): number {
    return (this.#server?.maxBytes ?? ASSUMED_MAX_BYTES) - HEAD_BYTES
  }

  /** @throws CLIENT_CLOSED, OVERLOADED */
  #admit(): void {
    if (this.#isClosed) throw new SojournError('CLIENT_CLOSED', 'the client was closed')
    const { limits, clock } = this.#settings
    const limit = limits.maxInFlight
    if (this.#inFlight < limit) return
    // Some runtimes end an app's request without a word, and with it the timers and answers that it waited for.
    for (const delivery of this.#deliveries) if (delivery.isLate(clock.monotonic())) this.#deliveries.delete(delivery)
    if (this.#inFlight >= limit)
      throw new SojournError('OVERLOADED', `${limit} calls wait for an answer (limits.maxInFlight)`, { limit })
  }

  /** Sends the calls of this turn in order: in one request, if it takes them all. */
  async #send(): Promise<void> {
    const calls = this.#turn
    this.#turn = []
    for (let from = 0, to = 0; from < calls.length; from = to) {
      let bytes = 0
      do bytes += calls[to++]!.bytes
      while (to < calls.length && bytes + calls[to]!.bytes <= this.#maxBytes)
      const delivery = new BatchSender(this.#options, calls.slice(from, to))
      this.#deliveries.add(delivery)
      await delivery.run()
      this.#deliveries.delete(delivery)
    }
  }

  read<R>(id: string, timed: Timed, finish: (read: ReadSession | undefined) => R): Promise<R> {
    return this.ask(CALLS.get, [id], LOCAL, timed).then((read) => finish(read as ReadSession | undefined))
  }

  /** Nothing is kept between requests. */
  kept(): Session<object> | undefined {
    return undefined
  }

  async *list(call: CallDeclaration, args: readonly unknown[]): AsyncIterable<unknown> {
    this.#admit()
    yield* listFrom(this.#options, call, JSON.stringify(callToJson(call, args)))
  }

  close(): void {
    this.#isClosed = true
    const closed = new SojournError('CLIENT_CLOSED', 'the client was closed')
    for (const { failed } of this.#turn.splice(0)) failed(closed)
    for (const delivery of this.#deliveries) delivery.close(closed)
  }
}

const tooLarge = ({ name }: CallDeclaration, bytes: number, limit: number): SojournError =>
  new SojournError('SESSION_TOO_LARGE', `${name}: the call has ${bytes} bytes, and the server takes at most ${limit}`, {
    limit,
  })
