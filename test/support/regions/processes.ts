/** Regions of several processes, which run in the process of the test and are dialed at one address for each region. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { until } from '../until.js'
import { openProxy, type TcpProxy } from './proxy.js'
import { SECRET } from './regions.js'
import type { Opened } from './serve.js'

/** A region at one address, behind which its processes come and go. */
export interface ManyProcesses {
  readonly name: string
  /** A balancer, which connects to the first process. */
  readonly proxy: TcpProxy
  readonly processes: readonly Region[]
  join(options?: Partial<RegionOptions>): Promise<Region>
  leave(process: Region): Promise<void>
}

/** Regions that know each other's addresses. Each gets its processes by `join`. */
export const regionsOf = async <const N extends string>(
  opened: Opened,
  names: readonly N[],
  common: Partial<RegionOptions> = {},
  scheme = 'ws:',
): Promise<{ readonly [K in N]: ManyProcesses }> => {
  const regions = new Map<string, ManyProcesses>()
  for (const name of names) {
    const location = await mkdtemp(join(tmpdir(), `sojourn-${name}-`))
    opened.add({ close: () => rm(location, { recursive: true, force: true }) })
    const processes: Region[] = []
    const leave = async (process: Region) => {
      const at = processes.indexOf(process)
      if (at >= 0) processes.splice(at, 1)
      await process.close()
    }
    regions.set(name, {
      name,
      proxy: opened.add(await openProxy(() => processes[0]?.address)),
      processes,
      leave,
      async join(options) {
        const others = [...regions.values()].filter((other) => other.name !== name)
        const process = await openRegion({
          region: name,
          location,
          listen: { port: 0 },
          secret: SECRET,
          peers: Object.fromEntries(others.map((other) => [other.name, other.proxy.url.replace('ws:', scheme)])),
          links: { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100 },
          ...common,
          ...options,
        })
        processes.push(process)
        opened.add({ close: () => leave(process) })
        return process
      },
    })
  }
  return Object.fromEntries(regions) as { readonly [K in N]: ManyProcesses }
}

/** The shards that a process runs. */
export const runs = (process: Region): readonly number[] =>
  process.status().shards.flatMap(({ number, replica }) => (replica ? [number] : []))

/** Resolves when each shard of a region runs, and is linked with all other regions. */
export const linked = async ({ name, processes }: ManyProcesses, shards: number): Promise<void> => {
  const live = () =>
    processes.flatMap((process) =>
      process
        .status()
        .shards.flatMap(({ number, replica }) =>
          replica && Object.values(replica.links).every(({ state }) => state === 'live') ? [number] : [],
        ),
    )
  await until(
    () => live().length === shards,
    () => `the links of ${shards} shards of ${name}; there are those of ${live().join(', ')}`,
  )
}
