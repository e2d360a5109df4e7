/** KeyDB, as a full mesh of active replicas. */
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { type ActiveStore, REGIONS, startModels, startServer } from './active-store.js'
import { Cluster } from './cluster.js'
import type { Network } from './network.js'
import type { Run } from './plan.js'
import { freePorts, listening, outputOf, REDIS_SETTINGS } from './servers.js'
import { until } from './until.js'
import { SHORT_WARM_UP } from './warm-up.js'

const PROGRAM = 'keydb-server'

const SETTINGS = [
  ...REDIS_SETTINGS,
  ...['--active-replica', 'yes', '--multi-master', 'yes'],
  // In a full mesh, each server gets each write from its origin.
  ...['--multi-master-no-forward', 'yes'],
  // The default of 1 MB would not hold the partition's writes, and the full sync that follows undoes logouts.
  ...['--repl-backlog-size', '16mb'],
  // The regions share the cores, so more threads would only spin for KeyDB's lock.
  ...['--server-threads', '1'],
]

/** Waits until a server follows all others, and they follow it. */
const linked = async (port: number): Promise<void> => {
  const client = new Redis({ host: '127.0.0.1', port, enableReadyCheck: false })
  const isLinked = async () => {
    const info = await client.info('replication')
    return [/^master_(\d+_)?link_status:up/gm, /state=online/g].every((up) => info.match(up)?.length === REGIONS - 1)
  }
  await until('the links of KeyDB', isLinked).finally(() => client.disconnect())
}

const startCluster = async (run: Run, isByField: boolean, network?: Network): Promise<Cluster> => {
  const ports = await freePorts(REGIONS)
  const dialed = (await network?.entrances(ports)) ?? ports
  const servers = ports.map((port, index) => {
    const others = dialed.toSpliced(index, 1).flatMap((other) => ['--replicaof', '127.0.0.1', String(other)])
    const args = ['--bind', '127.0.0.1', '--port', String(port), ...SETTINGS, ...others]
    return { port, ...startServer(run, mkdtempSync(join(run.directory, 'keydb-')), PROGRAM, args) }
  })
  for (const { process, port } of servers) await listening(PROGRAM, process, port)
  for (const port of ports) await linked(port)
  return Cluster.ofServers(run, servers, ({ port }) => ({ kind: 'redis', port, isByField }))
}

/** @throws an error that says how to get it */
export const findKeyDb = async (): Promise<ActiveStore> => {
  const build = await outputOf(PROGRAM, ['--version']).catch(() => {
    throw new Error(
      `KeyDB needs \`${PROGRAM}\` on the PATH. Install it, or build https://github.com/Snapchat/KeyDB with \`make MALLOC=libc BUILD_TLS=no NO_MOTD=yes\`.`,
    )
  })
  const [version, commit, allocator] = ['v', 'sha', 'malloc'].map((key) => build.match(` ${key}=([^ :]+)`)?.[1])
  // A build between releases has this version.
  const release = version === '255.255.255' ? `at commit ${commit}` : version
  return {
    name: 'KeyDB',
    description: `KeyDB ${release}, with the allocator of ${allocator}, has one thread, and syncs its append-only file every second.`,
    warmUp: SHORT_WARM_UP,
    start: (run, network) => startModels('KeyDB', (isByField) => startCluster(run, isByField, network)),
  }
}
