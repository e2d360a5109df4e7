/**
 * The connection handling that all sinks share. A `Destination` is one connection to a broker, endpoint or database: it
 * owns the driver's resources, bounds the time of each call, and strips credentials from errors.
 */
import {
  allSettled,
  type Clock,
  deferred,
  type EventSink,
  isSojournError,
  messageOf,
  type SinkContext,
  SojournError,
} from '@sojourn/core/internal'

/** Limits the wait for a close, so that an unresponsive server cannot delay a shutdown. */
const CLOSE_TIMEOUT_MS = 2_000
/** Only matters for callers without their own timeout, such as CLI commands. */
const CALL_TIMEOUT_MS = 10 * 60_000
const MAX_CAUSE_DEPTH = 8

/** Returns the handler for a failed import of an optional driver. */
export const throwMissingPackage =
  (name: string, install = name) =>
  (cause: unknown): never => {
    throw new SojournError('INVALID_OPTION', `the package ${name} cannot be loaded: npm install ${install}`, { cause })
  }

/** Collects the messages of an error and its causes, because drivers nest the useful one. */
const reasonsOf = (error: unknown, depth = 0): string[] => {
  if (isSojournError(error)) return [messageOf(error)]
  if (!(error instanceof Error) || depth === MAX_CAUSE_DEPTH) return []
  const cause = error.cause ?? (error as AggregateError).errors?.at(-1)
  return [error.message.replace(/\.$/, ''), ...reasonsOf(cause, depth + 1)].filter((text) => text !== '')
}

export class Destination {
  readonly clock: Clock
  readonly #name: string
  readonly #cleanups: (() => unknown)[] = []
  readonly #pendingRejects = new Set<(error: Error) => void>()
  #isClosed = false

  /** @param name identifies the destination in errors, and must not contain credentials */
  constructor(name: string, clock: Clock) {
    this.#name = name
    this.clock = clock
  }

  /**
   * Registers a resource to be released on close.
   * @throws SINK_FAILED if the destination was closed while the resource was being opened
   */
  addResource<T>(resource: T, release: (resource: T) => unknown): T {
    this.#cleanups.push(() => release(resource))
    if (this.#isClosed) void this.close()
    this.checkOpen()
    return resource
  }

  /** Lets background work stop after a close. @throws SINK_FAILED if the destination is closed */
  checkOpen(): void {
    if (this.#isClosed) throw new SojournError('SINK_FAILED', 'the connection is closed')
  }

  /**
   * Runs a call, and keeps the process alive until it is done.
   * @throws SINK_FAILED or INVALID_OPTION. Closing the destination fails the call immediately
   */
  async run<T>(work: () => Promise<T>): Promise<T> {
    try {
      this.checkOpen()
      return await this.#withTimeout(CALL_TIMEOUT_MS, work())
    } catch (cause) {
      const code = isSojournError(cause, 'INVALID_OPTION') ? cause.code : 'SINK_FAILED'
      // The driver's error is not attached as the cause, because it may contain credentials and events.
      throw new SojournError(code, [this.#name, ...new Set(reasonsOf(cause).slice(-2))].join(': '))
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const fail of this.#pendingRejects) fail(new Error('the connection is closed'))
    const released = allSettled(this.#cleanups.splice(0).map(async (release) => release()))
    await this.#withTimeout(CLOSE_TIMEOUT_MS, released).catch(() => {})
  }

  async #withTimeout<T>(limitMs: number, work: Promise<T>): Promise<T> {
    const { promise: outcome, resolve, reject: fail } = deferred<T>()
    work.then(resolve, fail)
    const timer = this.clock.after(limitMs, () => fail(new Error(`no answer within ${limitMs} ms`)))
    timer.hold()
    this.#pendingRejects.add(fail)
    try {
      return await outcome
    } finally {
      timer.cancel()
      this.#pendingRejects.delete(fail)
    }
  }
}

type SinkProperties = Omit<EventSink, 'name' | 'open' | 'send' | 'close'> & { readonly name?: string | undefined }

/**
 * Builds a sink that can be closed at any time and opened again. Each `open` creates a new `Destination`.
 * @param kind the sink's default name, such as `kafka`
 * @param connect connects, and returns the function that sends a batch over that connection
 */
export const createSink = (
  kind: string,
  destinationName: string,
  { name = kind, types, data, records, maxBatchEvents, deadLetters }: SinkProperties,
  connect: (destination: Destination) => Promise<EventSink['send']>,
): EventSink => {
  let current: { readonly destination: Destination; send?: EventSink['send'] } | undefined
  return {
    ...{ name, types, data, records, maxBatchEvents, deadLetters },
    async open({ clock }: SinkContext) {
      void current?.destination.close()
      const destination = new Destination(destinationName, clock)
      current = { destination }
      Object.assign(current, { send: await destination.run(() => connect(destination)) })
    },
    async send(events) {
      const { destination, send } = current ?? {}
      if (!destination || !send) throw new SojournError('SINK_FAILED', `${destinationName}: the sink is not open`)
      return destination.run(async () => (events.length === 0 ? [] : send(events)))
    },
    close: async () => current?.destination.close(),
  }
}
