/** Makes this process a member of a region: listens for the other members, and connects to the storage. */
import { openShard } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'
import type { RegionHost } from './host.js'
import { RegionLinks } from './links/region-links.js'
import type { RegionSettings } from './options.js'
import { advertisedUrl } from './own-address.js'
import { checkRestored } from './restored-region.js'
import { Grants } from './routing/grants.js'
import { Processes } from './routing/processes.js'
import { ServedShards } from './routing/served-shards.js'
import { idOfShard } from './shard-number.js'
import type { OwnShard } from './shards/own-shard.js'
import { limitsOfShard } from './shards/shard-limits.js'
import { Shards } from './shards/shards.js'

interface MemberHooks {
  /** The current options for a shard that opens. */
  readonly replicaOptions: () => RegionSettings['replica']
  readonly opened: (own: OwnShard) => void
  readonly failed: (error: unknown) => void
}

/** The process takes its first shards at `shards.ready()`. */
export const joinRegion = async (
  settings: RegionSettings,
  host: RegionHost,
  { replicaOptions, opened, failed }: MemberHooks,
) => {
  let shards: Shards | undefined
  const { clock, random, engine } = settings
  const { around = (engine) => engine, currentLocation } = host
  const id = Buffer.from(random.bytes(8)).toString('hex')
  const links = new RegionLinks(settings, () => shards!, failed)
  const processes = new Processes({
    ...settings,
    sockets: links.sockets,
    host: settings.host(id),
    answer: links.answering(host.answer),
    changed: () => shards?.poke(),
    failed,
  })
  const served = new ServedShards(settings, () => shards)
  const grants = new Grants(clock, settings.maxGrants)
  // The next owner of a shard does not know the copies, so they end before the lease.
  const mayGrant = () => shards?.isHeld(GRANT_MS) === true && shards.all.every(({ isOpen }) => isOpen)
  const listening = await processes.listen(served, { watches: grants.watches, mayGrant })
  const member = { id, address: advertisedUrl(listening, settings.advertise) }
  const connecting = engine.connect(String(settings.location), { ...settings, member, currentLocation, lost: failed })
  const storage = await checkRestored(connecting, host.awaitsRestored).catch((error: unknown) =>
    processes.close().then(() => Promise.reject(error)),
  )
  shards = new Shards({
    storage,
    member,
    clock,
    grants,
    openReplica: (shard, opening, isOwner) =>
      openShard(
        {
          ...replicaOptions(),
          ...links.optionsOf(shard),
          region: settings.region,
          location: `${settings.location}`,
          limits: limitsOfShard(settings.limits, shards!.fairShare),
          ports: {
            ...settings.replica.ports,
            storage: around({ open: async () => opening }),
            transport: links.transportOf(shard),
          },
        },
        (entropy) => idOfShard(shard, storage.shards, entropy),
        isOwner,
        { shard, shards: storage.shards },
      ),
    opened: (own) => {
      own.replica.on('committed', (keys) => served.changed('committed', keys))
      own.replica.on('refused', (keys) => served.changed('refused', keys))
      opened(own)
    },
    leaving: () => host.leaving?.(),
    changed: ({ members }) => {
      processes.keep(members)
      host.changed?.()
    },
    failed,
  })
  return { shards, processes, links }
}
