/** Opens a region, and adds the duties of an app's process: to store its settings, and to answer operators. */
import { type SharedStorage, SojournError } from '@sojourn/core/internal'
// Not loaded on demand, because a deploy may have removed its file by the time an operator asks.
import { AppProcess } from './admin/app-process.js'
import { WholeRegion } from './admin/whole-region.js'
import { type AppMetadata, readAppMetadata } from './app-metadata.js'
import { EmptyStart, isEmptyStartExpected } from './empty-start.js'
import type { RegionHost } from './host.js'
import type { RegionOptions } from './options.generated.js'
import { type RegionSettings, resolveRegion } from './options.js'
import { type Probes, timedEngine } from './probes.js'
import { RecordedUsers } from './recorded-users.js'
import { Region } from './region.js'
import { fingerprintsOf, nonDefaultOptions } from './shards/fingerprints.js'

const writeAppMetadata = async (metadata: SharedStorage['notes'], settings: RegionSettings): Promise<void> => {
  const { shared, remembered, eventData } = settings
  const { maxSessionBytes, maxRecordBytes, maxFrameBytes, maxKeyBytes, maxDepth } = settings.limits
  const stored = await readAppMetadata(metadata)
  const { subjectKey = stored.app?.subjectKey } = fingerprintsOf(shared, false)
  const limits = { maxSessionBytes, maxRecordBytes, maxFrameBytes, maxKeyBytes, maxDepth }
  const app = { peers: Object.keys(remembered.peers), subjectKey, eventData, limits }
  const { maxLifetimeMs, hasDefaultLifetime } = settings.lifetimes.current
  const session = { ...nonDefaultOptions(shared.session), ...(!hasDefaultLifetime && { maxLifetime: maxLifetimeMs }) }
  for (const [name, entry] of Object.entries({ session, app })) {
    const text = JSON.stringify(entry)
    if (text !== JSON.stringify(stored[name as keyof AppMetadata])) await metadata?.write(name, text)
  }
}

/**
 * @internal Like `openRegion`, for a program that hosts the region for others.
 * @param prepare called before the process joins the region
 * @example const region = await hostRegion({ region: 'eu', location: './data/eu' }, { answer })
 */
export const hostRegion = async (
  options: RegionOptions,
  host: RegionHost,
  prepare?: (region: Region) => void,
): Promise<Region> => {
  const settings = await resolveRegion(options, host)
  const hasCustomPorts = options.ports?.storage !== undefined || options.ports?.processes !== undefined
  const { storesSettings } = settings
  const emptyStart =
    storesSettings && !isEmptyStartExpected(options) ? new EmptyStart(settings, host.notice) : undefined
  const users = new RecordedUsers(/* isStored */ !hasCustomPorts)
  let region: Region | undefined
  let probes: Probes
  region = await Region.open(
    settings,
    {
      around: (engine) => (hasCustomPorts ? engine : timedEngine(engine, settings.clock, probes)),
      async *answer(request) {
        if (region === undefined) throw new SojournError('SHARD_MOVED', 'the process is starting')
        if (!('server' in (request as object))) return yield* new WholeRegion(region, {}).answer(request)
        yield* AppProcess.of(region, host.isCommand ? 'command' : 'app').answer(request)
      },
      users,
      shardHost: (shard, storage, failed) => ({
        visit: host.visit,
        opened(isNew) {
          if (shard === 0 && storesSettings) writeAppMetadata(storage.notes, settings).catch(failed)
          if (shard === 0 && isNew) emptyStart?.announce(storage).catch(failed)
        },
        missed: (id) => emptyStart?.onMiss(id),
        imported: () => emptyStart?.expectMisses(),
        learned: users.recorderFor(storage),
      }),
      ...host,
    },
    (created) => {
      probes = created.probes
      prepare?.(created)
    },
  )
  if (settings.processes.runsShards) emptyStart?.watch(region)
  return region
}
