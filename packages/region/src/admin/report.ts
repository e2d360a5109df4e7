/** The reports that the processes of a region give about themselves, and the status of the region that follows. */
import { type Activity, type AdminStatus, connectionsOf } from '@sojourn/wire'
import type { Region } from '../region.js'
import { joinStatuses } from './joined-status.js'
import { processName } from './resources.js'

export interface ProcessReport {
  /** The status of the process, and of its own shards. */
  readonly status: AdminStatus
  /** The name of its machine, and the number of its process. */
  readonly host: string
  readonly shards: readonly number[]
}

/** The calls that servers and apps answer. Arguments and results are sent as JSON. */
export type ProcessCalls = {
  readonly report: () => ProcessReport
  /** The samples after a time, in milliseconds since the epoch. */
  readonly activity: (after: number) => Promise<Activity>
}

export const reportOf = ({ replicas }: Region, status: AdminStatus): ProcessReport => ({
  status,
  host: processName(),
  shards: [...replicas.keys()],
})

/**
 * Completes the status of one process with the others.
 * @param reports those of all processes, by their ids
 * @param count the number of shards
 */
export const regionStatus = (
  own: AdminStatus,
  reports: ReadonlyMap<string, ProcessReport>,
  count: number,
): AdminStatus => {
  const shards = count > 1 ? count : undefined
  if (reports.size === 1) return { ...own, shards }
  const replica = joinStatuses(
    own.region,
    [...reports.values()].flatMap(({ status, shards }) => (shards.length > 0 ? [status.replica] : [])),
  )
  const servers = [...reports].map(([id, { status, host, shards }]) => {
    const { role, version, ready, reasons, uptimeSeconds, calls, replica } = status
    const figures = { uptimeSeconds, calls, clients: connectionsOf(status), sessions: replica.sessions, shards }
    return { id, host, role, version, ready, reasons, ...figures }
  })
  // A process that has the new options knows most.
  const moves = [own, ...[...reports.values()].map(({ status }) => status)].flatMap(({ move }) => move ?? [])
  const move = moves.find(({ to }) => to !== undefined) ?? moves[0]
  // Operators know a process by its machine and number, not by its id.
  const named = (reason: string) => reason.replace(/\w+/g, (word) => reports.get(word)?.host ?? word)
  return { ...own, replica, shards, servers, move: move && { ...move, reasons: move.reasons.map(named) } }
}
