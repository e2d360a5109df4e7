/** Metrics of a replica: session events, holdings and traffic. */
import { endedSessionsOf } from '../joined-status.js'
import type { OwnShards } from '../own-shards.js'
import type { Instruments } from './instruments.js'
import { EXPIRY_CAUSES, ORIGINS, PEER_CODES, REASONS, withZeros } from './labels.js'

export const countEvents = (instruments: Instruments, replica: OwnShards) => {
  const byOrigin = (name: string, help: string) => instruments.counter(name, `${help}, by origin`, { origin: ORIGINS })
  const created = byOrigin('sojourn_sessions_created_total', 'Sessions created')
  const updated = byOrigin('sojourn_sessions_updated_total', 'Commits that changed session data')
  const elevated = byOrigin('sojourn_sessions_elevated_total', 'Logins, which give a session a subject and a new id')
  const rotated = byOrigin('sojourn_sessions_rotated_total', 'Sessions that were given a new id')
  const ended = instruments.counter('sojourn_sessions_ended_total', 'Sessions ended, by reason and origin', {
    reason: REASONS,
    origin: ORIGINS,
  })
  const expired = instruments.counter('sojourn_sessions_expired_total', 'Sessions expired, by cause', {
    cause: EXPIRY_CAUSES,
  })
  instruments.total(
    'sojourn_sessions_expired_young_total',
    'Sessions that expired younger than twice their idle timeout',
    () => replica.snapshot().totals.expiredYoung ?? 0,
  )
  const origin = (from: string) => (from === 'local' ? 'local' : 'remote')
  replica.on('created', (event) => created.inc({ origin: origin(event.origin) }))
  replica.on('updated', (event) => updated.inc({ origin: origin(event.origin) }))
  replica.on('elevated', (event) => elevated.inc({ origin: origin(event.origin) }))
  replica.on('rotated', (event) => rotated.inc({ origin: origin(event.origin) }))
  replica.on('ended', (event) => ended.inc({ reason: event.reason, origin: origin(event.origin) }))
  replica.on('expired', (event) => expired.inc({ cause: event.cause }))
  return { created, ended, expired }
}

/** Records, memory and queues. */
export const readUsage = (instruments: Instruments, replica: OwnShards): void => {
  const status = () => replica.snapshot()
  instruments.gauge(
    'sojourn_shards',
    'Shards that this process runs, of all shards of the region',
    () => replica.shards,
  )
  instruments.gauge('sojourn_sessions', 'Records held, by state: live, expired (not yet purged), ended', (set) => {
    const { sessions, expired } = status()
    set({ state: 'live' }, sessions)
    set({ state: 'expired' }, expired)
    set({ state: 'ended' }, endedSessionsOf(status()))
  })
  instruments.gauge(
    'sojourn_format',
    'The earliest format of the shards that this process runs',
    () => status().format?.current,
    'min',
  )
  instruments.gauge(
    'sojourn_move_progress',
    'The share of the records that a move or split has copied, by its state. No series without one',
    (set) => {
      const { state, copied = 0, total = 0 } = replica.move ?? {}
      if (state) set({ state }, total > 0 ? copied / total : Number(state !== 'waiting' && state !== 'copying'))
    },
    'max',
  )
  instruments.gauge('sojourn_tombstones', 'Tombstones of ended sessions', () => endedSessionsOf(status()))
  instruments.gauge(
    'sojourn_cutoffs',
    'Subjects of whom an end of all sessions is remembered',
    () => status().cutoffs ?? 0,
    'max',
  )
  instruments.gauge('sojourn_cache_entries', 'Sessions kept in memory', () => status().cache.entries)
  instruments.gauge('sojourn_memory_bytes', 'Encoded bytes kept in memory, by purpose', (set) => {
    const { cache, recentBytes, store } = status()
    set({ what: 'cache' }, cache.bytes)
    set({ what: 'recent' }, recentBytes)
    set({ what: 'index' }, store.indexBytes)
    set({ what: 'uncheckpointed' }, store.uncheckpointed.bytes)
  })
  instruments.total(
    'sojourn_cache_requests_total',
    'Calls that found their record in memory (hit) or not (miss)',
    (set) => {
      const { hits, misses } = status().cache
      set({ result: 'hit' }, hits)
      set({ result: 'miss' }, misses)
    },
  )
  instruments.gauge('sojourn_pending', 'Pending commits, quorum writes and quorum reads, by what', (set) => {
    for (const [what, count] of Object.entries(status().pending)) set({ what }, count)
  })
}

/** Commits, refused items, repairs and catch-ups. */
export const readTraffic = (instruments: Instruments, replica: OwnShards): void => {
  const status = () => replica.snapshot()
  instruments.total('sojourn_commits_total', 'Commits from calls and from peers', () => status().totals.commits)
  instruments.total('sojourn_refused_total', 'Peer connections and frames that were refused, by code', (set) => {
    for (const [code, count] of withZeros(PEER_CODES, status().totals.refused)) set({ code }, count)
  })
  instruments.total(
    'sojourn_refused_items_total',
    'Invalid items from peers that were left out, such as leases stamped far ahead',
    () => status().totals.refusedItems,
  )
  instruments.gauge(
    'sojourn_clock_trusted',
    '0 if the wall clock jumped or most regions disagree with it, else 1',
    () => (status().clock.isTrusted ? 1 : 0),
    'min',
  )
  instruments.total('sojourn_repairs_total', 'Records repaired, by cause', (set) => {
    for (const [cause, count] of Object.entries(status().totals.repaired)) set({ cause }, count)
  })
  instruments.total(
    'sojourn_sessions_reused_total',
    'Superseded ids that were shown after their grace',
    () => status().totals.reused ?? 0,
  )
  instruments.total(
    'sojourn_conflicts_total',
    'Edits that concurrent writes overwrote or dropped',
    () => status().totals.conflicts ?? 0,
  )
  instruments.total(
    'sojourn_corrupt_records_total',
    'Records that failed their checksum',
    () => status().totals.corrupt,
  )
  instruments.total('sojourn_catch_ups_total', 'Catch-ups served from disk, by kind', (set) => {
    const { catchUps, fullCatchUps } = status().totals
    set({ kind: 'full' }, fullCatchUps)
    set({ kind: 'partial' }, catchUps - fullCatchUps)
  })
}
