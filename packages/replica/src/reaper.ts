/**
 * The reaper runs in the background. It reports sessions whose deadline has passed as expired, and purges their records
 * after `purgeGrace`. The index lists the records in the order in which they become due.
 */
import type { LiveRecord, SessionKey, SessionRecord } from '@sojourn/core/internal'
import { expiresAt, invisibleEverywhereAt, Task, yieldToLoop } from '@sojourn/core/internal'
import type { Entry, Reading, RecordStore } from '@sojourn/store'
import type { TrustedClock } from './agreement/trusted-clock.js'
import type { Events } from './events.js'
import { causeOfExpiry } from './outbox/facts.js'
import type { Outbox } from './outbox/outbox.js'
import type { Visit } from './shard-host.js'

/** The longest sleep. It is limited because the wall clock may be changed. */
const MAX_SLEEP_MS = 10_000

/** The delay after a failure, such as a full disk. */
const RETRY_MS = 1_000

/** How long a purge is postponed while a CLI command runs the shard, which leaves purges to the app. */
const DEFERRED_PURGE_MS = 60_000

/** How many records are handled before yielding to the event loop. */
const RECORDS_PER_TICK = 128

export interface ReaperOptions {
  readonly store: RecordStore
  readonly clock: TrustedClock
  readonly purgeGraceMs: number
  /** Set if a CLI command runs the shard instead of an app. */
  readonly cliCommand?: Visit | undefined
  readonly events: Events
  readonly outbox: Pick<Outbox, 'recordExpiry' | 'purgeGate'>
  readonly onError: (error: unknown) => void
}

/** Handles due records in the order of time. */
export class Reaper {
  readonly #options: ReaperOptions
  readonly #task: Task
  #wakesAt = Number.POSITIVE_INFINITY
  /** The pending journal writes that record expiries. They may still fail. */
  readonly #recordings = new Set<Promise<void>>()
  /** Sessions that expired while a CLI command ran the shard. The app must report them later. */
  readonly #unreported: SessionKey[] = []
  #expiredYoung = 0

  constructor(options: ReaperOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** The number of sessions that expired at an age of less than twice their idle timeout. */
  get expiredYoung(): number {
    return this.#expiredYoung
  }

  start(): void {
    this.#run()
  }

  /** Wakes up earlier if a record is due sooner than planned. */
  reschedule(): void {
    if (!this.#task.isBusy && this.#options.store.index.nextDue < this.#wakesAt)
      this.#sleepUntil(this.#options.store.index.nextDue)
  }

  /** Checks for due records at once. Call it when the state of the clock has changed. */
  wake(): void {
    if (!this.#task.isBusy) this.#sleepUntil(0)
  }

  #sleepUntil(until: number): void {
    const { clock } = this.#options
    const now = clock.now()
    const delayMs = Math.min(Math.max(1, until - now), MAX_SLEEP_MS)
    this.#wakesAt = now + delayMs
    this.#task.after(delayMs, () => this.#run())
  }

  #run(): void {
    const { store, clock, onError } = this.#options
    this.#wakesAt = Number.POSITIVE_INFINITY
    this.#task.enter()
    this.#processDueRecords()
      .then(
        () => (clock.isInitialCheckDone ? store.index.nextDue : clock.now() + RETRY_MS),
        (error: unknown) => {
          onError(error)
          return clock.now() + RETRY_MS
        },
      )
      .then((next) => {
        this.#task.leave()
        this.#sleepUntil(next)
      })
  }

  async #processDueRecords(): Promise<void> {
    const { store, clock } = this.#options
    let now = clock.now()
    if (!clock.isInitialCheckDone) return
    for (let count = 1; !this.#task.isClosed; count++) {
      const key = store.index.firstDue(now)
      if (key === undefined) break
      const reading = store.read(key, 'scan')
      this.#process(key, reading instanceof Promise ? await reading : reading, now)
      if (count % RECORDS_PER_TICK > 0) continue
      await yieldToLoop(clock)
      if (this.#recordings.size > 0) await this.#awaitRecordings()
      now = clock.now()
    }
    if (this.#recordings.size > 0) await this.#awaitRecordings()
    // Record the progress only if nothing is due any more. A close or a concurrent commit may have left a due record.
    if (store.index.nextDue > now && !this.#options.cliCommand) store.setExpiredThrough(now)
  }

  #process(key: SessionKey, reading: Reading, now: number): void {
    const { store, clock, purgeGraceMs, outbox } = this.#options
    if (reading.state === 'absent') store.postponeCheck(key, now + RETRY_MS)
    else if (reading.state === 'corrupt') this.#purge(key, now)
    else {
      const { record } = reading
      const purgeAt = invisibleEverywhereAt(record) + purgeGraceMs
      const isNewlyExpired = store.updateExpiryState(key, record, now, nextCheckAt(record, purgeAt, now))
      if (isNewlyExpired && record.kind === 'live') this.#reportExpiry(key, reading, record)
      if (purgeAt > now) return
      const delayedUntil = clock.mayPurge ? outbox.purgeGate?.delayedUntil(reading, purgeAt, now) : undefined
      if (delayedUntil === undefined) this.#purge(key, now)
      else store.postponeCheck(key, delayedUntil)
    }
  }

  #reportExpiry(key: SessionKey, entry: Entry, record: LiveRecord): void {
    const { store, outbox, events, cliCommand } = this.#options
    if (cliCommand) return void this.#unreported.push(key)
    const recording = outbox.recordExpiry(key, entry)
    if (recording) this.#recordings.add(recording)
    // If the journal refuses the event, mark the expiry as unreported again.
    recording?.catch(() => store.index.has(key) && store.updateExpiryState(key, record, 0, 0))
    if (expiresAt(record) - record.limit.createdAt < 2 * record.idle.idleTimeoutMs) this.#expiredYoung++
    events.emit('expired', { key, origin: 'local', cause: causeOfExpiry(record) })
  }

  /** Resolves when the journal has all expiries reported so far. @throws STORE_FAILED, STORE_FENCED */
  async #awaitRecordings(): Promise<void> {
    const recordings = [...this.#recordings]
    this.#recordings.clear()
    await Promise.all(recordings)
  }

  /** Purges a record. It is postponed first, so that it comes up again if the disk refuses the removal. */
  #purge(key: SessionKey, now: number): void {
    const { store, clock, cliCommand, onError } = this.#options
    store.postponeCheck(key, now + (cliCommand ? DEFERRED_PURGE_MS : RETRY_MS))
    if (clock.mayPurge && !cliCommand) store.purge(key).catch(onError)
  }

  async close(): Promise<void> {
    await this.#task.close()
    // The next process takes over the index, and must find these expiries unreported.
    const { store } = this.#options
    for (const key of this.#unreported) if (store.index.has(key)) store.updateExpiryState(key, undefined, 0, 0)
  }
}

/** Returns when the reaper must next look at a record: at its expiry, or at its purge. */
const nextCheckAt = (record: SessionRecord, purgeAt: number, now: number): number => {
  if (record.kind === 'live' && expiresAt(record) > now) return expiresAt(record)
  return invisibleEverywhereAt(record) > now ? invisibleEverywhereAt(record) : Math.max(purgeAt, now + 1)
}
