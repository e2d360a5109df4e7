/** Waits for a condition that has no event. */
import { holdsWithin } from '../../test/nemesis/dist/pause.js'

const LIMIT_MS = 120_000
const STEP_MS = 10

export const until = async (what: string, isSo: () => boolean | Promise<boolean>): Promise<void> => {
  if (!(await holdsWithin(LIMIT_MS, isSo, STEP_MS))) throw new Error(`waited ${LIMIT_MS / 1_000} s for ${what}`)
}
