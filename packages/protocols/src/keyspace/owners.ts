/** Requests that only the server that runs a shard can answer, and that the session API lacks. */
import { type SessionKey, SojournError } from '@sojourn/core/internal'
import type { Inspection } from '@sojourn/wire'
import { type Lock, type LockSwap, LockTable } from './lock-table.js'

/** Sent as JSON. A handle is a hash, so no key leaves the server. */
export type OwnerRequest = { readonly handle: SessionKey } & (
  | { readonly call: 'inspect'; readonly pointers?: readonly string[] }
  | { readonly call: 'lock' }
  | ({ readonly call: 'swap' } & LockSwap)
)

interface Answers {
  readonly inspect: Inspection
  readonly lock: Lock | null
  readonly swap: ReturnType<LockTable['swap']>
}

/** Takes a request to the shard of its handle. */
export type AskKeyOwner = <R extends OwnerRequest>(request: R) => Promise<Answers[R['call']]>

interface Shard {
  now(): number
  inspect(handle: SessionKey, pointers?: readonly string[]): Promise<Inspection>
}

/** A shard that moves to another server leaves its locks behind. */
const tables = new WeakMap<Shard, LockTable>()

/**
 * Answers a request about a shard that this process runs.
 * @example await answerAsOwner(replica, { call: 'inspect', handle }) // { state: 'ended', … }
 */
export const answerAsOwner = async <R extends OwnerRequest>(shard: Shard, request: R): Promise<Answers[R['call']]> =>
  (await answer(shard, request)) as Answers[R['call']]

const answer = (shard: Shard, request: OwnerRequest) => {
  const locks = tables.get(shard) ?? new LockTable()
  tables.set(shard, locks)
  switch (request.call) {
    case 'inspect':
      return shard.inspect(request.handle, request.pointers)
    case 'lock':
      return locks.get(request.handle, shard.now())
    case 'swap':
      return locks.swap(request.handle, request, shard.now())
    default:
      throw new SojournError('LINK_VERSION', 'the servers of the region run different versions')
  }
}
