/** Delivers the calls of one turn in one request, and repeats it until each call has its answer or its time is over. */

import { isSojournError, SojournError } from '@sojourn/core'
import { messageOf } from '@sojourn/core/edge'
import type { CallDeclaration, Timer } from '@sojourn/core/internal'
import { Backoff } from '@sojourn/net/edge'
import type { JsonAnswer, JsonServer } from '@sojourn/wire/edge'
import type { FetchSettings } from './options.js'
import { errorOf } from './results.js'
import type { ServerAddress } from './server-address.js'

/** A call that waits for its answer. */
export interface OpenCall {
  readonly call: CallDeclaration
  readonly json: string
  /** The size of its JSON. */
  readonly bytes: number
  /** Monotonic. */
  readonly deadline: number
  readonly answered: (result: unknown) => void
  readonly failed: (error: SojournError) => void
}

const NAME_BYTES = 16
/** At one address, before the next one is asked. */
const MAX_ATTEMPTS = 3
const BACKOFF = { minMs: 50, maxMs: 1_000, leastShare: 0.5 }

/** Refusals that a further attempt would not change. */
const FINAL = ['TOKEN_REFUSED', 'LINK_VERSION', 'SCOPE_REFUSED']

export interface BatchSenderOptions {
  readonly settings: FetchSettings
  /** The nearest first. */
  readonly addresses: readonly ServerAddress[]
  /** Called with the beginning of each answer. @param sentAt monotonic */
  readonly heard: (server: JsonServer, sentAt: number) => void
  /** Called with the number of calls that are sent again. */
  readonly repeated: (calls: number) => void
}

/** A request that a server may have received. */
interface Attempt {
  readonly address: ServerAddress
  /** The only server that may have done it. Undefined if it is not known. */
  readonly server: string | undefined
  /** Monotonic. */
  readonly sentAt: number
}

export class BatchSender {
  readonly #options: BatchSenderOptions
  readonly #calls: readonly string[]
  /** By their place in the request. */
  readonly #open: Map<number, OpenCall>
  /** Identifies the request when it is repeated. */
  readonly #name: string
  readonly #aborter = new AbortController()
  #first: Attempt | undefined
  /** Why no address has answered all calls, once all were asked. */
  #refusals: readonly SojournError[] = []
  #isAsking = false

  constructor(options: BatchSenderOptions, calls: readonly OpenCall[]) {
    this.#options = options
    this.#calls = calls.map(({ json }) => json)
    this.#open = new Map(calls.entries())
    this.#name = Array.from(options.settings.random.bytes(NAME_BYTES), hexOf).join('')
  }

  /** Calls that wait for their answer. */
  get size(): number {
    return this.#open.size
  }

  /** True if the time of all calls is over. */
  isLate(now: number): boolean {
    return [...this.#open.values()].every(({ deadline }) => deadline < now)
  }

  /** Resolves when no call waits any more. */
  async run(): Promise<void> {
    const { settings, addresses } = this.#options
    const timers = this.#limitTime()
    const backoff = new Backoff({ random: settings.random, ...BACKOFF })
    for (;;) {
      const refusals: SojournError[] = []
      for (const address of addresses) {
        const refusal = await this.#ask(address)
        if (refusal) refusals.push(refusal)
      }
      this.#refusals = refusals
      this.#refuse()
      if (this.#open.size === 0) break
      await new Promise<void>((resolve) => settings.clock.after(backoff.next(), resolve))
    }
    for (const timer of timers) timer.cancel()
  }

  #limitTime(): Timer[] {
    const { clock } = this.#options.settings
    return [...this.#open].flatMap(([place, { call, deadline }]) => {
      if (call.lasts) return []
      const timer = clock.after(Math.max(0, deadline - clock.monotonic()), () => this.#expire(place))
      timer.hold()
      return timer
    })
  }

  /** Asks one address, and again if the runtime used a connection that had ended. Returns why calls are still open. */
  async #ask(address: ServerAddress): Promise<SojournError | undefined> {
    let refusal: SojournError | undefined
    for (let attempt = 0; attempt < MAX_ATTEMPTS && this.#open.size > 0; attempt++) {
      refusal = await this.#attempt(address)
      if (refusal?.code !== 'CONNECTION_LOST') break
    }
    return refusal
  }

  async #attempt(address: ServerAddress): Promise<SojournError | undefined> {
    const { settings, heard, repeated } = this.#options
    const first = this.#first
    if (first) repeated(this.#open.size)
    const sentAt = settings.clock.monotonic()
    const server = first ? (first.address === address ? first.server : undefined) : address.server
    const ageMs = first && Math.ceil(sentAt - first.sentAt)
    const request = { calls: this.#calls, name: this.#name, server, ageMs }
    this.#isAsking = true
    try {
      for await (const answer of address.post(request, this.#aborter.signal, (head) => heard(head, sentAt)))
        this.#answered(answer, first !== undefined && first.address !== address)
      return this.#open.size === 0 ? undefined : this.#lost({ address, server, sentAt }, 'the answer is incomplete')
    } catch (error) {
      if (!isSojournError(error)) throw error
      if (error.mayHaveApplied) return this.#lost({ address, server, sentAt }, messageOf(error))
      // Another server answers there now.
      if (first && error.code === 'CONNECTION_LOST') this.#first = { ...first, server: undefined }
      return error
    } finally {
      this.#isAsking = false
    }
  }

  #lost(attempt: Attempt, why: string): SojournError {
    this.#first ??= attempt
    return new SojournError('CONNECTION_LOST', why)
  }

  /** @param wasElsewhere another server may have done the calls */
  #answered({ call: place, result, error }: JsonAnswer, wasElsewhere: boolean): void {
    const open = this.#open.get(place)
    if (open === undefined) return
    this.#open.delete(place)
    const mayHaveApplied = wasElsewhere && open.call.changes
    if (error) open.failed(errorOf(mayHaveApplied ? { ...error, mayHaveApplied } : error))
    else open.answered(result)
  }

  /** No address has answered all calls. Those that a server may have done are sent again until their time is over. */
  #refuse(): void {
    const { whenUnavailable } = this.#options.settings
    const isFinal = this.#refusals.every(({ code }) => FINAL.includes(code))
    if (isFinal || whenUnavailable === 'fail')
      for (const [place, { call }] of this.#open)
        if (!this.#first || !call.changes) this.#fail(place, isFinal ? this.#refusals[0]! : this.#unavailable())
  }

  #unavailable(how = ''): SojournError {
    const said = this.#options.addresses.map(
      ({ url }, at) => `${url} (${this.#refusals[at]?.message ?? 'no answer yet'})`,
    )
    return new SojournError('UNAVAILABLE', `the client reaches no server${how}: ${said.join('; ')}`)
  }

  #expire(place: number): void {
    const open = this.#open.get(place)
    if (open === undefined) return
    const { name, changes } = open.call
    const mayHaveApplied = changes && (this.#isAsking || this.#first !== undefined)
    const details = mayHaveApplied ? { mayHaveApplied } : {}
    if (this.#isAsking && this.#refusals.length === 0)
      this.#fail(place, new SojournError('TIMEOUT', `${name}: the server did not answer in time`, details))
    else if (!mayHaveApplied) this.#fail(place, this.#unavailable(` in time for ${name}`))
    else {
      const why = `${name}: the connection ended before the answer came, and the client reached no server in time`
      this.#fail(place, new SojournError('CONNECTION_LOST', why, details))
    }
  }

  /** Fails a call without an answer. */
  #fail(place: number, error: SojournError): void {
    const open = this.#open.get(place)
    this.#open.delete(place)
    open?.failed(error)
    // Nobody waits for the request any more.
    if (this.#open.size === 0) this.#aborter.abort()
  }

  /** The client closes. */
  close(error: SojournError): void {
    for (const [place, { call }] of this.#open)
      if (!call.changes) this.#fail(place, error)
      else {
        const why = `${call.name}: the connection ended before the answer came, the client was closed`
        this.#fail(place, new SojournError('CONNECTION_LOST', why, { mayHaveApplied: true }))
      }
  }
}

const hexOf = (byte: number): string => byte.toString(16).padStart(2, '0')
