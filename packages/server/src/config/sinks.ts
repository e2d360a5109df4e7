/** Creates the sinks and the archive that the settings of a server name. */
import { checkOption, type EventSink, isAddress, isSojournError, messageOf, refuseOption } from '@sojourn/core/internal'
import { ARCHIVE_OPTIONS, sinkFromUrl } from '@sojourn/events'
import { readText } from '@sojourn/net'
import { eventSettings } from '@sojourn/replica'
import type { ServerSettings } from './schema.js'

/** @param name of the setting, which has a twin that names a file */
const urlOf = (name: string, url: unknown, file: unknown): string | undefined => {
  if (url !== undefined && file !== undefined) refuseOption(name, `${name}File is set, too; give one of them`)
  return (file === undefined ? url?.toString() : readText(`${file}`, `${name}File`))?.trim()
}

/** @param given a URL, or options with `url` or `urlFile` */
const sinkAt = (path: string, given: unknown): EventSink => {
  const { url, urlFile, deadLetters, ...options } = typeof given === 'string' ? { url: given } : Object(given)
  if (deadLetters !== undefined) options.deadLetters = sinkAt(`${path}.deadLetters`, deadLetters)
  try {
    const address = urlOf('url', url, urlFile)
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
 * The options `events` and `archive` of the region. No sink is connected yet.
 * @param given the settings that are not defaults. Without one below `events`, the journal records no events
 * @throws INVALID_OPTION
 */
export const eventOptions = (settings: ServerSettings, given: ReadonlyMap<string, unknown>) => {
  const sinks = settings.events.sinks.map((sink, at) => sinkAt(`events.sinks.${at}`, sink))
  const events = [...given.keys()].some((path) => path.startsWith('events.'))
    ? { ...settings.events, sinks }
    : undefined
  const { toFile, ...rest } = settings.archive
  const to = readArchiveUrl(settings)
  const archive = to === undefined ? undefined : { ...rest, to: toFile ? () => readArchiveUrl(settings)! : to }
  // So that `sojourn config check` refuses everything that the region would.
  eventSettings({ ...settings, events, archive }, undefined, 1)
  return { events, archive }
}

/** Undefined without an archive. @throws INVALID_OPTION */
export const readArchiveUrl = ({ archive }: Pick<ServerSettings, 'archive'>): string | undefined => {
  const to = urlOf('archive.to', archive.to, archive.toFile)
  if (to !== undefined) checkOption(to, 'archive.to', ARCHIVE_OPTIONS.to)
  else if (archive.keep !== undefined || archive.data !== 'none')
    refuseOption('archive.to', `is not set; give ${ARCHIVE_OPTIONS.to.allowed}`)
  return to
}

/** A sink or archive for `sojourn config check`. Logins, options and the path of a webhook may all be secret. */
export const shownDestination = (given: unknown): string => {
  const { url, urlFile } = typeof given === 'string' ? { url: given } : Object(given)
  if (url === undefined) return `the URL in ${urlFile}`
  if (isAddress(url, /^https?:$/)) return `${new URL(url).origin}/…`
  return `${url}`.replace(/\/\/.*@/s, '//…@').replace(/\?.*/s, '')
}
