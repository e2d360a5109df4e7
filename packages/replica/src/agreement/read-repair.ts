/**
 * Read repair: merges single records between regions, for quorum reads and lookups. A peer sends `ask` with the version
 * of its record, and gets a `tell` with our record if that differs. It merges ours. After a quorum read, it sends the
 * result back if we lack part of it.
 */
import { decodeRecord, recordVersion, type SessionKey } from '@sojourn/core/internal'
import type { JournaledRead } from '@sojourn/store'
import type { RecordReply, Records, VersionQuery, VersionReply } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import type { Peer } from '../peering/peer.js'
import type { Intake } from '../peering/receiving/intake.js'
import { recordItem } from '../peering/sending/segments.js'

export interface ReadRepairContext extends ReplicaContext {
  readonly intake: Intake
}

/** The version of a record; undefined if there is none or it cannot be read. */
export const versionOf = (stored: JournaledRead): string | undefined =>
  stored.state === 'held' ? recordVersion(stored.record) : undefined

/** Answers a peer's question, with our record if it differs from the peer's version. */
export const answerQuestion = async (
  { store }: ReplicaContext,
  query: Omit<VersionQuery, 'type'>,
): Promise<VersionReply> => {
  const { request, key, version } = query
  const stored = await store.journaled(key)
  const reply = (what: VersionReply['what'], record?: Uint8Array): VersionReply => ({
    type: 'tell',
    request,
    what,
    record,
  })
  // An unverified record must not count toward a quorum, but it may have writes that the peer lacks.
  if (store.unverified.findingOf(key) !== undefined)
    return reply('corrupt', stored.state === 'held' ? stored.encoded : undefined)
  if (stored.state !== 'held') return reply(stored.state === 'corrupt' ? 'corrupt' : 'none')
  return versionOf(stored) === version ? reply('same') : reply('record', stored.encoded)
}

/**
 * Merges the record in a peer's answer. Returns false if it was skipped. A `copy` counts as a part of the peer's feed
 * that has come early, so that our own feed does not carry it back.
 */
const mergeRecord = async (
  intake: Intake,
  { region, feed }: Peer,
  key: SessionKey,
  reply: VersionReply | RecordReply,
): Promise<boolean> => {
  if (reply.type === 'tell') return (await intake.mergeRecords([{ key, record: reply.record! }], region)) === 0
  const origin = { feed, sequence: reply.through }
  const items = [recordItem(key, reply.record)]
  const { writes, refusedKeys } = await intake.applyItems({ region, items, origin, arrival: 'ahead' })
  await Promise.all(writes)
  return refusedKeys.length === 0
}

interface MergedAnswer {
  /** True if this region has skipped the peer's record. */
  readonly isSkipped: boolean
  /** Our record, if the peer's record differs from it. */
  readonly repair?: Records
}

/** Merges a peer's answer, and waits for the journal. */
export const mergeAnswer = async (
  { store, intake, totals }: ReadRepairContext,
  peer: Peer,
  key: SessionKey,
  reply: VersionReply | RecordReply,
): Promise<MergedAnswer> => {
  if (reply.type === 'tell' && reply.what === 'same') return { isSkipped: false }
  let isSkipped = false
  const theirVersion = reply.record && recordVersion(decodeRecord(reply.record))
  if (reply.record) {
    const versionBefore = versionOf(await store.journaled(key))
    isSkipped = !(await mergeRecord(intake, peer, key, reply))
    if (versionOf(await store.journaled(key)) !== versionBefore) totals.repaired.read++
  }
  const stored = await store.journaled(key)
  if (stored.state !== 'held' || versionOf(stored) === theirVersion) return { isSkipped }
  return { isSkipped, repair: { type: 'records', records: [{ key, record: stored.encoded }], absent: [] } }
}
