/**
 * Creates the event sinks and the archive from a server's settings. Their URLs may contain passwords, so each can also
 * be read from a file, and is redacted before it is shown.
 */
import {
  ARCHIVE_OPTIONS,
  checkOption,
  type EventSink,
  isAddress,
  isSojournError,
  messageOf,
  refuseOption,
} from '@sojourn/core/internal'
import { archiveSink, sinkFromUrl } from '@sojourn/events'
import { readText } from '@sojourn/net'
import { eventSettings } from '@sojourn/replica'
import type { ServerSettings } from './schema.js'

/** Returns the URL of the setting `name`, or reads it from the file that `<name>File` names. */
const readUrl = (name: string, url: unknown, file: unknown): string | undefined => {
  if (url !== undefined && file !== undefined) refuseOption(name, `${name}File is set, too; give one of them`)
  return (file === undefined ? url?.toString() : readText(`${file}`, `${name}File`))?.trim()
}

/** Creates the sink at a path of the settings. @param entry a URL, or options with `url` or `urlFile` */
const createSink = (path: string, entry: unknown): EventSink => {
  const { url, urlFile, deadLetters, ...options } = typeof entry === 'string' ? { url: entry } : Object(entry)
  if (deadLetters !== undefined) options.deadLetters = createSink(`${path}.deadLetters`, deadLetters)
  try {
    const address = readUrl('url', url, urlFile)
    return sinkFromUrl(
      address ?? refuseOption('url', 'is not set; give a list such as [{ url: kafka://broker:9092/sessions }]'),
      options,
    )
  } catch (error) {
    if (!isSojournError(error)) throw error
    return refuseOption(path, messageOf(error))
  }
}

/**
 * Returns the region's options `events` and `archive`. No sink is connected yet.
 * @param explicitSettings the settings that the user has set. If none is below `events`, the journal records no events
 * @throws INVALID_OPTION
 */
export const eventOptions = (settings: ServerSettings, explicitSettings: ReadonlyMap<string, unknown>) => {
  const sinks = settings.events.sinks.map((sink, index) => createSink(`events.sinks.${index}`, sink))
  const events = [...explicitSettings.keys()].some((path) => path.startsWith('events.'))
    ? { ...settings.events, sinks }
    : undefined
  const { toFile, ...rest } = settings.archive
  const to = readArchiveUrl(settings)
  const archive = to === undefined ? undefined : { ...rest, to: toFile ? () => readArchiveUrl(settings)! : to }
  // Validate now, so that `sojourn config check` rejects everything that the region would.
  eventSettings({ ...settings, events, archive }, archive && archiveSink({ to: archive.to }), 1)
  return { events, archive }
}

/** Reads the URL of the archive; undefined without an archive. @throws INVALID_OPTION */
export const readArchiveUrl = ({ archive }: Pick<ServerSettings, 'archive'>): string | undefined => {
  const to = readUrl('archive.to', archive.to, archive.toFile)
  if (to !== undefined) checkOption(to, 'archive.to', ARCHIVE_OPTIONS.to)
  else if (archive.keep !== undefined || archive.data !== 'none')
    refuseOption('archive.to', `is not set; give ${ARCHIVE_OPTIONS.to.allowed}`)
  return to
}

/** Redacts a sink or archive URL for `sojourn config check`. Logins, options and webhook paths may be secret. */
export const redactDestination = (entry: unknown): string => {
  const { url, urlFile } = typeof entry === 'string' ? { url: entry } : Object(entry)
  if (url === undefined) return `the URL in ${urlFile}`
  if (isAddress(url, /^https?:$/)) return `${new URL(url).origin}/…`
  return `${url}`.replace(/\/\/.*@/s, '//…@').replace(/\?.*/s, '')
}
