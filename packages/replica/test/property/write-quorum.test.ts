/** Waiting writes, with acknowledgements, timeouts and removed peers in any order. */
import assert from 'node:assert/strict'
import { setImmediate as nextTick } from 'node:timers/promises'
import type { CommitResult } from '@sojourn/store'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { runs } from '#support/runs.js'
import { WriteQuorum } from '../../src/agreement/write-quorum.js'

const PEERS = ['us', 'ap', 'sa']
const limits = { maxPendingQuorums: 3, maxPendingQuorumBytes: 4 }

const steps = fc.record({
  action: fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom('write', 'write', 'acknowledge', 'confirm ahead') },
    { weight: 1, arbitrary: fc.constantFrom('time out', 'close', 'remove the peer', 'lose the caller') },
  ),
  peer: fc.constantFrom(...PEERS),
  sequence: fc.integer({ min: 1, max: 5 }),
  need: fc.integer({ min: 2, max: 4 }),
  bytes: fc.nat(2),
  caller: fc.constantFrom({ name: 'one' }, { name: 'other' }),
})

interface ModelWrite {
  readonly commit: CommitResult
  readonly need: number
  readonly caller: object
  readonly holders: Set<string>
  expected: string
  actual: string
}

const UNMET = 'QUORUM_UNMET, but stored'

test('[QUO-1] [QUO-2] [QUO-5] a write waits exactly until enough members have it, in any order of acknowledgements and timeouts', () =>
  fc.assert(
    fc.property(fc.noBias(fc.array(steps, { maxLength: 30, size: 'max' })), async (history) => {
      const clock = manualClock()
      const peers = new Set(PEERS)
      const settings = { region: 'eu', members: 4, peers, limits, timeoutMs: 1_000, blameClock: clock }
      const quorum = new WriteQuorum({ clock, store: { committed: 5 }, links: [], settings } as never, () => {})
      const acked = new Map<string, number>()
      const lostCallers = new Set<object>()
      const writes: ModelWrite[] = []
      const waiting = () => writes.filter(({ expected }) => expected === 'waits')
      const lackedBy = (peer: string) => waiting().filter(({ holders }) => !holders.has(peer))

      for (const { action, peer, sequence, need, bytes, caller } of history) {
        if (action === 'write') {
          const commit = { key: `key ${writes.length}`, sequence, bytes } as CommitResult
          const waitingBytes = waiting().reduce((sum, write) => sum + write.commit.bytes, 0)
          const isFull = waiting().length >= limits.maxPendingQuorums || waitingBytes >= limits.maxPendingQuorumBytes
          const write = {
            commit,
            need,
            caller,
            holders: new Set(['eu']),
            expected: isFull ? 'OVERLOADED' : 'waits',
            actual: 'waits',
          }
          writes.push(write)
          void quorum
            .run(
              () => commit,
              () => 'confirmed',
              { need, timeoutMs: 1, caller },
            )
            .catch(({ code, mayHaveApplied }) => (mayHaveApplied ? `${code}, but stored` : code))
            .then((actual) => Object.assign(write, { actual }))
        } else if (action === 'acknowledge' && peers.has(peer)) {
          quorum.recordAck(peer, sequence)
          acked.set(peer, Math.max(sequence, acked.get(peer) ?? 0))
        } else if (action === 'confirm ahead') {
          const [oldest] = quorum.awaiting(peer)
          if (oldest) quorum.recordStored(peer, oldest)
          if (peers.has(peer)) lackedBy(peer)[0]?.holders.add(peer)
        } else if (action === 'remove the peer') {
          for (const members of [peers, acked]) members.delete(peer)
          quorum.forget(peer)
        } else if (action === 'lose the caller') {
          lostCallers.add(caller)
          quorum.abandon(caller)
        } else if (action === 'time out') clock.pass(1)
        else if (action === 'close') quorum.close()
        await nextTick()

        for (const write of waiting()) {
          for (const [name, through] of acked) if (through >= write.commit.sequence) write.holders.add(name)
          if (write.holders.size >= write.need) write.expected = 'confirmed'
          else if (action === 'time out' || action === 'close' || lostCallers.has(write.caller)) write.expected = UNMET
          if (write.expected !== 'waits') assert.equal(quorum.isHeldBy(peer, write.commit), write.holders.has(peer))
        }
        for (const { actual, expected } of writes) assert.equal(actual, expected)
        assert.deepEqual([quorum.pending, clock.heldCount()], [waiting().length, waiting().length])
        // The links ask for these, to send awaited writes first.
        assert.deepEqual(
          [...quorum.awaiting(peer)].flatMap(({ keys }) => keys),
          lackedBy(peer).map(({ commit }) => commit.key),
        )
        assert.equal(
          quorum.isAwaitingRange(sequence - 1, sequence),
          waiting().some(({ commit }) => commit.sequence === sequence),
        )
      }
    }),
    { numRuns: runs(400) },
  ))
