/** What the suite `peers` needs of a store that takes writes in every region. */
import { spawn } from 'node:child_process'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { own } from './child.js'
import type { Cluster } from './cluster.js'
import { processCpuMs } from './footprint.js'
import type { Network } from './network.js'
import type { Run } from './plan.js'
import { type ByColumn, eachColumn, type Measurable } from './turns.js'
import type { WarmUpBounds } from './warm-up.js'

export const REGIONS = 3

export interface ActiveStore {
  readonly name: string
  /** A sentence with its version and its main settings. */
  readonly description?: string
  /** For all its clusters together. */
  readonly warmUp: WarmUpBounds
  /**
   * Starts a cluster for each way to store a session.
   * @param network carries the links between the regions; without it, they are direct
   */
  start(run: Run, network?: Network): Promise<ByColumn<Cluster>>
}

/** The columns of a store that can keep a session in two ways. */
export const columnsOf = (name: string) => [`${name}, one value`, `${name}, by field`] as const

/** Starts a cluster for each of those columns. */
export const startModels = (name: string, start: (isByField: boolean) => Promise<Cluster>) => {
  const [oneValue, byField] = columnsOf(name)
  return eachColumn({ [oneValue]: false, [byField]: true }, start)
}

const LOG_TAIL_CHARACTERS = 2_000

/** Starts a server in its folder. If it ends by itself, the end of its log is shown, because the folder is removed. */
export const startServer = (run: Run, folder: string, program: string, args: readonly string[]): Measurable => {
  const logFile = join(folder, 'log')
  const log = openSync(logFile, 'a')
  const process = own(run, spawn(program, args, { cwd: folder, stdio: ['ignore', log, log] }))
  closeSync(log)
  process.once('exit', () => {
    if (!process.killed) run.say(`${program} has ended: ${readFileSync(logFile, 'utf8').slice(-LOG_TAIL_CHARACTERS)}`)
  })
  return { process, cpuMs: async () => processCpuMs(process) }
}
