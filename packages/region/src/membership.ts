/** Makes this process a member of a region: listens for the other members, and connects to the storage. */
import type { Clock, Member, SharedStorage } from '@sojourn/core/internal'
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
import { Guests } from './shards/guests.js'
import type { OwnShard } from './shards/own-shard.js'
import { marksOf, withMarks } from './shards/setting-marks.js'
import { limitsOfShard } from './shards/shard-limits.js'
import { Shards } from './shards/shards.js'

interface MemberHooks {
  /** The current options for a shard that opens. */
  readonly replicaOptions: () => RegionSettings['replica']
  readonly opened: (own: OwnShard) => void
  readonly failed: (error: unknown) => void
}

/** Connects to the storage, unless this process must keep out of the region. */
const enter = async (
  settings: RegionSettings,
  host: RegionHost,
  member: Member,
  failed: MemberHooks['failed'],
): Promise<SharedStorage> => {
  const location = String(settings.location)
  const { currentLocation } = host
  const storage = await settings.engine.connect(location, { ...settings, member, currentLocation, lost: failed })
  try {
    await checkRestored(storage, location, host.awaitsRestored)
    return storage
  } catch (error) {
    await storage.close()
    throw error
  }
}

/** A process that has crashed stays in the roster of a database for up to this many leases. */
const LISTED_LEASES = 2

/** Resolves when all shards run. @throws INVALID_OPTION if the settings conflict with those of live processes */
const admitted = async (shards: Shards, guests: Guests, clock: Clock, untilMs: number): Promise<void> => {
  const waitMs = LISTED_LEASES * (shards.storage.leaseMs ?? 0)
  const refuseAt = clock.monotonic() + waitMs
  await shards.ready(untilMs)
  if (!guests.refusal) return
  while (guests.refusal) {
    if (clock.monotonic() >= refuseAt) throw guests.refusal
    await shards.changed()
  }
  await shards.ready(untilMs + waitMs)
}

/** The process takes its first shards at `ready()`. */
export const joinRegion = async (
  settings: RegionSettings,
  host: RegionHost,
  { replicaOptions, opened, failed }: MemberHooks,
) => {
  let shards: Shards | undefined
  const { clock, random } = settings
  const { around = (engine) => engine } = host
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
  const grants = new Grants(id, clock, settings.maxGrants)
  // The next owner of a shard does not know the copies, so they end before the lease.
  const mayGrant = () => shards?.isHeld(GRANT_MS) === true && shards.all.every(({ isOpen }) => isOpen)
  const listening = await processes.listen(served, { watches: grants.watches, marks: grants.marks, mayGrant })
  const member = { id, address: advertisedUrl(listening, settings.advertise) }
  const marks = marksOf(settings.shared, host.isCommand === true)
  const guests = new Guests({ marks, needsSecret: settings.secret !== '', isPatient: !!host.visit, clock, failed })
  const storage = await enter(settings, host, withMarks(member, marks, settings.maxFormat), failed).catch(
    (error: unknown) => processes.close().then(() => Promise.reject(error)),
  )
  grants.marks.use(storage.marks)
  shards = new Shards({
    storage,
    member,
    clock,
    grants,
    rolesIn: (roster) => guests.rolesIn(roster),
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
        settings.archive,
        guests,
        host.shardHost?.(shard, storage, failed),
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
  return { shards, processes, links, ready: (untilMs: number) => admitted(shards, guests, clock, untilMs) }
}
