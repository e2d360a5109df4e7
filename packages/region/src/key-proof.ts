/**
 * Checks at the start that this process's encryption keys fit the shards that others run. With a wrong key, it would
 * otherwise look healthy until it got a shard. By then, a rolling deploy may have replaced every process that has the
 * right key.
 */
import { type Clock, type Member, Task } from '@sojourn/core/internal'
import { checkRing, type Encryption, Ring } from '@sojourn/store/keys'
import type { Membership } from './membership.js'

/** How long the start waits for an owner. If none answers, a wrong key shows only at the first opening. */
const ANSWER_MS = 2_000

/** @throws ENCRYPTION_KEY */
export const proveKeys = async ({ shards, processes }: Membership, encryption: Encryption, clock: Clock) => {
  const request = { call: 'wrappedKeys', shards: [...Array(shards.count).keys()], of: shards.count, args: [] }
  const task = new Task(clock)
  const { signal } = task
  const ask = (owner: Member) => processes.askOnce(owner, request, signal).catch(() => undefined)
  const late = task.sleep(ANSWER_MS, true).then(() => undefined)
  const answers = await Promise.all(shards.otherOwners.map((owner) => Promise.race([ask(owner), late])))
  void task.close()
  const ring = new Ring(encryption)
  for (const wrappedKeys of answers.flatMap((answer) => Object.values(answer ?? {})))
    if (typeof wrappedKeys === 'string') await checkRing(ring, Buffer.from(wrappedKeys, 'base64'))
}
