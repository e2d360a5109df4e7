/**
 * The file in a store's directory that names its region, so that a clone is not opened as another region by mistake.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { SojournError } from '@sojourn/core/internal'
import { fileError, writeWhole } from './small-files.js'

/** The name of the file. It contains a line of JSON with the region and the CRC-32 of its name. */
export const REGION_FILE = 'region'
const SHARDED_SUFFIX = ' (divided into shards, which only openRegion opens)'

/**
 * Assigns a directory to a region, or verifies the assignment. If a clone were opened as another region, peers would
 * take it for a restart of the original, and would regard the original's *feed* (its numbered writes) as ended.
 * @param directory the store's directory, locked by this process
 * @returns true if it already belonged to this region
 * @throws STORE_FOREIGN if it belongs to another region; STORE_FAILED
 */
export const assignRegion = (directory: string, region: string): boolean => {
  const path = join(directory, REGION_FILE)
  const storedRegion = readMarker(path)
  if (storedRegion === region) return true
  checkRegion(directory, storedRegion, region)
  writeMarker(path, region)
  return storedRegion !== undefined
}

/**
 * Checks the region of a directory that another process may have open.
 * @example refuseForeign('/var/lib/sojourn/store', 'eu')
 * @throws STORE_FOREIGN if it belongs to another region
 */
export const refuseForeign = (directory: string, region: string): void =>
  checkRegion(directory, readMarker(join(directory, REGION_FILE)), region)

/**
 * Marks a directory as sharded, by appending an explanation to the region's name. Versions without shards then refuse
 * it as another region's and print the explanation, instead of starting an empty store in it.
 * @example markAsSharded('./data/eu', 'eu', member.id)
 * @throws STORE_FAILED
 */
export const markAsSharded = (directory: string, region: string, writerId: string): void => {
  const path = join(directory, REGION_FILE)
  const name = `${region}${SHARDED_SUFFIX}`
  if (readMarker(path) !== name) writeMarker(path, name, writerId)
}

/**
 * Returns the name of a directory's region, or undefined if it has none.
 * @example regionIn('./data/eu') // 'eu'
 * @throws STORE_FAILED
 */
export const regionIn = (directory: string): string | undefined => {
  const name = readMarker(join(directory, REGION_FILE))
  return name && unquotedName(name.replace(SHARDED_SUFFIX, ''))
}

/** Strips the quotes and spaces of an env file, which a stored name may include. */
const unquotedName = (name: string): string =>
  name
    .trim()
    .replace(/^(["'])(.*)\1$/, '$2')
    .trim()

const checkRegion = (directory: string, storedRegion: string | undefined, region: string): void => {
  if (storedRegion === undefined || unquotedName(storedRegion) === region) return
  const theirs = JSON.stringify(storedRegion)
  const ours = JSON.stringify(region)
  throw new SojournError(
    'STORE_FOREIGN',
    `${directory} belongs to region ${theirs}, and cannot be opened as ${ours}. A new region needs no copy: give it an empty directory, ` +
      `and its peers fill it. To start ${ours} with the sessions of ${theirs}, take a backup of ${theirs}, ` +
      `and run \`sojourn restore <file> --from-region ${storedRegion}\` for ${ours}.`,
  )
}

/** Reads the marker. Returns undefined if it is missing or corrupt, and then any region may open the directory. */
const readMarker = (path: string): string | undefined => {
  try {
    const { region, crc } = JSON.parse(readFileSync(path, 'utf8')) as { region: unknown; crc: unknown }
    return typeof region === 'string' && crc32(region) === crc ? region : undefined
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return undefined
    if (['ENOENT', 'ENOTDIR', 'EISDIR'].includes((error as NodeJS.ErrnoException).code!)) return undefined
    throw fileError(`${path} cannot be read`, error)
  }
}

const writeMarker = (path: string, region: string, writerId?: string): void =>
  writeWhole(path, `${JSON.stringify({ region, crc: crc32(region) })}\n`, writerId)
