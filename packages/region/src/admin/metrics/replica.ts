/** Registers the metrics that come from this process's shards: sessions, memory, replication, links and event sinks. */
import { CONNECTION_FAULTS, END_REASONS } from '@sojourn/core/internal'
import { conditionOf, isLinkOpen, type LinkCondition, type LinkStatus, type SinkStatus } from '@sojourn/wire'
import { endedSessionsOf } from '../joined-status.js'
import type { OwnShards } from '../own-shards.js'
import { type Aggregator, byLabel, type Instruments } from './instruments.js'
import { PEER_CODES, withZeros } from './labels.js'

const ORIGINS = ['local', 'remote']

export const addSessionCounters = (instruments: Instruments, ownShards: OwnShards) => {
  const origin = (from: string) => (from === 'local' ? 'local' : 'remote')
  const countByOrigin = (kind: 'created' | 'updated' | 'elevated' | 'rotated', name: string, help: string) => {
    const counter = instruments.counter(name, `${help}, by origin`, { origin: ORIGINS })
    ownShards.on(kind, (event) => counter.inc({ origin: origin(event.origin) }))
    return counter
  }
  const created = countByOrigin('created', 'sojourn_sessions_created_total', 'Sessions created')
  countByOrigin('updated', 'sojourn_sessions_updated_total', 'Commits that changed session data')
  countByOrigin('elevated', 'sojourn_sessions_elevated_total', 'Logins, which give a session a subject and a new id')
  countByOrigin('rotated', 'sojourn_sessions_rotated_total', 'Sessions that were given a new id')
  const ended = instruments.counter('sojourn_sessions_ended_total', 'Sessions ended, by reason and origin', {
    reason: END_REASONS,
    origin: ORIGINS,
  })
  const expired = instruments.counter('sojourn_sessions_expired_total', 'Sessions expired, by cause', {
    cause: ['idle', 'absolute'],
  })
  ownShards.on('ended', (event) => ended.inc({ reason: event.reason, origin: origin(event.origin) }))
  ownShards.on('expired', (event) => expired.inc({ cause: event.cause }))
  return { created, ended }
}

/** Registers the metrics of records, memory and queues. */
export const addUsageMetrics = (instruments: Instruments, ownShards: OwnShards): void => {
  const status = () => ownShards.snapshot()
  const shardCount = () => ownShards.region.replicas.size
  instruments.gauge('sojourn_shards', 'Shards that this process runs, of all shards of the region', shardCount)
  instruments.gauge('sojourn_sessions', 'Records held, by state: live, expired (not yet purged), ended', (set) => {
    const { sessions, expired } = status()
    set({ state: 'live' }, sessions)
    set({ state: 'expired' }, expired)
    set({ state: 'ended' }, endedSessionsOf(status()))
  })
  instruments.gauge(
    'sojourn_move_progress',
    'The share of the records that a move or split has copied, by its state. No series without one',
    (set) => {
      const { state, copied = 0, total = 0 } = ownShards.region.move ?? {}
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
    set({ what: 'cache' }, cache.bytes + (store.rowCacheBytes ?? 0))
    set({ what: 'recent' }, recentBytes)
    set({ what: 'index' }, store.indexBytes)
    set({ what: 'uncheckpointed' }, store.uncheckpointed.bytes)
  })
  const memory = () => ownShards.region.status().memory
  instruments.gauge('sojourn_memory_budget_bytes', 'The option memory', () => memory().budgetBytes)
  instruments.gauge(
    'sojourn_memory_held_bytes',
    'Estimated bytes that count against that budget',
    () => memory().heldBytes,
  )
  instruments.total(
    'sojourn_cache_requests_total',
    'Calls that found their record in memory (hit) or not (miss)',
    byLabel('result', () => ({ hit: status().cache.hits, miss: status().cache.misses })),
  )
  instruments.gauge(
    'sojourn_pending',
    'Pending commits, quorum writes and quorum reads, by what',
    byLabel('what', () => status().pending),
  )
}

const TOTALS = [
  ['commits', 'sojourn_commits_total', 'Commits from calls and from peers'],
  [
    'refusedItems',
    'sojourn_refused_items_total',
    'Invalid items from peers that were left out, such as renewals with timestamps far ahead',
  ],
  [
    'expiredYoung',
    'sojourn_sessions_expired_young_total',
    'Sessions that expired younger than twice their idle timeout',
  ],
  ['reused', 'sojourn_sessions_reused_total', 'Superseded ids that were shown after their grace'],
  ['conflicts', 'sojourn_conflicts_total', 'Edits that concurrent writes overwrote or dropped'],
  ['corrupt', 'sojourn_corrupt_records_total', 'Records that failed their checksum'],
] as const

/** Registers the metrics of commits, refused items, repairs and catch-ups. */
export const addTrafficMetrics = (instruments: Instruments, ownShards: OwnShards): void => {
  const status = () => ownShards.snapshot()
  for (const [field, name, help] of TOTALS) instruments.total(name, help, () => status().totals[field] ?? 0)
  instruments.total('sojourn_refused_total', 'Peer connections and frames that were refused, by code', (set) => {
    for (const [code, count] of withZeros(PEER_CODES, status().totals.refused)) set({ code }, count)
  })
  instruments.gauge(
    'sojourn_storage_writable',
    '0 while the storage is full or refuses writes, else 1',
    () => (status().isRefusingWrites ? 0 : 1),
    'min',
  )
  instruments.gauge(
    'sojourn_storage_loss_timestamp_seconds',
    'When the opening of the store found a table or another part lost, else 0',
    () => (status().lossFoundAt ?? 0) / 1_000,
    'max',
  )
  instruments.gauge(
    'sojourn_clock_trusted',
    '0 if the wall clock jumped or most regions disagree with it, else 1',
    () => (status().clock.isTrusted ? 1 : 0),
    'min',
  )
  instruments.total(
    'sojourn_repairs_total',
    'Records repaired, by cause',
    byLabel('cause', () => status().totals.repaired),
  )
  instruments.total('sojourn_catch_ups_total', 'Catch-ups served from disk, by kind', (set) => {
    const { catchUps, fullCatchUps } = status().totals
    set({ kind: 'full' }, fullCatchUps)
    set({ kind: 'partial' }, catchUps - fullCatchUps)
  })
}

/** The status has milliseconds where a name says seconds. */
const LINK_GAUGES = [
  ['lag', 'sojourn_link_lag_seconds', 'Age of the oldest commit that a peer has not acknowledged', 'max'],
  ['unacked', 'sojourn_link_unacked_commits', 'Commits that a peer has not acknowledged', 'sum'],
  ['unackedBytes', 'sojourn_link_unacked_bytes', 'Approximate bytes that a peer has not acknowledged', 'sum'],
  ['toReceive', 'sojourn_link_to_receive_commits', 'Commits of a peer that have not arrived here', 'sum'],
  ['toReceiveBytes', 'sojourn_link_to_receive_bytes', 'Approximate bytes of a peer that have not arrived here', 'sum'],
  [
    'receiveLag',
    'sojourn_link_receive_lag_seconds',
    'Age of the oldest commit of a peer that has not arrived here',
    'max',
  ],
  ['rtt', 'sojourn_link_rtt_seconds', 'Round-trip time of a link, in seconds', 'max'],
  ['bufferedBytes', 'sojourn_link_buffered_bytes', 'Bytes that wait for the socket of a link', 'sum'],
] as const

export const addLinkMetrics = (instruments: Instruments, ownShards: OwnShards): void => {
  const links = () => ownShards.snapshot().links
  const peerGauge = (
    name: string,
    help: string,
    read: (link: LinkStatus) => number | undefined,
    aggregator?: Aggregator,
  ) => instruments.gauge(name, help, byLabel('peer', links, read), aggregator)
  const isIn = (condition: LinkCondition) => (link: LinkStatus) => Number(conditionOf(link) === condition)
  peerGauge(
    'sojourn_link_up',
    '1 if the peer is linked or relayed, else 0',
    ({ state }) => Number(state !== 'down'),
    'min',
  )
  peerGauge('sojourn_link_live', '1 if the link is live, else 0', isIn('live'), 'min')
  peerGauge(
    'sojourn_link_relayed',
    '1 if a third region relays the peer, else 0',
    ({ state }) => Number(state === 'relayed'),
    'max',
  )
  peerGauge('sojourn_link_stalled', '1 if a catch-up makes no progress, else 0', isIn('stalled'), 'max')
  peerGauge(
    'sojourn_link_clock_skew_seconds',
    'Seconds that the clock of a linked peer is ahead',
    (link) => (isLinkOpen(link) ? link.skew / 1_000 : undefined),
    'average',
  )
  for (const [field, name, help, aggregator] of LINK_GAUGES) {
    const unit = name.endsWith('_seconds') ? 1_000 : 1
    peerGauge(name, help, (link) => link[field] && link[field] / unit, aggregator)
  }
  peerGauge(
    'sojourn_link_differing_options',
    'Options that must be the same in all regions, and differ at the peer',
    ({ differingOptions }) => differingOptions?.length,
    'max',
  )
  instruments.gauge(
    'sojourn_journal_backlog_bytes',
    'Bytes of commits that the journal keeps for the slowest peer',
    () => ownShards.snapshot().store.backlogBytes ?? 0,
  )
  instruments.gauge(
    'sojourn_body_bytes',
    'Bytes of large sessions in a directory of format 6: live, or dead until the next sweep',
    (set) => {
      const { bodies } = ownShards.snapshot().store
      if (bodies === undefined) return
      set({ state: 'live' }, bodies.liveBytes)
      set({ state: 'dead' }, bodies.deadBytes)
    },
  )
  instruments.total('sojourn_link_bytes_total', 'Bytes of link frames, by peer and direction', (set) => {
    for (const [peer, { bytes }] of Object.entries(links())) {
      set({ peer, direction: 'sent' }, bytes.sent)
      set({ peer, direction: 'received' }, bytes.received)
    }
  })
  instruments.total('sojourn_link_failures_total', 'Links that failed or were lost, by peer and reason', (set) => {
    for (const [peer, { failures }] of Object.entries(links()))
      for (const [reason, count] of withZeros([...CONNECTION_FAULTS, ...PEER_CODES], failures))
        set({ peer, reason }, count)
  })
}

const SINK_TOTALS = [
  ['delivered', 'sojourn_sink_delivered_total', 'Events that a sink has confirmed'],
  ['failures', 'sojourn_sink_failures_total', 'Attempts to open a sink or to send a batch that failed'],
  ['deadLetters', 'sojourn_sink_dead_letters_total', 'Events that a sink has rejected for good'],
  ['gaps', 'sojourn_sink_gaps_total', 'Times that a sink fell so far behind that events were dropped'],
] as const

const ARCHIVE_DELAYS = [
  ['purgeDelayMs', 'sojourn_archive_purge_delay_seconds', 'How long garbage collection has waited for the archive'],
  ['maxPurgeDelayMs', 'sojourn_archive_max_purge_delay_seconds', 'The setting archive.maxPurgeDelay'],
] as const

export const addSinkMetrics = (instruments: Instruments, ownShards: OwnShards): void => {
  const sinks = () => ownShards.snapshot().events?.sinks ?? {}
  const archive = () => ownShards.snapshot().events?.archive
  const bySink = (read: (status: SinkStatus) => number) => byLabel('sink', sinks, read)
  for (const [field, name, help] of SINK_TOTALS) {
    const total = bySink((status) => status[field])
    instruments.total(name, help, total)
  }
  const isUp = bySink(({ lastError }) => Number(lastError === undefined))
  const lag = bySink(({ lagMs = 0 }) => lagMs / 1_000)
  instruments.gauge('sojourn_sink_up', '0 while a sink fails, else 1', isUp, 'min')
  instruments.gauge('sojourn_sink_lag_seconds', 'Age of the oldest commit that a sink has not received', lag, 'max')
  for (const [field, name, help] of ARCHIVE_DELAYS)
    instruments.gauge(name, help, () => (archive()?.[field] ?? 0) / 1_000, 'max')
  instruments.total(
    'sojourn_archive_missed_total',
    'Sessions purged before they were archived',
    () => archive()?.purgedUnarchived ?? 0,
  )
}
