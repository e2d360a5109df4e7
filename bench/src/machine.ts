/** The circumstances of a run: commit, hardware, versions, and the load of other programs. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { availableParallelism, cpus, release, totalmem } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../..', import.meta.url))

export interface Machine {
  readonly cpu: string
  readonly cores: number
  readonly memoryGb: number
  readonly system: string
  readonly node: string
  /** Undefined if it is not installed. */
  readonly redis: string | undefined
  readonly libraries: { readonly [name: string]: string }
}

const LIBRARIES = ['express', 'express-session', 'connect-redis', 'redis', 'ioredis', 'connect-pg-simple', 'pg']

/** Undefined if the program is missing or fails. */
const outputOf = (program: string, ...args: string[]): string | undefined => {
  try {
    return execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()
  } catch {
    return undefined
  }
}

export const commitOf = (checkout: string): string => {
  const hash = outputOf('git', '-C', checkout, 'rev-parse', '--short=7', 'HEAD')
  if (hash === undefined) return 'unknown'
  const changes = outputOf('git', '-C', checkout, 'status', '--porcelain', 'packages', 'bench/src')
  return changes ? `${hash} with changes` : hash
}

const versionOf = (library: string): string =>
  JSON.parse(readFileSync(join(ROOT, 'node_modules', library, 'package.json'), 'utf8')).version

export const thisMachine = (): Machine => ({
  cpu: cpus()[0]?.model.trim() ?? 'unknown',
  cores: availableParallelism(),
  memoryGb: Math.round(totalmem() / 2 ** 30),
  system: `${process.platform} ${release()}`,
  node: process.versions.node,
  redis: outputOf('redis-server', '--version')?.match(/v=(\S+)/)?.[1],
  libraries: Object.fromEntries(LIBRARIES.map((name) => [name, versionOf(name)])),
})

/** The share of all cores above which the machine counts as busy. */
export const BUSY_SHARE = 0.15
const GLANCE_MS = 200

const cpuTimes = () => {
  const sum = (part: (times: ReturnType<typeof cpus>[number]['times']) => number) =>
    cpus().reduce((total, { times }) => total + part(times), 0)
  return { busy: sum(({ user, nice, sys, irq }) => user + nice + sys + irq), idle: sum(({ idle }) => idle) }
}

/** Waits until the machine is idle, or the time is up. Returns the remaining load, as a share of all cores. */
export const awaitIdle = async (patienceMs: number): Promise<number> => {
  const end = performance.now() + patienceMs
  for (;;) {
    const before = cpuTimes()
    await pause(GLANCE_MS)
    const after = cpuTimes()
    const busy = after.busy - before.busy
    const share = busy / Math.max(1, busy + after.idle - before.idle)
    if (share <= BUSY_SHARE || performance.now() >= end) return share
  }
}
