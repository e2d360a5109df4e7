/** Reports sessions whose deadline has passed, and purges their records after a grace. */
import type { LiveRecord, SessionKey, SessionRecord } from '@sojourn/core/internal'
import { dueAt, expiresAt, nextTick, Task } from '@sojourn/core/internal'
import type { Entry, Reading, RecordStore } from '@sojourn/store'
import type { TrustedClock } from './agreement/trusted-clock.js'
import type { Events } from './events.js'
import { causeOfExpiry } from './outbox/facts.js'
import type { Outbox } from './outbox/outbox.js'
import type { Visit } from './shard-host.js'

/** The longest pause, because the wall clock may be changed. */
const MAX_SLEEP_MS = 10_000

/** The delay after a failure, such as a full disk. */
const RETRY_MS = 1_000

/** The delay of a purge that a command leaves to the app. */
const LEFT_MS = 60_000

/** Records handled before other tasks run. */
const RECORDS_A_TURN = 128

export interface ReaperOptions {
  readonly store: RecordStore
  readonly clock: TrustedClock
  readonly purgeGraceMs: number
  readonly visit?: Visit | undefined
  readonly events: Events
  readonly outbox: Pick<Outbox, 'expired' | 'purges'>
  readonly failed: (error: unknown) => void
}

/** Handles due records in the order of time. */
export class Reaper {
  readonly #options: ReaperOptions
  readonly #task: Task
  #wakesAt = Number.POSITIVE_INFINITY
  /** Journal entries with expiries, which may still be refused. */
  readonly #recordings = new Set<Promise<void>>()
  /** Sessions that a command counts as expired, and leaves to the app. */
  readonly #unreported: SessionKey[] = []
  #expiredYoung = 0

  constructor(options: ReaperOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Sessions that expired younger than twice their idle timeout. */
  get expiredYoung(): number {
    return this.#expiredYoung
  }

  start(): void {
    this.#run()
  }

  /** Wakes up earlier if a record is due sooner than planned. */
  poke(): void {
    if (!this.#task.isBusy && this.#options.store.index.nextDue < this.#wakesAt)
      this.#sleep(this.#options.store.index.nextDue)
  }

  /** Called when the clock's state has changed, and more may be due. */
  wake(): void {
    if (!this.#task.isBusy) this.#sleep(0)
  }

  #sleep(until: number): void {
    const { clock } = this.#options
    const now = clock.now()
    const delayMs = Math.min(Math.max(1, until - now), MAX_SLEEP_MS)
    this.#wakesAt = now + delayMs
    this.#task.after(delayMs, () => this.#run())
  }

  #run(): void {
    const { store, clock, failed } = this.#options
    this.#wakesAt = Number.POSITIVE_INFINITY
    this.#task.enter()
    this.#collect()
      .then(
        () => (clock.isKnown ? store.index.nextDue : clock.now() + RETRY_MS),
        (error: unknown) => {
          failed(error)
          return clock.now() + RETRY_MS
        },
      )
      .then((next) => {
        this.#task.leave()
        this.#sleep(next)
      })
  }

  async #collect(): Promise<void> {
    const { store, clock } = this.#options
    let now = clock.now()
    if (!clock.isKnown) return
    for (let count = 1; !this.#task.isClosed; count++) {
      const key = store.index.firstDue(now)
      if (key === undefined) break
      const reading = store.read(key, 'scan')
      this.#look(key, reading instanceof Promise ? await reading : reading, now)
      if (count % RECORDS_A_TURN > 0) continue
      await nextTick(clock)
      if (this.#recordings.size > 0) await this.#recorded()
      now = clock.now()
    }
    if (this.#recordings.size > 0) await this.#recorded()
    // Closing, or a commit in the meantime, may have left a record that is due.
    if (store.index.nextDue > now && !this.#options.visit) store.advanceExpired(now)
  }

  #look(key: SessionKey, reading: Reading, now: number): void {
    const { store, clock, purgeGraceMs, outbox } = this.#options
    if (reading.state === 'absent') store.postpone(key, now + RETRY_MS)
    else if (reading.state === 'corrupt') this.#purge(key, now)
    else {
      const { record } = reading
      const purgeAt = dueAt(record) + purgeGraceMs
      const isNews = store.lookAgain(key, record, now, nextLook(record, purgeAt, now))
      if (isNews && record.kind === 'live') this.#report(key, reading, record)
      if (purgeAt > now) return
      const heldUntil = clock.mayPurge ? outbox.purges?.holdsUntil(reading, purgeAt, now) : undefined
      if (heldUntil === undefined) this.#purge(key, now)
      else store.postpone(key, heldUntil)
    }
  }

  #report(key: SessionKey, entry: Entry, record: LiveRecord): void {
    const { store, outbox, events, visit } = this.#options
    if (visit) return void this.#unreported.push(key)
    const recording = outbox.expired(key, entry)
    if (recording) this.#recordings.add(recording)
    // If the journal refuses the event, the expiry is news again.
    recording?.catch(() => store.index.has(key) && store.lookAgain(key, record, 0, 0))
    if (expiresAt(record) - record.limit.createdAt < 2 * record.lease.idleTimeoutMs) this.#expiredYoung++
    events.emit('expired', { key, origin: 'local', cause: causeOfExpiry(record) })
  }

  /** Resolves when the journal has the expiries so far. @throws STORE_FAILED, STORE_FENCED */
  async #recorded(): Promise<void> {
    const recordings = [...this.#recordings]
    this.#recordings.clear()
    await Promise.all(recordings)
  }

  /** Tries again later if the disk refuses the removal. */
  #purge(key: SessionKey, now: number): void {
    const { store, clock, visit, failed } = this.#options
    store.postpone(key, now + (visit ? LEFT_MS : RETRY_MS))
    if (clock.mayPurge && !visit) store.purge(key).catch(failed)
  }

  async close(): Promise<void> {
    await this.#task.close()
    // The next process takes the index over, and must find these expiries as news.
    const { store } = this.#options
    for (const key of this.#unreported) if (store.index.has(key)) store.lookAgain(key, undefined, 0, 0)
  }
}

/** The time when a record must be handled next. */
const nextLook = (record: SessionRecord, purgeAt: number, now: number): number => {
  if (record.kind === 'live' && expiresAt(record) > now) return expiresAt(record)
  return dueAt(record) > now ? dueAt(record) : Math.max(purgeAt, now + 1)
}
