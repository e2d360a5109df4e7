/**
 * Waits for the work that a store does after its last answer: checkpoints, compactions, garbage collection, and Redis's
 * rewrites. Otherwise, that work would slow down the next contender. It needs Linux, and sees no work elsewhere.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

const STEP_MS = 2
/** Work passes from one thread to another, so a single look could miss it. */
const IDLE_STEPS = 2

/** The states of the threads of a process and its forks, one letter each: R runs, and D waits for the disk. */
const threadStates = (pid: number | string | undefined): string => {
  const read = (thread: typeof pid, file: string) => readFileSync(`/proc/${pid}/task/${thread}/${file}`, 'latin1')
  let states = ''
  try {
    for (const thread of readdirSync(`/proc/${pid}/task`)) states += /.*\) (.)/.exec(read(thread, 'stat'))![1]
    for (const fork of read(pid, 'children').match(/\d+/g) ?? []) states += threadStates(fork)
  } catch {
    // The process or a thread has just ended, or the system has no such file.
  }
  return states
}

/** Waits until the processes are idle, or the time is up. Returns for how many milliseconds any of their threads ran. */
export const awaitDeferredWork = async (
  processes: readonly { readonly process: { readonly pid?: number | undefined } }[],
  limitMs: number,
): Promise<number> => {
  const end = performance.now() + limitMs
  let busyMs = 0
  for (let idleSteps = 0; idleSteps < IDLE_STEPS && performance.now() < end;) {
    const start = performance.now()
    await pause(STEP_MS)
    const states = processes.map(({ process }) => threadStates(process.pid)).join('')
    if (states.includes('R')) busyMs += performance.now() - start
    idleSteps = /[RD]/.test(states) ? 0 : idleSteps + 1
  }
  return busyMs
}
