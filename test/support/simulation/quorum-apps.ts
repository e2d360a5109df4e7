/** Three distant regions in virtual time, with every kind of app that can call one of them. */
import type { SessionApi } from '@sojourn/core/internal'
import { FailoverCluster } from '@sojourn/sim'

export const ROUND_TRIP_MS = 200

/** Returns the apps in eu: the process that runs its shards, two other processes, and two clients. */
export const openQuorumApps = async (level: 'local' | 'majority', transport: 'socket' | 'fetch' = 'socket') => {
  const linkMs = ROUND_TRIP_MS / 2
  const cluster = new FailoverCluster(1, { transport, shards: 2, siblingRuns: 'none', farMs: linkMs, linkMs })
  const close = () => {
    cluster.app.kill(true)
    return cluster.close()
  }
  await cluster.start({ consistency: { read: level, write: level }, servers: ['eu-1'] })
  const { region: owner, options } = cluster.server('eu-1')
  const { secret, location, shards, memory } = options
  const openWorker = async (name: string) => {
    const workerOptions = { secret, location, shards, memory, processes: { runsShards: false } }
    return (await cluster.open(name, workerOptions as typeof options)).region
  }
  const apps = {
    owner,
    worker: await openWorker('eu-2'),
    'second worker': await openWorker('eu-3'),
    client: cluster.client,
    'second client': await cluster.connect('second'),
  } satisfies Record<string, SessionApi>
  return { cluster, apps, us: cluster.server('us-1').region, [Symbol.asyncDispose]: close }
}
