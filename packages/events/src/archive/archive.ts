/**
 * Queries and erasure for the archive, the long-term record of ended sessions. Apps and the CLI open it with
 * `openArchive`; `sink.ts` fills it.
 */
import { hash } from 'node:crypto'
import { ARCHIVE_OPTIONS, type Clock, checkOption, settingsReader, systemClock } from '@sojourn/core/internal'
import { Destination } from '../sinks/destination.js'
import type { ArchiveOptions, FindOptions } from '../sinks/options.generated.js'
import { FIND_OPTIONS } from '../sinks/options.js'
import { pathOfUrl } from '../sinks/url.js'
import { DirectoryStore } from './directory.js'
import { mongodbStore } from './mongodb.js'
import { postgresStore } from './postgres.js'
import { type ArchiveEntry, type ArchiveStore, sanitize } from './store.js'

export interface Archive {
  /** Returns the matching entries, latest first. */
  find(options?: FindOptions): Promise<ArchiveEntry[]>
  /**
   * Deletes the entries of a subject (a user), including those of its earlier logins that have yet to arrive.
   * @returns the number of deleted entries
   */
  forget(subject: string): Promise<number>
  close(): Promise<void>
}

/** Connects to the backend that the `to` option names: a directory, MongoDB or PostgreSQL. */
export const connectStore = async (target: ArchiveOptions['to'], destination: Destination): Promise<ArchiveStore> => {
  const to = typeof target === 'string' ? target : String(await target())
  checkOption(to, 'the result of to()', ARCHIVE_OPTIONS.to)
  if (to.startsWith('file:')) return new DirectoryStore(pathOfUrl(to))
  return to.startsWith('mongodb') ? mongodbStore(to, destination) : postgresStore(to, destination)
}

/** Hashes a subject, so that its erasure can be recorded without keeping its name. */
export const erasureHash = (subject: string): string => hash('sha256', `sojourn erasure of ${subject}`, 'hex')

/**
 * Connects to an archive that a region has created.
 * @example
 * const archive = await openArchive('postgres://audit@db.example.net/shop')
 * const entries = await archive.find({ subject: 'ada' })
 * await archive.close()
 * @throws INVALID_OPTION; SINK_FAILED, also if there is no archive, so that a mistyped URL cannot pass for an erasure
 */
export const openArchive = async (to: ArchiveOptions['to'], clock: Clock = systemClock): Promise<Archive> => {
  checkOption(to, 'to', ARCHIVE_OPTIONS.to)
  const destination = new Destination('the archive', clock)
  let store: ArchiveStore
  try {
    store = await destination.run(() => connectStore(to, destination))
    await destination.run(() => store.check())
  } catch (error) {
    await destination.close()
    throw error
  }
  return {
    async find(options = {}) {
      const query = settingsReader(FIND_OPTIONS, 'find')(options)
      // A subject that is undefined by mistake must not match the sessions of all users.
      if ('subject' in options) checkOption(options.subject, 'subject', FIND_OPTIONS.subject)
      return destination.run(() => store.find({ ...query, subject: query.subject && sanitize(query.subject) }))
    },
    async forget(rawSubject) {
      checkOption(rawSubject, 'subject', FIND_OPTIONS.subject)
      const subject = sanitize(rawSubject)
      await destination.run(() => store.recordErasure({ hash: erasureHash(subject), time: new Date(clock.now()) }))
      return destination.run(() => store.erase(subject))
    },
    close: () => destination.close(),
  }
}
