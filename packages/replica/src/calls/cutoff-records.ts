/**
 * Fetches a session from other regions together with the *cutoffs* that can end it. A cutoff is a separate record that
 * ends all earlier sessions of a subject, so a region can have it without having the session.
 */
import type { QuorumTally, SessionKey } from '@sojourn/core/internal'
import { cutoffKey, providerSessionOf, verdictOf, withFailure } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Runtime } from '../runtime.js'

/** Returns the keys of the cutoffs for the session's subject, and for its session at an identity provider. */
const cutoffKeysOf = async (store: RecordStore, key: SessionKey): Promise<readonly SessionKey[]> => {
  const reading = await store.read(key)
  if (reading.state !== 'held' || reading.record.kind !== 'live') return []
  const { record } = reading
  const scopes = [record.identity?.authentication?.subject, providerSessionOf(record)]
  return scopes.filter((scope) => scope !== undefined).map(cutoffKey)
}

/**
 * Fetches a session and its cutoffs, including those that only the fetched session reveals.
 * @param fetchRecord fetches one record from other regions into the store
 */
export const fetchWithCutoffs = async (
  store: RecordStore,
  key: SessionKey,
  fetchRecord: (key: SessionKey) => Promise<void>,
): Promise<void> => {
  const knownCutoffs = await cutoffKeysOf(store, key)
  await Promise.all([key, ...knownCutoffs].map(fetchRecord))
  const cutoffs = await cutoffKeysOf(store, key)
  await Promise.all(cutoffs.filter((cutoff) => !knownCutoffs.includes(cutoff)).map(fetchRecord))
}

/**
 * Merges the replicas of a session and its cutoffs from `need` regions. Returns the tally of the first record that has
 * missed its quorum, if any has.
 * @throws OVERLOADED
 */
export const fetchFromQuorum = async (
  { store, clock, reads, links, settings }: Runtime,
  key: SessionKey,
  need: number,
  timeoutMs: number,
  caller: object | undefined,
): Promise<QuorumTally> => {
  let outcome: QuorumTally | undefined
  const hasMissed = () => outcome !== undefined && verdictOf(outcome) !== 'met'
  await fetchWithCutoffs(store, key, async (recordKey) => {
    if (hasMissed()) return
    const deadline = clock.monotonic() + timeoutMs
    let tally!: QuorumTally
    await links.syncTracker.waits.askUntil(deadline, async () => {
      tally = await reads.askRegions(recordKey, need, Math.max(0, deadline - clock.monotonic()), caller)
      return verdictOf(tally) === 'met'
    })
    // A tally that is still open has timed out, so the silent regions have failed.
    if (verdictOf(tally) === 'open') tally = [...settings.peers.keys()].reduce(withFailure, tally)
    if (!hasMissed()) outcome = tally
  })
  return outcome!
}
