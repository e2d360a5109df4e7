/** Adds the product's own invariants to the verdict on a world (one simulated run). */
import { watchInvariants } from '@sojourn/core/internal'
import type { Violation } from './history.js'

/** Runs a world, and appends each invariant that it has broken to its violations, under the rule `INVARIANT-1`. */
export const withInvariants = async <Result extends { readonly violations: readonly Violation[] }>(
  run: () => Promise<Result>,
): Promise<Result> => {
  const messages = new Set<string>()
  const stopWatching = watchInvariants({ onViolation: ({ message }) => messages.add(message), isThorough: true })
  const result = await run().finally(stopWatching)
  const broken = Array.from(messages, (what) => ({ rule: 'INVARIANT-1', what }))
  return { ...result, violations: [...result.violations, ...broken] }
}
