/** The sink that appends events to an NDJSON file, and rotates the file by size. */
import { readdir, rename, rm, stat } from 'node:fs/promises'
import { join, parse, resolve } from 'node:path'
import { type EventSink, settingsReader } from '@sojourn/core/internal'
import { createSink } from './destination.js'
import { appendLines, ignoreMissing, makeDirectory } from './json-lines.js'
import type { FileOptions } from './options.generated.js'
import { FILE_OPTIONS } from './options.js'

/** Matches the timestamp and process id in the name of a rotated file. */
const ROTATION_SUFFIX = /\.\d{8}T\d{9}Z-\d+/

/**
 * Appends one event per line. A full `events.ndjson` is renamed to `events.<time>-<pid>.ndjson`.
 * @example fileSink({ path: './events/events.ndjson', maxFiles: 10 })
 * @throws INVALID_OPTION
 */
export const fileSink = (options: FileOptions): EventSink => {
  const settings = settingsReader(FILE_OPTIONS, 'fileSink')(options)
  const path = resolve(settings.path)
  const { dir, base, name, ext } = parse(path)
  let rotatedAt = 0
  const rotate = async (now: number): Promise<void> => {
    // Two rotations in the same millisecond must get different names.
    rotatedAt = Math.max(now, rotatedAt + 1)
    const time = new Date(rotatedAt).toISOString().replace(/[-:.]/g, '')
    await rename(path, join(dir, `${name}.${time}-${process.pid}${ext}`)).catch(ignoreMissing)
    if (settings.maxFiles === undefined) return
    const rotated = (await readdir(dir)).filter((file) => file !== base && file.replace(ROTATION_SUFFIX, '') === base)
    for (const file of rotated.sort().slice(0, -settings.maxFiles)) await rm(join(dir, file), { force: true })
  }
  return createSink('file', path, settings, async ({ clock }) => {
    await makeDirectory(dir)
    await appendLines(path, [])
    return async (events) => {
      const file = await stat(path).catch(ignoreMissing)
      if (file && file.size >= settings.maxFileBytes) await rotate(clock.now())
      await appendLines(path, events)
    }
  })
}
