/** Scans the records of a store without blocking the event loop. Listings, `endAll` and digests are built on it. */
import type { SessionKey, StoredSession } from '@sojourn/core/internal'
import { expiresAt, yieldToLoop } from '@sojourn/core/internal'
import type { RecordRead } from '@sojourn/store'
import type { ReplicaContext } from './context.js'
import type { Logins } from './subjects/logins.js'
import type { Subjects } from './subjects/subjects.js'

const RECORDS_PER_TICK = 64
const RECORDS_PER_BATCH = 4 * RECORDS_PER_TICK

/**
 * Yields the records that exist when the scan starts, ordered by key. A `slice` limits it to keys with that first byte.
 * @param isOver returns true to stop, for example because the store is closed
 */
export const scanRecords = async function* (
  { store, clock }: ReplicaContext,
  slice?: number,
  isOver = () => false,
): AsyncGenerator<readonly [SessionKey, RecordRead]> {
  for (const keys of store.index.keysInBatches(RECORDS_PER_BATCH, slice))
    for (const [index, key] of keys.entries()) {
      // Yield before the first record too, because most slices have fewer records than a tick.
      if (index % RECORDS_PER_TICK === 0) await yieldToLoop(clock)
      if (!isOver()) await store.loadAhead(keys, index)
      if (isOver()) return
      yield [key, await store.readCommitted(key, 'scan')]
    }
}

interface ListContext extends ReplicaContext {
  readonly subjects: Subjects
  readonly logins: Logins
}

/** Yields every live session with its data. */
export const listSessions = async function* (context: ListContext): AsyncIterable<StoredSession> {
  const { store, clock, subjects } = context
  for await (const [key, reading] of scanRecords(context)) {
    if (reading.state !== 'held' || !subjects.isLive(key, reading.record, clock.now())) continue
    const { createdAt } = reading.record.limit
    yield { handle: key, data: store.viewOf(reading)!.data, createdAt, expiresAt: expiresAt(reading.record) }
  }
}

/** Lists the keys of the live sessions whose first byte is `slice`. */
export const liveKeysIn = async (context: ListContext, slice: number): Promise<SessionKey[]> => {
  const { clock, subjects } = context
  const liveKeys: SessionKey[] = []
  for await (const [key, reading] of scanRecords(context, slice))
    if (reading.state === 'held' && subjects.isLive(key, reading.record, clock.now())) liveKeys.push(key)
  return liveKeys
}

/** How many of the latest commits are searched for recent logins, and how old such a login may be. */
const RECENT_COMMITS = 4_096
const RECENT_LOGIN_MS = 10 * 60_000

/** Returns the subjects of recent logins, whose session limit the previous owner of a shard may not have enforced. */
const recentSubjects = async (
  { store, clock, logins }: ListContext,
  isOver: () => boolean,
): Promise<ReadonlySet<string>> => {
  const cursor = store.index.openFeed(Math.max(0, store.committed - RECENT_COMMITS))
  const keys: SessionKey[] = []
  for (let next = store.index.nextInFeed(cursor); next; next = store.index.nextInFeed(cursor)) keys.push(next.key)
  store.index.closeFeed(cursor)
  const subjects = new Set<string>()
  for (const [index, key] of keys.entries()) {
    if (index % RECORDS_PER_TICK === 0) await yieldToLoop(clock)
    if (!isOver()) await store.loadAhead(keys, index)
    if (isOver()) break
    const reading = await store.readCommitted(key, 'scan')
    const login = reading.state === 'held' && reading.record.kind === 'live' && reading.record.identity?.authentication
    const subject = login && login.timestamp.time > clock.now() - RECENT_LOGIN_MS && logins.decodeLogin(login).subject
    if (subject) subjects.add(subject)
  }
  return subjects
}

/**
 * Gives access to the most recently written sessions.
 * @param openRuntime returns the runtime, and throws once the replica is closed
 */
export const recentActivity = (openRuntime: () => ListContext, isOver: () => boolean) => ({
  subjects: async () => recentSubjects(openRuntime(), isOver),
  sessions: (before: number, count: number) => openRuntime().store.index.latestLive(before, count),
})
