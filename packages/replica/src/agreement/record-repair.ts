/**
 * Repairs single records between regions, for quorum reads and lookups. A peer sends `ask` with the version of its
 * record, and gets a `tell` with our record if that differs. It merges ours, and sends the result back if we lack part
 * of it.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { decodeRecord, recordVersion } from '@sojourn/core/internal'
import type { JournaledRead } from '@sojourn/store'
import type { Records, VersionQuery, VersionReply } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import type { Intake } from '../peering/receiving/intake.js'

export interface RepairContext extends ReplicaContext {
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

/** Merges a peer's answer, and waits for the journal. Returns the merged record if the peer's copy lacks anything. */
export const mergeAnswer = async (
  { store, settings, intake, totals }: RepairContext,
  region: string,
  key: SessionKey,
  reply: VersionReply,
): Promise<Records | undefined> => {
  if (reply.what === 'same') return undefined
  let theirVersion: string | undefined
  if (reply.record) {
    theirVersion = recordVersion(decodeRecord(reply.record, settings.limits))
    const versionBefore = versionOf(await store.journaled(key))
    await intake.mergeRecords([{ key, record: reply.record }], region)
    if (versionOf(await store.journaled(key)) !== versionBefore) totals.repaired.read++
  }
  const stored = await store.journaled(key)
  if (stored.state !== 'held' || versionOf(stored) === theirVersion) return undefined
  totals.repaired.read++
  return { type: 'records', records: [{ key, record: stored.encoded }], absent: [] }
}
