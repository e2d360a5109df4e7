/** Fans an operator's request, such as `status`, out to the owners of shards. Session calls go through `router.ts`. */
import { type Member, SojournError } from '@sojourn/core/internal'
import { isOwnerGone } from './retry-choice.js'
import type { Router } from './router.js'
import type { Shards } from './shards.js'

/**
 * Asks one process about some shards.
 * @param owner undefined for this process
 * @returns the results of the shards that it runs, by their number
 */
export type AskOwner<T> = (owner: Member | undefined, shards: readonly number[]) => Promise<Record<number, T>>

/**
 * Sends one request to each owner of the given shards, and retries for shards that change their owner meanwhile.
 * @throws SHARD_MOVED if the region has moved, which may renumber its shards; UNAVAILABLE, and the errors of `ask`
 */
export const askOwners = async <T>(
  { router, shards }: { readonly router: Router; readonly shards: Shards },
  numbers: readonly number[],
  ask: AskOwner<T>,
  timeoutMs: number,
): Promise<ReadonlyMap<number, T>> => {
  const startedAt = router.clock.monotonic()
  const results = new Map<number, T>()
  const askOwnerOf = async (group: readonly number[]) => {
    try {
      const answer = await ask(shards.own(group[0]!) ? undefined : shards.otherOwner(group[0]!), group)
      for (const shard of group) if (shard in answer) results.set(shard, answer[shard]!)
    } catch (error) {
      if (!isOwnerGone(error)) throw error
    }
  }
  for (;;) {
    if (router.isForwarding)
      throw new SojournError('SHARD_MOVED', 'the region has moved meanwhile. Try again, at its present location')
    const { changeCount } = shards
    await Promise.all(
      byOwner(
        shards,
        numbers.filter((shard) => !results.has(shard)),
      ).map(askOwnerOf),
    )
    const unanswered = numbers.find((shard) => !results.has(shard))
    if (unanswered === undefined) return results
    const limitMs = timeoutMs === 0 ? 0 : timeoutMs + shards.leases.length.extraMs
    await router.waitForNextOwner(unanswered, changeCount, startedAt, limitMs)
  }
}

/** Groups shards by their owner, and leaves out those without one. */
const byOwner = (shards: Shards, numbers: readonly number[]): number[][] => {
  const groups = new Map<string, number[]>()
  for (const shard of numbers) {
    const id = (shards.own(shard) ? shards.member : shards.otherOwner(shard))?.id
    if (id !== undefined) groups.getOrInsert(id, []).push(shard)
  }
  return [...groups.values()]
}
