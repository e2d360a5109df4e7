/** Opens a region with `openRegion` for tests that expect a replica: its session API, its events and its status. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRegion, type Region } from '@sojourn/region'
import type { Replica, ReplicaOptions, ReplicaStatus } from '@sojourn/replica'

/** The figures that tests compare are sums over all shards. */
const statusOf = (region: Region): ReplicaStatus => {
  const replicas = region.status().shards.flatMap(({ replica }) => replica ?? [])
  const sum = (name: 'head' | 'sessions' | 'tombstones') => replicas.reduce((total, each) => total + each[name], 0)
  return { ...replicas[0]!, head: sum('head'), sessions: sum('sessions'), tombstones: sum('tombstones') }
}

/**
 * @param isNeighbour true for the session API of a second member, which runs no shard. Otherwise, one member runs 16
 * shards.
 */
export const openMember = async (options: ReplicaOptions, isNeighbour: boolean): Promise<Replica> => {
  const isTemporary = options.location === ':memory:'
  const location = isTemporary ? await mkdtemp(join(tmpdir(), 'sojourn-member-')) : options.location
  const enter = () =>
    openRegion({
      ...options,
      location,
      shards: isNeighbour ? 1 : 16,
      ports: options.ports,
      processes: { timeout: '60s' },
    })
  const owner = await enter()
  const member = isNeighbour ? await enter() : owner
  const close = async () => {
    await member.close()
    await owner.close()
    if (isTemporary) await rm(location, { recursive: true, force: true })
  }
  const others = new Map<string | symbol, unknown>([
    ['status', () => statusOf(owner)],
    ['on', owner.on.bind(owner)],
    ['off', owner.off.bind(owner)],
    ['close', close],
    [Symbol.asyncDispose, close],
  ])
  return new Proxy(member, {
    get(target, name) {
      if (others.has(name)) return others.get(name)
      const value: unknown = Reflect.get(target, name, target)
      return typeof value === 'function' ? value.bind(target) : value
    },
  }) as unknown as Replica
}
