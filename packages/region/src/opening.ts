/** Opens a region, with all that a process does beside its sessions: notes for commands, and answers to operators. */
import { SojournError } from '@sojourn/core/internal'
import { WholeRegion } from './admin/whole-region.js'
import { writeAppNotes } from './app-notes.js'
import { EmptyStart, isExpected } from './empty-start.js'
import type { RegionHost } from './host.js'
import type { RegionOptions } from './options.generated.js'
import { resolveRegion } from './options.js'
import { timedEngine } from './probes.js'
import { Region } from './region.js'

/**
 * @internal Like `openRegion`, for a program that hosts the region for others.
 * @example const region = await hostRegion({ region: 'eu', location: './data/eu' }, { answer })
 */
export const hostRegion = async (options: RegionOptions, host: RegionHost): Promise<Region> => {
  const settings = await resolveRegion(options, host)
  const hasOwnPorts = options.ports?.storage !== undefined || options.ports?.processes !== undefined
  // A command can reach neither such a region, nor one in memory.
  const isNoting = !host.isCommand && !hasOwnPorts && settings.place.sockets !== undefined
  const start = isNoting && !isExpected(options) ? new EmptyStart(settings, host.notice) : undefined
  let region: Region | undefined
  region = await Region.open(settings, {
    around: (engine) => (hasOwnPorts ? engine : timedEngine(engine, settings.clock, () => region?.probes.wrote)),
    async *answer(request) {
      if (region === undefined) throw new SojournError('SHARD_MOVED', 'the process is starting')
      if (!('server' in (request as object))) return yield* new WholeRegion(region, {}).answer(request)
      // Most apps are never asked about themselves.
      const { AppProcess } = await import('./admin/app-process.js')
      yield* AppProcess.of(region, host.isCommand ? 'command' : 'app').answer(request)
    },
    shardHost: (shard, storage, failed) => ({
      visit: host.visit,
      opened(isNew) {
        if (shard === 0 && isNoting) writeAppNotes(storage.notes, settings).catch(failed)
        if (shard === 0 && isNew) start?.begin(storage).catch(failed)
      },
      missed: (id) => start?.missed(id),
    }),
    ...host,
  })
  start?.watch(region)
  return region
}
