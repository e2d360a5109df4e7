/**
 * The base class of the background loops that feed one sink from one store. A subclass decides which events to send,
 * and a `Publisher` sends and retries them. Calls never wait for these loops.
 */
import type { Clock, CloudEvent, SessionKey } from '@sojourn/core/internal'
import { isSojournError, yieldToLoop } from '@sojourn/core/internal'
import type { Entry, JournalReader, RecordStore } from '@sojourn/store'
import type { SinkStatus } from '@sojourn/wire'
import type { EnvelopeBuilder } from './envelopes.js'
import { stateOf } from './outbox-events.js'
import type { PeerReports } from './peer-reports.js'
import type { Publisher } from './publisher.js'
import { selectedDataJson } from './recorder.js'
import { type Selection, selectionOf } from './selection.js'

/** A batch is sent once its events reach this encoded size, however few they are. */
export const BATCH_BYTES = 512 * 1024

export interface DeliveryOptions {
  readonly store: RecordStore
  readonly clock: Clock
  readonly reader: JournalReader
  readonly publisher: Publisher
  readonly envelopes: EnvelopeBuilder
  /** How far the other regions have delivered their own events. */
  readonly reports: PeerReports
  readonly onError: (error: unknown) => void
}

export abstract class Delivery {
  protected readonly options: DeliveryOptions
  /** The session data that the sink may see; undefined for none. */
  protected readonly selection: Selection | undefined
  #running: Promise<void> | undefined
  #hasWork = false
  #isConnected = false

  constructor(options: DeliveryOptions) {
    this.options = options
    this.selection = selectionOf(options.publisher.sink)
  }

  /** Delivers everything up to the current end of the journal. It can be called again after an error. */
  protected abstract catchUp(): Promise<void>

  /** The sink has this region's events through `sequence`, and all events that were recorded before `time`. */
  abstract readonly delivered: { readonly sequence: number; readonly time: number }

  get publisher(): Publisher {
    return this.options.publisher
  }

  get status(): SinkStatus {
    const { store, clock, publisher } = this.options
    const { lastError } = publisher
    return {
      ...publisher.totals,
      behind: Math.max(0, store.committed - this.delivered.sequence),
      lagMs: this.#running ? Math.max(0, clock.now() - this.delivered.time) : 0,
      ...(lastError !== undefined && { lastError }),
    }
  }

  /** Starts the loop. Resolves when the sink has everything that is in the journal now, or the store has failed. */
  wake(): Promise<void> {
    this.#hasWork = true
    this.#running ??= this.#run()
    return this.#running
  }

  async #run(): Promise<void> {
    try {
      if (!this.#isConnected) await this.publisher.connect()
      this.#isConnected = true
      while (this.#hasWork) {
        this.#hasWork = false
        await this.catchUp()
      }
    } catch (error) {
      if (!isSojournError(error, 'REPLICA_CLOSED')) this.options.onError(error)
    }
    this.#running = undefined
  }

  /**
   * Yields to the event loop, so that calls can run even if the sink and the storage respond synchronously.
   * @throws REPLICA_CLOSED
   */
  protected async yieldOrStop(): Promise<void> {
    await yieldToLoop(this.options.clock)
    this.publisher.throwIfClosed()
  }

  /** Creates a `state` event, which describes a session as it is now. */
  protected stateEvent(key: SessionKey, entry: Entry): CloudEvent {
    const { store, clock, envelopes } = this.options
    const now = clock.now()
    const event = stateOf(key, entry.record, now)
    event.data = selectedDataJson(store, entry, this.selection)
    return envelopes.toEvent(event, this.selection, now)
  }

  /** Reads a record, and waits until the journal has that state. Returns undefined if there is no readable record. */
  protected async committedEntry(key: SessionKey): Promise<Entry | undefined> {
    const { store } = this.options
    this.publisher.throwIfClosed()
    const { reading, written } = await store.load(
      [key],
      ([reading]) => ({ reading, written: store.whenJournaled(key) }),
      'scan',
    )
    await written
    return reading?.state === 'held' ? reading : undefined
  }
}
