/**
 * `sojourn restore` fills a server's data directory, an app's directory or a database from a backup. It reads the file
 * twice: first to verify it, then to write the rows. A backup lacks later logouts, so the new store is marked as
 * restored, and serves no clients until it has caught up with its peers.
 */
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Row, refuseOption, type StorageEngine, systemRandom } from '@sojourn/core/internal'
import { fillRegion } from '@sojourn/region'
import { checkBackup, dataPathsIn, decodeBackup } from '@sojourn/server/parts'
import {
  EncryptedEngine,
  IN_MEMORY,
  type KeyRing,
  lockDirectory,
  makePrivateDirectory,
  restoreMarkerOf,
  syncDirectory,
  writeWhole,
} from '@sojourn/store'
import { actAsCreator } from '../admin/directory-owner.js'
import { usageError } from '../flags/flags.js'
import { isDatabase } from '../flags/location-flags.js'
import { formatPercent, rethrowIoError } from '../terminal/counted.js'
import type { Output } from '../terminal/output.js'
import { type AgeIdentities, decryptIfAge } from './age.js'
import type { BackupSource } from './backup-source.js'

export interface RestoreTarget {
  readonly region: string
  /** The data directory of a server. */
  readonly data: string
  /** A database, or the directory of an app, instead of `data`. */
  readonly location?: string | readonly string[] | undefined
  /** Decrypts the backup and encrypts the store. */
  readonly keys: KeyRing | undefined
  /** The number of shards. Default: as in the backup. */
  readonly shards?: number | undefined
  /** The region that the backup was taken of, if it differs from `region`. */
  readonly fromRegion?: string | undefined
  /** True if the operator accepts that sessions which ended since the backup are live again. */
  readonly servesAtOnce?: boolean | undefined
}

/** Reads the region's name from a backup's header. @throws STORE_FAILED, STORE_CORRUPT, ENCRYPTION_KEY */
export const readBackupRegion = (source: BackupSource, identities: AgeIdentities | undefined): Promise<string> =>
  decodeBackup(decryptIfAge(source.read(), identities), 'closed').then(
    ({ header }) => header.region,
    rethrowIoError(`${source.name} cannot be read`),
  )

/** Restores a backup, and prints a summary. */
export const restore = async (
  { name, bytes: size, read }: BackupSource,
  target: RestoreTarget,
  identities: AgeIdentities | undefined,
  out: Output,
): Promise<void> => {
  checkTarget(target)
  const { region, data, location, keys, fromRegion = region } = target
  const progress = out.progress()
  const readBackup = (phase: string) =>
    decryptIfAge(
      read((bytes) => progress.report(() => `${name}: ${formatPercent(bytes, size)} ${phase}`)),
      identities,
    )
  const { header, rows } = await checkBackup(readBackup('checked'), keys).catch(
    rethrowIoError(`${name} cannot be read`),
  )
  if (header.region !== fromRegion)
    throw usageError(
      'region',
      `the backup is of region ${JSON.stringify(header.region)}, and region is ${JSON.stringify(fromRegion)}; ` +
        'a new region needs no backup, for its peers fill it; to begin it with these sessions all the same, ' +
        `give --from-region ${header.region}`,
    )
  const { shards = 1, takenAt } = header
  const backup = await decodeBackup(readBackup('restored'), keys)
  const isForeign = fromRegion !== region
  const destination = await fillTarget(target, { isForeign, shards, takenAt }, backup.rows)
  if (out.isJson) out.json({ ...(location === undefined && { data }), ...header, rows })
  else out.text(`${destination}: ${rows} rows of ${JSON.stringify(region)}, as of ${new Date(takenAt).toISOString()}`)
}

/** Tells an app's operator what to do about sessions that were logged out after the backup, which a restore revives. */
export const nextStepText = (location: string, servesAtOnce: boolean): string => {
  const shownLocation = isDatabase(location) ? '<address>' : location
  if (servesAtOnce)
    return [
      'You can start the app. Sessions that were logged out after the backup are live again.',
      `To log everybody out, run \`sojourn end --all --location ${shownLocation}\`.`,
    ].join('\n')
  const acceptHint = isDatabase(location)
    ? 'restore again into an empty location, with --dangerously-serve-at-once'
    : `remove ${restoreMarkerOf(location)}`
  return [
    'Sessions that were logged out after the backup must not be live again.',
    '- With peers, start the app. It fetches their logouts, and serves once every peer has reported.',
    `- Without peers, those logouts are lost. To accept that, ${acceptHint}.`,
  ].join('\n')
}

/** Writes the rows to the target, and returns its name. `isForeign` copies only sessions, not replication state. */
export const fillTarget = async (
  { region, data, location, keys, shards: newShards, servesAtOnce }: RestoreTarget,
  source: { readonly isForeign: boolean; readonly shards: number; readonly takenAt: number },
  rows: AsyncIterable<readonly Row[]>,
): Promise<string> => {
  const withEncryption = (engine: StorageEngine) =>
    new EncryptedEngine(engine, { encryption: keys, random: systemRandom })
  const fill = async (into: string | readonly string[]) =>
    void (await fillRegion(into, rows, {
      ...source,
      newShards,
      region,
      around: withEncryption,
      // Store the marker "restored" inside the location. A server's data directory gets a marker file instead.
      isNoted: location !== undefined,
      servesAtOnce,
    }))
  const directory = isDatabase(`${location}`) ? undefined : `${location ?? data}`
  const restoreUser = directory === undefined ? undefined : await actAsCreator(directory)
  const takenAt = servesAtOnce ? undefined : source.takenAt
  await (location === undefined ? restoreDataDirectory(data, takenAt, fill) : fill(location)).finally(restoreUser)
  // The address of a database contains a password.
  return directory ?? 'the database'
}

/** @throws INVALID_OPTION if the target cannot be restored into */
export const checkTarget = ({ data, location }: RestoreTarget): void => {
  if (location === undefined) checkDataDirectory(data)
  else checkLocation(`${location}`)
}

const checkDataDirectory = (data: string): void => {
  const { restoredMarker, store } = dataPathsIn(data)
  if (restoredMarker === undefined) throw usageError('data', 'data is :memory:, which keeps nothing. Give a directory')
  if (existsSync(store)) throw usageError('data', `${store} exists already. Move it away first`)
}

/** Requires a directory to be empty. It is filled in place, as it may be a volume. A database is checked later. */
const checkLocation = (location: string): void => {
  if (location.trim() === '' || location === IN_MEMORY)
    refuseOption('location', 'keeps nothing. Give a directory, or the address of a database')
  if (isDatabase(location) || !existsSync(location)) return
  const names = withIoError(`${location} cannot be read as a directory`, () => readdirSync(location))
  if (names.every((name) => name === 'lost+found')) return
  refuseOption('location', `${location} is not empty. Stop the app, and move it away first`)
}

/**
 * Fills a draft directory and renames it to the store, so that a failed restore leaves no partial store.
 * @param takenAt the time of the backup, for the marker file that makes the server wait for its peers. If undefined,
 * no marker is written
 */
const restoreDataDirectory = async (
  data: string,
  takenAt: number | undefined,
  fill: (draft: string) => Promise<void>,
): Promise<void> => {
  const { restoredMarker, store } = dataPathsIn(data)
  withIoError(`data is ${JSON.stringify(data)}, which cannot be written`, () => makePrivateDirectory(data))
  // Concurrent restores would use the same draft.
  const lock = lockDirectory(data)
  try {
    await lock.takeKernelLock()
    lock.writeOwnerFile()
    const draft = join(data, 'store.restoring')
    rmSync(draft, { recursive: true, force: true })
    await fill(draft)
    // The marker is written first, so that the store never exists without it.
    if (takenAt === undefined) rmSync(restoredMarker!, { force: true })
    else writeWhole(restoredMarker!, `${JSON.stringify({ takenAt })}\n`)
    withIoError(`${store} was created by another process meanwhile`, () => renameSync(draft, store))
    syncDirectory(data)
  } finally {
    await lock.release()
  }
}

/** Runs a step, and rethrows its I/O error as STORE_FAILED. */
const withIoError = <T>(description: string, step: () => T): T => {
  try {
    return step()
  } catch (cause) {
    return rethrowIoError(description)(cause as Error)
  }
}
