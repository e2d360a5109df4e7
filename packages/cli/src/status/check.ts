/** Decides whether `sojourn status --check` passes, which a script can require before or after a deploy. */
import { type AdminStatus, conditionText, isKeepingUp, rangesOf } from '@sojourn/wire'

/** Returns the shards that no process of a region runs. */
export const unownedShardsOf = ({ shards = 1, servers }: AdminStatus): number[] => {
  const owned = new Set(servers?.flatMap((server) => server.shards))
  return servers ? Array.from({ length: shards }, (_, shard) => shard).filter((shard) => !owned.has(shard)) : []
}

/** Returns why a region fails the check. It passes if all its processes are ready and alike, it can write, and its links keep up. */
export const failedChecksOf = (status: AdminStatus): string[] => {
  const { region, servers = [], replica } = status
  const unready = [status, ...servers].filter(({ ready }) => !ready)
  const reasons = [...new Set(unready.flatMap(({ reasons }) => reasons))]
  const unowned = unownedShardsOf(status)
  const options = [...new Set(servers.flatMap(({ differingOptions = [] }) => differingOptions))]
  return [
    ...(unready.length > 0 ? [`${region} is not ready: ${reasons.join('; ')}`] : []),
    ...(replica.isRefusingWrites ? [`the storage of ${region} refuses writes, and may be full`] : []),
    ...(options.length > 0 ? [`the processes of ${region} differ in ${options.join(', ')}`] : []),
    // The links of those shards are missing from the status.
    ...(unowned.length > 0 ? [`no process of ${region} runs the shards ${rangesOf(unowned)}`] : []),
    ...Object.entries(replica.links).flatMap(([peer, link]) =>
      isKeepingUp(link) ? [] : `the link ${region} → ${peer} is ${conditionText(link)}`,
    ),
  ]
}
