/** Scans the records of a store without blocking the event loop. Listings, `endAll` and digests are built on it. */
import type { Clock, SessionKey, StoredSession } from '@sojourn/core/internal'
import { expiresAt, yieldToLoop } from '@sojourn/core/internal'
import type { RecordRead, RecordStore } from '@sojourn/store'
import type { ReplicaSettings } from './options.js'
import type { Logins } from './subjects/logins.js'
import type { Subjects } from './subjects/subjects.js'

const RECORDS_PER_TICK = 64

export interface ScanContext {
  readonly store: Pick<RecordStore, 'index' | 'readAhead' | 'readCommitted'>
  readonly clock: Pick<Clock, 'soon'>
  /** Returns true to stop, for example because the store is closed. */
  readonly isOver?: () => boolean
}

/**
 * Yields the records that exist when the scan starts, ordered by key. A `slice` limits it to keys with that first byte.
 */
export const scanRecords = async function* (
  { store, clock, isOver = () => false }: ScanContext,
  slice?: number,
): AsyncGenerator<readonly [SessionKey, RecordRead]> {
  let count = 0
  for (const keys of store.index.keys(slice))
    for (const [index, key] of keys.entries()) {
      // Yield before the first record too, because most slices are shorter than one batch.
      if (count++ % RECORDS_PER_TICK === 0) await yieldToLoop(clock)
      if (isOver()) return
      store.readAhead(keys, index)
      yield [key, await store.readCommitted(key, 'scan')]
    }
}

interface ListContext {
  readonly store: RecordStore
  readonly settings: Pick<ReplicaSettings, 'ports'>
  readonly subjects: Pick<Subjects, 'isLive'>
}

/** Yields every live session with its data. */
export const listSessions = async function* ({ store, settings, subjects }: ListContext): AsyncIterable<StoredSession> {
  const { clock } = settings.ports
  for await (const [key, reading] of scanRecords({ store, clock })) {
    if (reading.state !== 'held' || !subjects.isLive(key, reading.record, clock.now())) continue
    const { createdAt } = reading.record.limit
    yield { key, data: store.viewOf(reading)!.data, createdAt, expiresAt: expiresAt(reading.record) }
  }
}

/** Lists the keys of the live sessions whose first byte is `slice`. */
export const liveKeysIn = async ({ store, settings, subjects }: ListContext, slice: number): Promise<SessionKey[]> => {
  const { clock } = settings.ports
  const liveKeys: SessionKey[] = []
  for await (const [key, reading] of scanRecords({ store, clock }, slice))
    if (reading.state === 'held' && subjects.isLive(key, reading.record, clock.now())) liveKeys.push(key)
  return liveKeys
}

/** How many of the latest commits are searched for recent logins, and how old such a login may be. */
const RECENT_COMMITS = 4_096
const RECENT_LOGIN_MS = 10 * 60_000

/** Returns the subjects of recent logins, whose session limit the previous owner of a shard may not have enforced. */
const recentSubjects = async (
  runtime: ListContext & { readonly logins: Logins },
  isOver: () => boolean,
): Promise<ReadonlySet<string>> => {
  const { store, settings, logins } = runtime
  const { clock } = settings.ports
  const cursor = store.index.openFeed(Math.max(0, store.committed - RECENT_COMMITS))
  const keys: SessionKey[] = []
  for (let next = store.index.nextInFeed(cursor); next; next = store.index.nextInFeed(cursor)) keys.push(next.key)
  store.index.closeFeed(cursor)
  const subjects = new Set<string>()
  for (const [index, key] of keys.entries()) {
    if (index % RECORDS_PER_TICK === 0) await yieldToLoop(clock)
    if (isOver()) break
    store.readAhead(keys, index)
    const reading = await store.readCommitted(key, 'scan')
    const login = reading.state === 'held' && reading.record.kind === 'live' && reading.record.identity?.authentication
    const subject = login && login.stamp.time > clock.now() - RECENT_LOGIN_MS && logins.decodeLogin(login).subject
    if (subject) subjects.add(subject)
  }
  return subjects
}

/**
 * Gives access to the most recently written sessions.
 * @param openRuntime returns the runtime, and throws once the replica is closed
 */
export const recentActivity = (
  openRuntime: () => ListContext & { readonly logins: Logins },
  isOver: () => boolean,
) => ({
  subjects: async () => recentSubjects(openRuntime(), isOver),
  sessions: (before: number, count: number) => openRuntime().store.index.latestLive(before, count),
})
