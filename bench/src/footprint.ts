/** The memory and the disk that a store uses. Figures of a process need Linux, and are NaN elsewhere. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Api } from './api.js'
import { CALLERS } from './plan.js'
import type { Round } from './turns.js'

type Process = { readonly pid?: number | undefined }

const counterOf = ({ pid }: Process, file: string, name: string): number => {
  const path = `/proc/${pid}/${file}`
  return existsSync(path) ? Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(readFileSync(path, 'utf8'))?.[1]) : NaN
}

/** Resident memory without mapped files, which the system can take back. */
export const residentBytes = (process: Process): number => 1_024 * counterOf(process, 'status', 'RssAnon')

/** The unit of the CPU times in /proc. */
const TICK_MS = 10

/** The CPU time of all threads, and of the forks that have ended. */
export const processCpuMs = ({ pid }: Process): number => {
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)!.split(' ')
  // These are utime, stime, cutime and cstime.
  return fields.slice(11, 15).reduce((sum, ticks) => sum + TICK_MS * Number(ticks), 0)
}

/** Counts writes to sockets, too, so it suits only a process that embeds its store. */
export const writtenBytes = (process: Process): number => counterOf(process, 'io', 'wchar')

/** The number of writes to sockets and files. */
export const sendCount = (process: Process): number => counterOf(process, 'io', 'syscw')

/** A running store may have removed the file. */
const fileBytes = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0

export const directoryBytes = (directory: string): number =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, { parentPath, name }) => sum + fileBytes(join(parentPath, name)), 0)

export interface Updates extends Round {
  /** Of one update. */
  readonly bytes: number
  readonly cpuMs: number
}

/** The time between two looks at the store. */
const STEP_MS = 50

/** Updates random sessions of a region until `isDone` returns true. */
export const updateUntil = async (api: Api, isDone: (so: Round) => boolean | Promise<boolean>): Promise<Updates> => {
  const before = { cpuMs: await api.cpuMs(), bytes: writtenBytes(api.process), at: performance.now() }
  const round = { count: 0, ms: 0 }
  do {
    round.count += (await api.call('run', 'update', CALLERS, { ms: STEP_MS })).count
    round.ms = performance.now() - before.at
  } while (!(await isDone(round)))
  return {
    ...round,
    bytes: (writtenBytes(api.process) - before.bytes) / round.count,
    cpuMs: ((await api.cpuMs()) - before.cpuMs) / round.count,
  }
}

/**
 * The steady state of a small store: from the end of one checkpoint to the end of a later one, at least this long.
 * Without a checkpoint, updates would seem to cost only their journal entries.
 */
export const updatesOfCheckpoints = async (api: Api, leastMs: number): Promise<Updates> => {
  const throughCheckpoint = (afterMs: number) => {
    let before: number | undefined
    return updateUntil(api, async ({ ms }) => {
      if (ms < afterMs) return false
      const { checkpoints } = await api.call('totals')
      before ??= checkpoints
      return checkpoints > before
    })
  }
  await throughCheckpoint(0)
  return throughCheckpoint(leastMs)
}

/** The file that backs LevelDB's write buffer. Undefined for a moment while LevelDB reopens. */
const newestLog = (location: string): string | undefined =>
  readdirSync(location, { recursive: true, encoding: 'utf8' })
    .filter((path) => /rows\/\d+\.log$/.test(path))
    .sort()
    .at(-1)

/**
 * The steady state of a large store: one update for every second session. That spans several write buffers of LevelDB,
 * each of which makes it rewrite all rows, and one rewrite of the saved index.
 * @param fullBytes the updates end when LevelDB's log has this size, or at twice their number
 */
export const updatesOfBuffers = (api: Api, location: string, sessions: number, fullBytes: number): Promise<Updates> => {
  const isFull = () => fileBytes(join(location, newestLog(location) ?? '')) >= fullBytes
  return updateUntil(api, ({ count }) => count >= sessions || (count >= sessions / 2 && isFull()))
}
