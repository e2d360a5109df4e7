/** The invariants of a commit. Every write passes them, whether a call, a peer or a repair has made it. */
import type { LiveRecord, SessionRecord, SojournError } from '@sojourn/core/internal'
import { checksCostlyInvariants, frontierOf, invariant } from '@sojourn/core/internal'

type Report = (error: SojournError) => void

/** Checks that the next state of a record takes back no logout and no write of the previous one. */
export const checkNextState = (before: SessionRecord, next: SessionRecord, report: Report): void => {
  invariant(retentionOf(next) >= retentionOf(before), 'a commit never shortens the retention of a record', report)
  if (before.kind === 'ended') {
    invariant(next.kind === 'ended', 'a tombstone stays a tombstone', report)
    const hasCutoff = next.kind === 'ended' && next.cutoff !== undefined
    invariant(hasCutoff || before.cutoff === undefined, 'a commit keeps the logouts of a user everywhere', report)
  } else if (next.kind === 'live' && checksCostlyInvariants())
    invariant(hasAllChanges(next, before), 'a commit keeps every earlier change of its session', report)
}

/** The time until which the session's tombstone stays, or would stay. */
const retentionOf = (record: SessionRecord): number =>
  record.kind === 'ended' ? record.end.retainUntil : record.limit.retainUntil

const hasAllChanges = (next: LiveRecord, before: LiveRecord): boolean => {
  const { seen } = frontierOf(next)
  return [...frontierOf(before).seen].every(([actor, { seq }]) => (seen.get(actor)?.seq ?? 0) >= seq)
}
