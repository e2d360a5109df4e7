/** Helpers of `sojourn status` and `top` for regions with several servers: a table of the servers, and totals. */
import { type AdminStatus, connectionsOf, rangesOf } from '@sojourn/wire'
import type { RegionReport } from '../admin/regions.js'
import type { Paint } from '../terminal/colour.js'
import { formatDuration, tableIfAny } from '../terminal/table.js'

/** Formats a table of the servers and their shards. Empty if every region has a single server. */
export const serverTable = (reports: readonly RegionReport[], paint: Paint): string => {
  const rows = reports.flatMap(({ region, status }) =>
    (status?.servers ?? []).map(({ host, role, ready, reasons, shards, sessions, clients, uptimeSeconds }) => [
      `${region} ${host}${role ? ` ${role}` : ''}`,
      ready
        ? ({ text: 'ready', style: 'green' } as const)
        : ({ text: `not ready: ${reasons.join('; ')}`, style: 'yellow' } as const),
      rangesOf(shards) || undefined,
      sessions,
      clients,
      formatDuration(uptimeSeconds * 1_000),
    ]),
  )
  return tableIfAny(['SERVER', 'STATE', 'SHARDS', 'SESSIONS', 'CLIENTS', 'UP'], rows, paint)
}

/** Warns of shards that no server runs. */
export const unownedShardLines = (region: string, { shards = 1, servers }: AdminStatus, paint: Paint): string[] => {
  const owned = new Set(servers?.flatMap((server) => server.shards))
  const unowned = Array.from({ length: shards }, (_, shard) => shard).filter((shard) => !owned.has(shard))
  return servers && unowned.length > 0
    ? [paint('yellow', `${region}: no server runs the shards ${rangesOf(unowned)}`)]
    : []
}

/** Counts the clients of all of a region's servers. An entry with a `role` is an app or a command, not a server. */
export const countClients = (status: AdminStatus): number | undefined =>
  status.servers?.some(({ role }) => !role)
    ? status.servers.reduce((sum, server) => sum + (server.clients ?? 0), 0)
    : connectionsOf(status)

/** Sums a counter of calls over all processes of a region. */
export const sumOfCalls = (status: AdminStatus, name: keyof AdminStatus['calls']): number =>
  (status.servers ?? [status]).reduce((sum, { calls }) => sum + calls[name], 0)
