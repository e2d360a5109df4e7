/** Waits for a condition that has no event. */
import { setTimeout as pause } from 'node:timers/promises'

const LIMIT_MS = 120_000
const STEP_MS = 10

export const until = async (what: string, isSo: () => boolean | Promise<boolean>): Promise<void> => {
  const end = performance.now() + LIMIT_MS
  while (!(await isSo())) {
    if (performance.now() > end) throw new Error(`waited ${LIMIT_MS / 1_000} s for ${what}`)
    await pause(STEP_MS)
  }
}
