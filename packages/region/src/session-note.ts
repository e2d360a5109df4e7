/** The options of `session` with which an app runs a directory, noted for commands. */
import type { SharedStorage } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { notesIn } from './directory.js'
import { databaseEngine } from './engines.js'
import type { RegionOptions } from './options.generated.js'
import { changedIn, type SharedSettings } from './shards/setting-marks.js'

const NOTE = 'session'

/** @throws STORE_FAILED */
export const noteSession = async ({ notes }: SharedStorage, session: SharedSettings['session']): Promise<void> => {
  const text = JSON.stringify(changedIn(session))
  if (text !== (await notes?.read(NOTE))) await notes?.write(NOTE, text)
}

/**
 * @internal Undefined if no app of this version has run the directory.
 * @example (await notedSession('./data/eu'))?.maxLifetime
 * @throws STORE_FAILED
 */
export const notedSession = async (location: RegionOptions['location']): Promise<RegionOptions['session']> => {
  if (await databaseEngine(location)) return undefined
  return jsonIn((await notesIn(`${location}`).read(NOTE)) ?? '') as RegionOptions['session']
}
