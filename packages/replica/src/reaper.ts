/**
 * Garbage collection of sessions, as a background task. The reaper emits `expired` when a deadline passes, and purges
 * the record from the disk `purgeGrace` later. The store's index orders the records by the time of their next check,
 * and the reaper sleeps until the first one is due.
 *
 * In a store that is larger than its cache, reading a record is most of the work. So the check that finds a session
 * over marks it in the index, and the purge reads it again only if it has changed since.
 */
import {
  expiresAt,
  invariant,
  invisibleEverywhereAt,
  isThenable,
  type LiveRecord,
  type SessionKey,
  type SessionRecord,
  Task,
  yieldToLoop,
} from '@sojourn/core/internal'
import type { Entry, RecordRead } from '@sojourn/store'
import type { ReplicaContext } from './context.js'
import type { Outbox } from './outbox/outbox.js'
import { causeOfExpiry } from './outbox/outbox-events.js'
import type { ReplicationProgress } from './peering/sync/replication-progress.js'
import type { Logins } from './subjects/logins.js'

/** The longest sleep. It is limited because the wall clock may be changed. */
const MAX_SLEEP_MS = 10_000

/** The delay after a failure, such as a full disk. */
const RETRY_MS = 1_000

/** How long a purge is postponed while a CLI command runs the shard, which leaves garbage collection to the app. */
const DEFERRED_PURGE_MS = 60_000

const RECORDS_PER_TICK = 128

interface ReaperContext extends ReplicaContext {
  readonly outbox: Pick<Outbox, 'recordExpiry' | 'purgeGate'>
  readonly logins: Pick<Logins, 'subjectOfEvent'>
  readonly progress: Pick<ReplicationProgress, 'regionOf'>
}

export class Reaper {
  readonly #context: ReaperContext
  readonly #task: Task
  /** True if a CLI command runs the shard instead of an app. */
  readonly #isCliCommand: boolean
  #wakesAt = Number.POSITIVE_INFINITY
  /** The pending journal writes that record expiries. They may still fail. */
  readonly #expiryWrites = new Set<Promise<void>>()
  /** Sessions that expired while a CLI command ran the shard. The app must report them later. */
  readonly #unreportedExpiries: SessionKey[] = []

  constructor(context: ReaperContext) {
    this.#context = context
    this.#task = new Task(context.clock)
    this.#isCliCommand = context.settings.host?.visit !== undefined
  }

  start(): void {
    this.#runAndSleep()
  }

  /** Wakes up earlier if a record is due sooner than planned. */
  reschedule(): void {
    if (!this.#task.isBusy && this.#context.store.index.nextDue < this.#wakesAt)
      this.#sleepUntil(this.#context.store.index.nextDue)
  }

  /** Checks for due records at once. Call it when the state of the clock has changed. */
  wake(): void {
    if (!this.#task.isBusy) this.#sleepUntil(0)
  }

  #sleepUntil(wakeAt: number): void {
    const { clock } = this.#context
    const now = clock.now()
    const delayMs = Math.min(Math.max(1, wakeAt - now), MAX_SLEEP_MS)
    this.#wakesAt = now + delayMs
    this.#task.after(delayMs, () => this.#runAndSleep())
  }

  #runAndSleep(): void {
    const { store, clock, reportFault } = this.#context
    this.#wakesAt = Number.POSITIVE_INFINITY
    this.#task.enter()
    this.#processDueRecords()
      .then(
        () => (clock.isInitialCheckDone ? store.index.nextDue : clock.now() + RETRY_MS),
        (error: unknown) => {
          reportFault(error)
          return clock.now() + RETRY_MS
        },
      )
      .then((wakeAt) => {
        this.#task.leave()
        this.#sleepUntil(wakeAt)
      })
  }

  async #processDueRecords(): Promise<void> {
    const { store, clock } = this.#context
    let now = clock.now()
    // Expire nothing until the peers have had a chance to contradict a wrong clock.
    if (!clock.isInitialCheckDone) return
    for (let count = 1; !this.#task.isClosed; count++) {
      const key = store.index.firstDue(now)
      if (key === undefined) break
      if (this.#mayPurgeUnread(key)) this.#purge(key, now)
      else {
        const wasCorrupt = store.index.isCorrupt(key)
        const loading = store.read(key, 'scan')
        const reading = isThenable(loading) ? await loading : loading
        // If this read has found the damage, the store has postponed the purge, because the record may be a tombstone.
        if (wasCorrupt || reading.state !== 'corrupt') this.#processRecord(key, reading, now)
      }
      if (count % RECORDS_PER_TICK > 0) continue
      await yieldToLoop(clock)
      // Purges must not outrun a slow journal, where they would take the places of the app's writes.
      await store.whenIndexed()
      if (this.#expiryWrites.size > 0) await this.#awaitExpiryWrites()
      now = clock.now()
    }
    if (this.#expiryWrites.size > 0) await this.#awaitExpiryWrites()
    // Record the progress only if nothing is due any more. A close or a concurrent commit may have left a due record.
    if (store.index.nextDue > now && !this.#isCliCommand) store.setExpiredThrough(now)
  }

  #processRecord(key: SessionKey, reading: RecordRead, now: number): void {
    const { store, clock, outbox } = this.#context
    const { purgeGraceMs } = this.#context.settings
    if (reading.state === 'absent') store.postponeCheck(key, now + RETRY_MS)
    else if (reading.state === 'corrupt') this.#purge(key, now)
    else {
      const { record } = reading
      // Another region may show the session for longer than this one, so the grace period starts after that time.
      const purgeAt = invisibleEverywhereAt(record) + purgeGraceMs
      const isNewlyExpired = store.updateExpiryState(key, record, now, nextCheckAt(record, purgeAt, now))
      if (isNewlyExpired && record.kind === 'live') this.#reportExpiry(key, reading, record)
      if (purgeAt > now) return void this.#markIfOver(key, reading, now)
      this.#checkGarbage(key, reading, now)
      // With an archive, the purge waits until the archive has the session.
      const delayedUntil = clock.mayPurge
        ? outbox.purgeGate?.delayedUntil(reading, purgeAt, now, store.isShortOfRoom)
        : undefined
      if (delayedUntil === undefined) this.#purge(key, now)
      else store.postponeCheck(key, delayedUntil)
    }
  }

  /** Marks a record that no region can show any more, so that its next check is its purge. */
  #markIfOver(key: SessionKey, entry: Entry, now: number): void {
    if (invisibleEverywhereAt(entry.record) > now) return
    this.#checkGarbage(key, entry, now)
    this.#context.store.markAwaitingPurge(key, entry.sequence)
  }

  /** The mark is not enough if an archive must have the session first, or if a pending commit may renew it. */
  #mayPurgeUnread(key: SessionKey): boolean {
    const { store, outbox } = this.#context
    return store.index.awaitsPurge(key) && outbox.purgeGate === undefined && store.whenJournaled(key) === undefined
  }

  /** Checks that a record may be purged. It reads the deadlines itself, so that a wrong `purgeAt` cannot mislead it. */
  #checkGarbage(key: SessionKey, { record, sequence }: Entry, now: number): void {
    const { store, reportFault } = this.#context
    const isLatest = sequence >= (store.index.sequenceOf(key) ?? 0)
    invariant(isLatest, 'garbage collection judges the latest state of a record', reportFault)
    if (record.kind === 'ended')
      invariant(record.end.retainUntil <= now, 'a tombstone stays while its session could be live', reportFault)
    else invariant(expiresAt(record) <= now, 'garbage collection purges no live session', reportFault)
  }

  #reportExpiry(key: SessionKey, entry: Entry, record: LiveRecord): void {
    const { store, outbox, events, totals, logins } = this.#context
    if (this.#isCliCommand) return void this.#unreportedExpiries.push(key)
    if (!this.#mayBeRenewedElsewhere(record)) totals.expired++
    const expiryWrite = outbox.recordExpiry(key, entry)
    if (expiryWrite) this.#expiryWrites.add(expiryWrite)
    // If the journal refuses the event, mark the expiry as unreported again.
    expiryWrite?.catch(() => store.index.has(key) && store.updateExpiryState(key, record, 0, 0))
    if (expiresAt(record) - record.limit.createdAt < 2 * record.idle.idleTimeoutMs) totals.expiredYoung++
    const user = logins.subjectOfEvent(record.identity?.authentication)
    events.emit('expired', { handle: key, origin: 'local', cause: causeOfExpiry(record), ...user })
  }

  /** True if a session was last used in a region whose writes do not arrive here, or arrive late. */
  #mayBeRenewedElsewhere({ idle }: LiveRecord): boolean {
    const { settings, links, progress } = this.#context
    const region = progress.regionOf(idle.timestamp.actor)
    if (region === undefined || !settings.peers.has(region)) return false
    return !(links.get(region)?.hasCaughtUp ?? links.relayOf(region) !== undefined)
  }

  /** Resolves when the journal has all expiries reported so far. @throws STORE_FAILED, STORE_FENCED */
  async #awaitExpiryWrites(): Promise<void> {
    const expiryWrites = [...this.#expiryWrites]
    this.#expiryWrites.clear()
    await Promise.all(expiryWrites)
  }

  /** Purges a record. Its next check is scheduled first, so that the purge is retried if the disk refuses it. */
  #purge(key: SessionKey, now: number): void {
    const { store, clock, totals, reportFault } = this.#context
    store.postponeCheck(key, now + (this.#isCliCommand ? DEFERRED_PURGE_MS : RETRY_MS))
    if (clock.mayPurge && !this.#isCliCommand) store.purge(key).then(() => totals.collected++, reportFault)
  }

  async close(): Promise<void> {
    await this.#task.close()
    // The next process takes over the index, and must find these expiries unreported.
    const { store } = this.#context
    for (const key of this.#unreportedExpiries) if (store.index.has(key)) store.updateExpiryState(key, undefined, 0, 0)
  }
}

/** Returns the time of a record's next check: its expiry here, then its expiry in all regions, then its purge. */
const nextCheckAt = (record: SessionRecord, purgeAt: number, now: number): number => {
  if (record.kind === 'live' && expiresAt(record) > now) return expiresAt(record)
  return invisibleEverywhereAt(record) > now ? invisibleEverywhereAt(record) : Math.max(purgeAt, now + 1)
}
