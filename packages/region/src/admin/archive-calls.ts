/**
 * Gives a command the archive of a running region. Only the region's processes know the archive's address. That may
 * hold a password or a relative path, so one of them runs the query, and sends only its result.
 */
import { refuseOption } from '@sojourn/core/internal'
import { type Archive, type ArchiveEntry, type FindOptions, openArchive } from '@sojourn/events'
import type { Region } from '../region.js'
import { WholeRegion } from './whole-region.js'

/** The calls that a process answers about its archive. Both return null if it has none. */
export type ArchiveCalls = {
  readonly findArchived: (options: FindOptions) => Promise<ArchiveEntry[] | null>
  readonly forgetArchived: (subject: string) => Promise<number | null>
}

export const archiveCallsOf = ({ settings }: Region): ArchiveCalls => {
  const withArchive = async <T>(use: (archive: Archive) => Promise<T>): Promise<T | null> => {
    const to = settings.replica.archive?.to
    if (to === undefined) return null
    const archive = await openArchive(to, settings.clock)
    return use(archive).finally(archive.close)
  }
  return {
    // JSON has turned the dates into strings.
    findArchived: ({ since, until, ...filter }) =>
      withArchive(({ find }) => find({ ...filter, since: since && new Date(since), until: until && new Date(until) })),
    forgetArchived: (subject) => withArchive(({ forget }) => forget(subject)),
  }
}

const NO_ARCHIVE =
  'no running process of this region offers an archive. If the app is stopped, give its archive.to as --archive. Otherwise, set that option: it records the sessions that end from then on'

/** Returns the archive of the region's other processes. Its calls throw INVALID_OPTION if none has one. */
export const remoteArchive = (region: Region): Omit<Archive, 'close'> => {
  const processes = new WholeRegion<ArchiveCalls>(region, {})
  const firstAnswer = async <T>(ask: (id: string) => Promise<T | null | undefined>): Promise<T> => {
    for (const { id } of region.roster.members) {
      const answer = await ask(id)
      if (answer !== undefined && answer !== null) return answer
    }
    return refuseOption('location', NO_ARCHIVE)
  }
  return {
    find: (options = {}) => firstAnswer((id) => processes.onProcess(id, 'findArchived', options)),
    forget: (subject) => firstAnswer((id) => processes.onProcess(id, 'forgetArchived', subject)),
  }
}
