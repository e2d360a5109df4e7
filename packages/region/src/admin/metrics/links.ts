/** Metrics of the links of a replica, by peer. */

import type { LinkStatus } from '@sojourn/wire'
import type { OwnShards } from '../own-shards.js'
import type { Aggregator, Instruments } from './instruments.js'
import { CONNECTION_FAULTS, PEER_CODES, withZeros } from './labels.js'

const REASONS_OF_FAILURES = [...CONNECTION_FAULTS, ...PEER_CODES]

export const readLinks = (instruments: Instruments, replica: OwnShards): void => {
  const links = () => Object.entries(replica.snapshot().links)
  const each = (name: string, help: string, read: (link: LinkStatus) => number | undefined, by?: Aggregator) =>
    instruments.gauge(
      name,
      help,
      (set) => {
        for (const [peer, link] of links()) {
          const value = read(link)
          if (value !== undefined) set({ peer }, value)
        }
      },
      by,
    )
  each('sojourn_link_up', '1 if the peer is linked, else 0', ({ state }) => (state === 'down' ? 0 : 1), 'min')
  each('sojourn_link_live', '1 if the link is in step, else 0', ({ state }) => (state === 'live' ? 1 : 0), 'min')
  each(
    'sojourn_link_lag_seconds',
    'Age of the oldest commit that a peer has not acknowledged',
    ({ lag }) => lag / 1_000,
    'max',
  )
  each('sojourn_link_unacked_commits', 'Commits that a peer has not acknowledged', ({ unacked }) => unacked)
  each('sojourn_link_to_receive_commits', 'Commits of a peer that have not arrived here', ({ toReceive }) => toReceive)
  each(
    'sojourn_link_rtt_seconds',
    'Round-trip time of a link, in seconds',
    ({ rtt }) => (rtt === undefined ? undefined : rtt / 1_000),
    'max',
  )
  each(
    'sojourn_link_clock_skew_seconds',
    'Seconds that the clock of a peer is ahead',
    ({ skew }) => skew / 1_000,
    'average',
  )
  each(
    'sojourn_link_differing_options',
    'Options that must be the same in all regions, and differ at the peer',
    ({ differingOptions }) => differingOptions?.length,
    'max',
  )
  each('sojourn_link_buffered_bytes', 'Bytes that wait for the socket of a link', ({ bufferedBytes }) => bufferedBytes)
  instruments.total('sojourn_link_bytes_total', 'Bytes of link frames, by peer and direction', (set) => {
    for (const [peer, { bytes }] of links()) {
      set({ peer, direction: 'sent' }, bytes.sent)
      set({ peer, direction: 'received' }, bytes.received)
    }
  })
  instruments.total('sojourn_link_failures_total', 'Links that failed or were lost, by peer and reason', (set) => {
    for (const [peer, { failures }] of links())
      for (const [reason, count] of withZeros(REASONS_OF_FAILURES, failures)) set({ peer, reason }, count)
  })
}
