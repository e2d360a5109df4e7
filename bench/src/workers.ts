/** Compares an Express app of two workers that share a region with one whose workers share a Redis. */
import { join } from 'node:path'
import { AppPeer } from './app-peer.js'
import type { Findings, Run, WorkersRow } from './findings.js'
import { RedisPeer } from './redis-server.js'
import { IDLE_TIMEOUT_MS } from './session-data.js'
import { type Player, speedOf, takeTurns } from './turns.js'

const ROWS: readonly Pick<WorkersRow, 'name' | 'concurrency'>[] = [
  { name: 'read', concurrency: 64 },
  { name: 'write', concurrency: 64 },
  { name: 'read', concurrency: 1 },
  { name: 'write', concurrency: 1 },
]

const WARM_UP_CONCURRENCY = 64
/** The number of sessions checked at the end. */
const CHECKED = 32
const CLUSTER = './cluster-process.js'

/** The workers of one app, whose region is in this directory: with Sojourn's middleware, or a SojournStore. */
export const regionWorkers = (directory: string, kind: 'own' | 'region' = 'own'): AppPeer => {
  // The middleware renews a cookie after 5 % of this time, which must outlast the run: the load generator keeps its cookies.
  const idleTimeout = kind === 'own' ? 8 * IDLE_TIMEOUT_MS : IDLE_TIMEOUT_MS
  const options = { region: 'eu', location: join(directory, kind), session: { idleTimeout } }
  return new AppPeer(kind === 'own' ? 'session()' : 'SojournStore', { kind, options }, CLUSTER)
}

export const redisWorkers = (port: number): AppPeer => new AppPeer('connect-redis', { kind: 'redis', port }, CLUSTER)

export const workers = async (run: Run): Promise<Findings> => {
  const { plan, hasRedis } = run
  const directory = join(run.directory, 'workers')
  run.say('workers: logging in')
  const server = hasRedis ? await RedisPeer.start(join(directory, 'redis')) : undefined
  const peers = [
    regionWorkers(directory),
    regionWorkers(directory, 'region'),
    ...(server ? [redisWorkers(server.port)] : []),
  ]
  try {
    for (const peer of peers) await peer.open(plan.appSessions)
    const workersRows: WorkersRow[] = []
    for (const row of ROWS) {
      run.say(`workers: ${row.name}, c=${row.concurrency}`)
      const volley = { name: row.name, isRoaming: true }
      // Each worker compiles on its own, while both cores are busy.
      const warmUpMs = (row.concurrency === 1 ? 1 : 6) * plan.appWarmUpMs
      const players = peers.map(
        (peer): Player => ({
          warmUp: () => peer.fire({ ...volley, connections: WARM_UP_CONCURRENCY, durationMs: warmUpMs }),
          run: () => peer.fire({ ...volley, connections: row.concurrency, durationMs: plan.appRoundMs }),
          settle: () => peer.settle(),
        }),
      )
      const [own, region, redis] = (await takeTurns(run, players, plan.appRounds)).map(({ rounds }) => speedOf(rounds))
      workersRows.push({ ...row, own: own!, region: region!, redis })
    }
    for (const peer of peers) await peer.check(CHECKED)
    const skipped = hasRedis ? [] : ['connect-redis: redis-server is not on the PATH']
    return { rows: [], workersRows, measures: [], skipped }
  } finally {
    await Promise.all(peers.map((peer) => peer.end()))
    await server?.stop()
  }
}
