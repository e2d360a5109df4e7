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

/** Counts writes to sockets, too, so it suits only a process that embeds its store. */
const writtenBytes = (process: Process): number => counterOf(process, 'io', 'wchar')

export const directoryBytes = (directory: string): number =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce(
      (sum, { parentPath, name }) => sum + (statSync(join(parentPath, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    )

/** The time between two looks at the number of checkpoints. */
const STEP_MS = 50

/**
 * Updates random sessions this often, or for this long on a slow machine. Then goes on until a checkpoint ends, however
 * long that takes, because without it the updates would seem to cost only their journal entries.
 */
const updateThroughCheckpoint = async (api: Api, updates: number, limitMs: number): Promise<Round> => {
  const start = performance.now()
  const passedMs = () => performance.now() - start
  const checkpoints = async () => (await api.call('totals')).checkpoints
  let count = 0
  const step = async () => {
    count += (await api.call('run', 'update', CALLERS, { ms: STEP_MS })).count
  }
  while (count < updates && passedMs() < limitMs) await step()
  const before = await checkpoints()
  while ((await checkpoints()) === before) await step()
  return { count, ms: passedMs() }
}

export interface SteadyUpdates extends Round {
  readonly checkpoints: number
  /** Of one update. */
  readonly bytes: number
  readonly cpuMs: number
}

/**
 * Measures the updates of a region from the end of one checkpoint to the end of a later one, so that each has its share
 * of checkpoints and compactions. A third as many go before, and are not counted.
 */
export const steadyUpdates = async (api: Api, updates: number, limitMs: number): Promise<SteadyUpdates> => {
  const totals = async () => ({
    checkpoints: (await api.call('totals')).checkpoints,
    cpuMs: await api.cpuMs(),
    bytes: writtenBytes(api.process),
  })
  await updateThroughCheckpoint(api, updates / 3, limitMs / 3)
  const before = await totals()
  const round = await updateThroughCheckpoint(api, updates, limitMs)
  const after = await totals()
  return {
    ...round,
    checkpoints: after.checkpoints - before.checkpoints,
    bytes: (after.bytes - before.bytes) / round.count,
    cpuMs: (after.cpuMs - before.cpuMs) / round.count,
  }
}
