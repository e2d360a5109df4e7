/** The Servers page. For each region it shows the store's figures, and each server's shards, memory and disk. */
import type { AdminStatus } from '@sojourn/wire'
import { rangesOf } from '@sojourn/wire/edge'
import type { Cluster } from './cluster.js'
import { bytes, count, duration, number, sentence } from './format.js'
import { FULL_SHARE, type Region, regionState } from './health.js'
import { Badge, Card, Empty, Facts, Table } from './parts/blocks.js'
import { Sinks } from './sinks.js'

const Meter = ({ share, text }: { share: number; text: string }) => (
  <span class={share > FULL_SHARE ? 'meter warn' : 'meter'} style={{ '--share': `${100 * share}%` }}>
    {text}
  </span>
)

const ServerTable = ({ status, servers: resources }: Pick<Region, 'servers'> & { status: AdminStatus }) => {
  const shards = Array.from({ length: status.shards ?? 1 }, (_, shard) => shard)
  const { memory: _, ...facts } = status
  const servers = status.servers ?? [
    { ...facts, id: '', isKeeper: false, host: resources[0]?.host, shards, clients: status.clients?.connections },
  ]
  const free = shards.filter((shard) => !servers.some((server) => server.shards.includes(shard)))
  return (
    <>
      <Table
        label={`Servers of ${status.region}`}
        rows={servers.map((server) => ({ ...resources.find(({ host }) => host === server.host), ...server }))}
        keyOf={({ id }) => id}
        columns={{
          Server: ({ host, role, isKeeper, ready }) => (
            <>
              {host} {role && <Badge tone="muted">{isKeeper ? 'keeper' : role}</Badge>}{' '}
              {!ready && <Badge tone="warn">not ready</Badge>}
            </>
          ),
          Shards: (server) => (
            <span class="prose">
              {server.shards.length === shards.length ? `all (${shards.length})` : rangesOf(server.shards) || 'none'}
            </span>
          ),
          Memory: ({ memory }) =>
            memory && (
              <Meter
                share={memory.bytes / memory.limitBytes}
                text={`${bytes(memory.bytes)} of ${bytes(memory.limitBytes)}`}
              />
            ),
          Disk: ({ disk }) =>
            disk && <Meter share={1 - disk.freeBytes / disk.totalBytes} text={`${bytes(disk.freeBytes)} free`} />,
          '#Clients': ({ clients }) => number(clients),
          '#Uptime': ({ uptimeSeconds }) => duration(uptimeSeconds * 1_000),
          '#Version': ({ version }) => version,
        }}
      />
      {free.length > 0 && <p class="notice bad">No server runs these shards: {rangesOf(free)}.</p>}
    </>
  )
}

const storeFacts = ({ replica, memory }: AdminStatus, [server]: Region['servers']) => {
  const { cache, store, encryption } = replica
  const reads = cache.hits + cache.misses
  return {
    Records: `${number(replica.sessions)} live, ${number(replica.tombstones)} ended, ${number(replica.expired)} expired`,
    'Store on disk': server?.disk && bytes(server.disk.bytes),
    Journal: bytes(store.journalBytes),
    Index: bytes(store.indexBytes),
    Cache: `${count(cache.entries, 'session')}, ${bytes(cache.bytes)}`,
    ...(memory && { 'Memory budget': `${bytes(memory.heldBytes)} of ${bytes(memory.budgetBytes)}` }),
    'Cache hits': reads > 0 ? `${number((100 * cache.hits) / reads)}%` : 'no reads yet',
    Encryption: encryption ? `key ${encryption.active}${encryption.isRekeying ? ', rekeying' : ''}` : 'off',
  }
}

const RegionCard = ({ region, regions }: { region: Region; regions: readonly Region[] }) => {
  const { name, status, servers, why } = region
  const [state, tone] = regionState(region, regions)
  return (
    <Card title={name} aside={<Badge tone={tone}>{state}</Badge>}>
      {status ? (
        <>
          <Facts facts={storeFacts(status, servers)} />
          <ServerTable status={status} servers={servers} />
        </>
      ) : (
        <Empty title={`No figures from ${name}`}>{why && sentence(why)}</Empty>
      )}
    </Card>
  )
}

export const Servers = ({ regions }: Cluster) => (
  <>
    {regions.map((region) => (
      <RegionCard key={region.name} region={region} regions={regions} />
    ))}
    <Sinks regions={regions} />
  </>
)
