/**
 * Implements `Region.replicated`. It notes each shard's latest commit, and polls until all peers have stored that.
 * Later commits do not count, so the wait also ends in a region that keeps writing.
 */
import { type Clock, isSojournError, pause, quotedList, rejection, SojournError, sleep } from '@sojourn/core/internal'
import type { ShardReplication } from './shard-calls.js'

/** The pause between polls doubles, because each poll of another process opens a connection. */
const FIRST_POLL_MS = 5
const MAX_POLL_MS = 100

interface ReplicationWait {
  readonly region: string
  readonly clock: Clock
  readonly timeoutMs: number
  readonly askShards: () => Promise<ReadonlyMap<number, ShardReplication>>
}

const unmetError = (
  { region, timeoutMs }: ReplicationWait,
  peers: ReadonlySet<string>,
  missing: ReadonlySet<string>,
) => {
  const regions = [region, ...peers].filter((name) => !missing.has(name))
  return new SojournError(
    'QUORUM_UNMET',
    `replicated: ${quotedList([...missing])} did not confirm this region's writes within ${timeoutMs} ms. Check the links, call rejoin() after isolate(), or raise the timeout`,
    { need: peers.size + 1, got: regions.length, regions },
  )
}

/** @throws QUORUM_UNMET; TIMEOUT or UNAVAILABLE if a shard's owner does not answer; other errors of `askShards` */
export const waitForReplication = async (wait: ReplicationWait): Promise<void> => {
  const { clock, timeoutMs, askShards } = wait
  /** The awaited commit of each feed. A handover, move or split begins a new feed, which has all earlier writes. */
  const targets = new Map<string, number>()
  /** The error for a timeout at this moment. Undefined once all peers have the writes. */
  let failure: SojournError | undefined = new SojournError(
    'TIMEOUT',
    `replicated: a process of this region did not answer within ${timeoutMs} ms. Check its load, or raise the timeout`,
  )
  const findFailure = async () => {
    const peers = new Set<string>()
    const missing = new Set<string>()
    for (const { feed, head, storedThrough } of (await askShards()).values()) {
      targets.getOrInsert(feed, head)
      for (const [peer, sequence] of storedThrough) {
        peers.add(peer)
        if (sequence < targets.get(feed)!) missing.add(peer)
      }
    }
    return missing.size === 0 ? undefined : unmetError(wait, peers, missing)
  }
  let isOver = false
  const poll = async () => {
    for (let pollMs = FIRST_POLL_MS; failure && !isOver; pollMs = Math.min(2 * pollMs, MAX_POLL_MS)) {
      // A shard without an owner, or a split, may be over before the timeout.
      failure = await findFailure().catch((error) => (isSojournError(error, 'UNAVAILABLE') ? error : rejection(error)))
      if (failure) await sleep(clock, pollMs)
    }
  }
  const timeout = pause(clock, timeoutMs)
  timeout.timer.hold()
  try {
    await Promise.race([poll(), timeout.over])
  } finally {
    isOver = true
    timeout.end()
  }
  if (failure) throw failure
}
