/** Dials each peer that has an address, and redials with exponential backoff until it is linked. */
import type { Connection, ConnectionHandler, Timer, TransportOptions } from '@sojourn/core/internal'
import { Backoff, interceptClose } from '@sojourn/net'
import type { ReplicaSettings } from '../../options.js'

/** The delay before the first retry; it doubles with each further one. */
const MIN_RECONNECT_DELAY_MS = 50
/** How often a replica whose shard lease has lapsed checks whether it may dial again. */
const LEASE_POLL_MS = 100

export interface DialersOptions {
  readonly settings: ReplicaSettings
  readonly transportOptions: TransportOptions
  readonly shouldDial: (region: string) => boolean
  /** Returns the handler for a connection to a dialed region. */
  readonly handleConnection: (connection: Connection, region: string) => ConnectionHandler
}

interface Dialer {
  readonly region: string
  readonly url: string
  readonly backoff: Backoff
  /** The next attempt, with its time in milliseconds since the epoch; undefined while dialing or linked. */
  nextTry?: { readonly at: number; readonly timer: Timer } | undefined
  connection?: Connection | undefined
}

export class Dialers {
  readonly #options: DialersOptions
  readonly #dialers = new Map<string, Dialer>()

  constructor(options: DialersOptions) {
    this.#options = options
    for (const [region, url] of options.settings.peers) this.add(region, url)
  }

  /** @param url `null` if the region is not dialed from here */
  add(region: string, url: string | null): void {
    if (url === null) return
    const { ports, maxReconnectDelayMs: maxMs } = this.#options.settings
    const backoff = new Backoff({ random: ports.random, minMs: MIN_RECONNECT_DELAY_MS, maxMs })
    this.#dialers.set(region, { region, url, backoff })
  }

  has(region: string): boolean {
    return this.#dialers.has(region)
  }

  nextTryAt(region: string): number | undefined {
    return this.#dialers.get(region)?.nextTry?.at
  }

  /** Removes a region. Returns the connection to it, if there is one. */
  remove(region: string): Connection | undefined {
    const dialer = this.#dialers.get(region)
    this.#dialers.delete(region)
    dialer?.nextTry?.timer.cancel()
    return dialer?.connection
  }

  dialAll(): void {
    for (const dialer of this.#dialers.values()) this.#dial(dialer)
  }

  dial(region: string): void {
    const dialer = this.#dialers.get(region)
    if (dialer) this.#dial(dialer)
  }

  /** Cancels the planned attempts and resets the backoff, so that the next {@link dialAll} starts at once. */
  reset(): void {
    for (const dialer of this.#dialers.values()) {
      dialer.nextTry?.timer.cancel()
      dialer.nextTry = undefined
      dialer.backoff.reset()
    }
  }

  /**
   * Schedules a redial after a link was lost.
   * @param wasSteady true if the link had lasted for a while, which resets the backoff
   */
  onLinkLost(region: string, wasSteady: boolean): void {
    const dialer = this.#dialers.get(region)
    if (dialer === undefined) return
    if (wasSteady) dialer.backoff.reset()
    this.#redial(dialer)
  }

  #dial(dialer: Dialer): void {
    const { settings, shouldDial, handleConnection } = this.#options
    if (dialer.connection || dialer.nextTry || !shouldDial(dialer.region)) return
    // Peers would keep a link from a former owner whose lease has lapsed, and refuse the shard's next owner.
    if (!settings.isOwner()) {
      this.#scheduleDial(dialer, LEASE_POLL_MS)
      return
    }
    dialer.connection = this.connect(dialer.url, (connection) => {
      const handler = handleConnection(connection, dialer.region)
      return interceptClose(handler, (...closeDetails) => {
        dialer.connection = undefined
        handler.closed(...closeDetails)
        this.#redial(dialer)
      })
    })
  }

  /** Opens one connection, without retries. */
  connect(url: string, createHandler: (connection: Connection) => ConnectionHandler): Connection {
    const { settings, transportOptions } = this.#options
    let connection: Connection | undefined
    // The handler must exist before the transport dials, so it gets a proxy for the connection that is created below.
    const handler = createHandler({
      send: (frame) => connection?.send(frame),
      get bufferedBytes() {
        return connection?.bufferedBytes ?? 0
      },
      close: (reason) => connection?.close(reason),
      authenticated: () => connection?.authenticated?.(),
      refusalOf: (region) => connection?.refusalOf?.(region),
      explainTimeout: (message) => connection?.explainTimeout?.(message) ?? message,
    })
    connection = settings.ports.transport.dial(url, handler, transportOptions)
    return connection
  }

  #redial(dialer: Dialer): void {
    const { settings, shouldDial } = this.#options
    const { region } = dialer
    if (dialer.nextTry || this.#dialers.get(region) !== dialer || !shouldDial(region)) return
    // The backoff has full jitter, so that two regions that lost each other do not keep dialing simultaneously.
    this.#scheduleDial(dialer, settings.isOwner() ? 1 + dialer.backoff.next() : LEASE_POLL_MS)
  }

  #scheduleDial(dialer: Dialer, delayMs: number): void {
    const { clock } = this.#options.settings.ports
    const at = clock.now() + Math.ceil(delayMs)
    const timer = clock.after(delayMs, () => {
      dialer.nextTry = undefined
      this.#dial(dialer)
    })
    dialer.nextTry = { at, timer }
  }
}
