/**
 * The option `memory`: one budget for the caches and buffers of a process. A limit that is declared with
 * `budgeted` has its declared default at `FULL_BUDGET`, and otherwise a proportional one.
 *
 * In a small container, V8's heap limit is above the container's, so the kernel kills the process before V8 collects
 * harder. We may set no flag of V8 in an app's process, so we must hold little. The parts do not borrow from each other
 * at run time, because the index cannot shrink, and fixed limits are easier to explain and to replay.
 */
import { warnOnce } from '../errors/warning.js'
import { availableMemory } from '../ports/available-memory.js'
import type { OptionRule } from './options.js'

const MB = 1024 * 1024

export const FULL_BUDGET = 256 * MB
const MIN_BUDGET = 8 * MB
/** The default's share of the container. Garbage takes as much again, and the rest is left to Node.js and the app. */
const CONTAINER_SHARE = 1 / 8
/** What Node.js, Express and Sojourn's code take under load. */
const PROCESS_BYTES = 96 * MB
/** The same for a keeper, which has no framework and no requests. */
const KEEPER_BYTES = 72 * MB

/** Bytes, or a number with a unit: `'64MB'`, `'1.5 GB'`, `'512Mi'`. A megabyte has 1,024 × 1,024 bytes. */
export type Size = number | `${number}${'' | ' '}${'M' | 'G'}${'' | 'B' | 'i' | 'iB'}`

/** Returns NaN for an invalid size. */
const bytesOf = (size: unknown): number => {
  if (typeof size !== 'string') return typeof size === 'number' ? size : Number.NaN
  const [, count, unit = ''] = /^\s*(\d{1,15}(?:\.\d{1,9})?) *(?:([kmg])i?)?b?\s*$/i.exec(size) ?? []
  return Number(count) * 1024 ** (unit === '' ? 0 : 1 + 'kmg'.indexOf(unit.toLowerCase()))
}

/** Returns the bytes of a valid `memory`, or its default. */
export const budgetOf = (memory: unknown): number =>
  Math.floor(
    memory === undefined
      ? Math.max(MIN_BUDGET, Math.min(FULL_BUDGET, availableMemory() * CONTAINER_SHARE))
      : bytesOf(memory),
  )

export const BUDGET_RULE: OptionRule<Size, number> = {
  allowed: "a size of 8 MB or more, such as '64MB' or '1GB'",
  type: 'Size',
  takes: (value) => bytesOf(value) >= MIN_BUDGET && bytesOf(value) <= Number.MAX_SAFE_INTEGER,
  read: budgetOf,
}

/** Estimates the memory of cached sessions, with their decoded data. test/load/memory.ci.test.ts measures it. */
export const cacheWeight = ({ entries, bytes }: { readonly entries: number; readonly bytes: number }): number =>
  1_200 * entries + 3 * bytes

/** Returns a warning if the process may not have enough memory for a budget and its garbage. */
export const memoryShortage = (budget: number, available = availableMemory()): string | undefined => {
  const need = Math.ceil((PROCESS_BYTES + 2 * budget) / MB)
  const has = Math.floor(available / MB)
  if (need <= has) return undefined
  const remedy = PROCESS_BYTES + 2 * MIN_BUDGET > available ? '' : ', or lower `memory`'
  return `memory is ${Math.round(budget / MB)} MB, so this process can need ${need} MB under load, but it has ${has} MB and may be killed. Give its container more${remedy}`
}

/**
 * Returns the budget of each keeper in a container: that of its app, or as much of it as fits. Undefined if too little
 * does. The apps need hardly any of their own budgets then, because the caches move with the shards.
 */
export const keeperBudget = (
  budget: number,
  { apps, keepers }: { readonly apps: number; readonly keepers: number },
  available = availableMemory(),
): number | undefined => {
  const room = Math.floor((available - apps * PROCESS_BYTES - keepers * KEEPER_BYTES) / (2 * keepers))
  return room < MIN_BUDGET ? undefined : Math.min(budget, room)
}

export const warnOfMemory = (budget: number): void => {
  const shortage = memoryShortage(budget)
  if (shortage) warnOnce('SOJOURN_MEMORY', shortage)
}
