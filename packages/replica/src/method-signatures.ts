/** The parameters of a replica's methods beyond the session calls, so that they refuse other arguments. */
import { type LenientParameter, type MethodSignatures, synchronous } from '@sojourn/core/internal'
import { DIGEST_SLICES } from '@sojourn/wire'

const PEER: LenientParameter = {
  name: 'region',
  allowed: 'the name of a peer',
  takes: (value) => typeof value === 'string',
}

const asNumber = (value: unknown): number =>
  typeof value === 'number' || typeof value === 'string' || value instanceof Date ? Number(value) : Number.NaN

const SLICE: LenientParameter = {
  name: 'slice',
  allowed: `a number from 0 to ${DIGEST_SLICES - 1}, or nothing for all records`,
  takes: (value) => value === undefined || (asNumber(value) >= 0 && asNumber(value) < DIGEST_SLICES),
}

const AS_OF: LenientParameter = {
  name: 'asOf',
  allowed: 'milliseconds since the epoch, or nothing for now',
  takes: (value) => value === undefined || !Number.isNaN(asNumber(value)),
}

/** A region has most of these methods, too. */
export const REPLICA_SIGNATURES: MethodSignatures = {
  isCaughtUp: { parameters: [], advice: 'It answers for all peers, and does not wait' },
  on: synchronous(['event', 'listener']),
  off: synchronous(['event', 'listener']),
  isolate: synchronous([], 'It closes the links to all peers. To cut off one region, call isolate() there'),
  rejoin: synchronous([], 'It restores the links to all peers'),
  compareDigests: { parameters: [] },
  digest: { parameters: [SLICE, AS_OF] },
  versions: { parameters: [SLICE, AS_OF] },
  rekey: { parameters: ['encryption'] },
  rows: synchronous(),
  addPeer: synchronous(['region', 'url']),
  removePeer: synchronous([PEER]),
}
