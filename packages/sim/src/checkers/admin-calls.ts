/**
 * Checks that a `rekey` [CRYPT-4] or a change of peers [MEM-1] [MEM-2] holds for every shard once the call has
 * resolved. processes/admin-calls.ts inspects the shards during the simulated run; this checker reports its findings.
 */
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkAdminCalls: Checker = function* ({ adminCalls: history }) {
  for (const { storeName, shard, at } of history?.oldKeys ?? [])
    yield violation(
      'CRYPT-4',
      `shard ${shard} in ${storeName} needs the old key at ${at.toFixed(0)} ms, after the rekey`,
    )
  for (const { process, shard, isAdded, at } of history?.missedPeers ?? [])
    yield violation(
      isAdded ? 'MEM-1' : 'MEM-2',
      `${process} serves shard ${shard} at ${at.toFixed(0)} ms ${isAdded ? 'without a peer that it has added' : 'with a peer that it has removed'}`,
    )
}
