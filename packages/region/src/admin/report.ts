/** Defines the report that each process gives about itself, and merges these reports into the region's status. */
import { type Activity, type AdminStatus, connectionsOf, withRelayedAs } from '@sojourn/wire'
import type { Region } from '../region.js'
import type { ArchiveCalls } from './archive-calls.js'
import { joinStatuses } from './joined-status.js'
import { processName } from './resources.js'

export interface ProcessReport {
  /** The status of the process and its shards. */
  readonly status: AdminStatus
  /** The machine's name and the process id. */
  readonly host: string
  readonly shards: readonly number[]
  /** The reason why the process is given no shards. */
  readonly passedOver?: string | undefined
  readonly isStandby?: true | undefined
  readonly isKeeper?: true | undefined
  readonly whyNoKeeper?: string | undefined
  readonly differingOptions?: readonly string[] | undefined
}

/** The calls that servers and apps answer. Arguments and results are sent as JSON. */
export type ProcessCalls = ArchiveCalls & {
  readonly report: () => ProcessReport
  /** Returns the samples after a time, in milliseconds since the epoch. */
  readonly activity: (after: number) => Promise<Activity>
}

export const reportOf = (
  { replicas, membership, member, settings, isKeeper, keeping }: Region,
  status: AdminStatus,
): ProcessReport => ({
  status: { ...status, replica: withRelayedAs('down', status.replica) },
  host: processName(),
  shards: [...replicas.keys()],
  passedOver: membership.candidacy.passedOverReason(member.id),
  isStandby: settings.processes.standby || undefined,
  isKeeper: isKeeper || undefined,
  whyNoKeeper: keeping?.status?.whyNone,
  differingOptions: membership.nonOwners.differingOptions,
})

interface RegionMembers {
  readonly shardCount: number
  readonly callers: Region['roster']['members']
  readonly candidates: ReadonlyMap<string, string>
}

/** Extends the status of one process to the whole region. @param reports those of all processes, by their ids */
export const regionStatus = (
  ownStatus: AdminStatus,
  reports: ReadonlyMap<string, ProcessReport>,
  { shardCount, callers, candidates }: RegionMembers,
): AdminStatus => {
  const silentCallers = callers.filter(({ id }) => !reports.has(id)).map(({ address }) => address)
  const silentProcesses = [...candidates].flatMap(([id, name]) => (reports.has(id) ? [] : name))
  const common = {
    ...ownStatus,
    shards: shardCount > 1 ? shardCount : undefined,
    ...(silentCallers.length > 0 && { silentCallers }),
    ...(silentProcesses.length > 0 && { silentProcesses }),
  }
  if (reports.size === 1) return { ...common, replica: withRelayedAs('down', ownStatus.replica) }
  const replica = joinStatuses(
    ownStatus.region,
    [...reports.values()].flatMap(({ status, shards }) => (shards.length > 0 ? [status.replica] : [])),
  )
  const servers = [...reports].map(([id, { status, shards, ...placement }]) => {
    const { host, passedOver, isStandby, isKeeper, whyNoKeeper, differingOptions } = placement
    const roles = { passedOver, isStandby, isKeeper, whyNoKeeper, differingOptions }
    const { role, version, ready, reasons, uptimeSeconds, calls, replica } = status
    const statistics = { uptimeSeconds, calls, clients: connectionsOf(status), sessions: replica.sessions, shards }
    return { id, host, role, version, ready, reasons, ...roles, ...statistics }
  })
  // Prefer a process that has the new options, because only it knows the target.
  const moves = [ownStatus, ...[...reports.values()].map(({ status }) => status)].flatMap(({ move }) => move ?? [])
  const move = moves.find(({ to }) => to !== undefined) ?? moves[0]
  // Operators know a process by its machine and pid, not by its id in the roster.
  const withHostNames = (reason: string) => reason.replace(/\w+/g, (word) => reports.get(word)?.host ?? word)
  return { ...common, replica, servers, move: move && { ...move, reasons: move.reasons.map(withHostNames) } }
}
