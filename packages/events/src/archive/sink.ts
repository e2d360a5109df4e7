/** The event sink that writes ended sessions to the archive, and deletes entries older than the option `keep`. */
import { ARCHIVE_OPTIONS, ARCHIVED_TYPES, type EventSink, settingsReader, type Timer } from '@sojourn/core/internal'
import { createSink, type Destination } from '../sinks/destination.js'
import type { ArchiveOptions } from '../sinks/options.generated.js'
import { connectStore, erasureHash } from './archive.js'
import { type ArchiveEntry, type ArchiveStore, entriesOf } from './store.js'

const PRUNE_INTERVAL_MS = 60_000
/** A jump of the clock counts only after this many intervals, because a deletion cannot be undone. */
const JUMP_GRACE_INTERVALS = 10

/** Returns the entries whose subject (user) was erased after the session logged in. */
const findErased = async (entries: readonly ArchiveEntry[], store: ArchiveStore): Promise<ArchiveEntry[]> => {
  const withSubject = entries.filter(({ subject }) => subject !== undefined)
  if (withSubject.length === 0) return []
  const hashes = withSubject.map(({ subject }) => erasureHash(subject!))
  const erasures = new Map((await store.findErasures([...new Set(hashes)])).map(({ hash, time }) => [hash, time]))
  return withSubject.filter(({ auth, createdAt, time }, index) => {
    const erasedAt = erasures.get(hashes[index]!)
    return erasedAt !== undefined && new Date(auth?.time ?? createdAt ?? time) <= erasedAt
  })
}

/** Inserts entries, except those of erased subjects. */
export const writeEntries = async (entries: readonly ArchiveEntry[], store: ArchiveStore): Promise<void> => {
  const erased = new Set(await findErased(entries, store))
  const remaining = entries.filter((entry) => !erased.has(entry))
  if (remaining.length === 0) return
  await store.insert(remaining)
  // An erasure may have run during the insert. `Archive.forget` records an erasure before it deletes, so either it has
  // deleted these entries, or this second check sees it.
  for (const subject of new Set((await findErased(remaining, store)).map((entry) => entry.subject!)))
    await store.erase(subject)
}

/** Deletes old entries now, and then periodically in the background, even while no session ends. */
const startPruning = async (store: ArchiveStore, keepMs: number, destination: Destination): Promise<void> => {
  const { clock } = destination
  let timer: Timer | undefined
  destination.addResource(undefined, () => timer?.cancel())
  let offsets: number[] = []
  const prune = async (isContinued = false): Promise<void> => {
    if (!isContinued) offsets = [...offsets.slice(-JUMP_GRACE_INTERVALS), clock.now() - clock.monotonic()]
    const hasMore = await store.prune(new Date(Math.round(clock.monotonic() + Math.min(...offsets)) - keepMs))
    destination.checkOpen()
    // A failure closes the connection. The next batch then reopens the sink, and reports the error if it persists.
    timer = clock.after(hasMore ? 1 : PRUNE_INTERVAL_MS, () => prune(hasMore).catch(() => destination.close()))
  }
  await prune()
}

/**
 * Creates the sink behind the `archive` option of a region. With that option, an expired session is purged from the
 * disk only once it is archived. If you list the sink in `events` instead, garbage collection does not wait for it.
 * @example archiveSink({ to: 'postgres://audit@db.example.net/shop', keep: '90d', data: ['/user'] })
 * @throws INVALID_OPTION
 */
export const archiveSink = (options: ArchiveOptions): EventSink => {
  const { to, keep, data } = settingsReader(ARCHIVE_OPTIONS, 'archive')(options)
  return createSink('archive', 'the archive', { types: ARCHIVED_TYPES, data }, async (destination) => {
    const store = await connectStore(to, destination)
    await store.create()
    if (keep !== undefined) await startPruning(store, keep, destination)
    return (events) => writeEntries(events.flatMap(entriesOf), store)
  })
}
