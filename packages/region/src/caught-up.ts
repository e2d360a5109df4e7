/** Asks the owners of all shards whether they have caught up with the other regions. */
import { isSojournError } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import type { ReplicaStatus } from '@sojourn/wire'
import type { Membership } from './membership.js'
import type { AskOwner } from './routing/router.js'

type Statuses = Record<number, ReplicaStatus>

/** False also while a shard has no owner that answers. Processes of earlier versions count as caught up. */
export const hasCaughtUp = async ({ shards, router, processes, count }: Membership): Promise<boolean> => {
  const ask: AskOwner<ReplicaStatus> = async (owner, numbers) => {
    if (owner === undefined)
      return Object.fromEntries(shards.all.map(({ number, replica }) => [number, replica.status()]))
    for await (const part of processes.ask(owner, { call: 'status', shards: numbers, of: count, args: [] }))
      return jsonIn(Buffer.from(part).toString()) as Statuses
    return {}
  }
  try {
    const statuses = await router.askOwners([...Array(count).keys()], ask, 0)
    return [...statuses.values()].every(({ isCaughtUp }) => isCaughtUp !== false)
  } catch (error) {
    if (isSojournError(error)) return false
    throw error
  }
}
