/** Plays each situation in which a client chooses its server, with both transports. */
import { FAILOVER_SITUATIONS, runFailover } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'

describe.each(['socket', 'fetch'] as const)(
  'a %s client, which uses the nearest server that is neither silent nor impaired,',
  (transport) => {
    it.each(FAILOVER_SITUATIONS)('%s', async (situation) => {
      expect((await runFailover(1, { situation, transport, shards: 1, siblingRuns: 'none' })).violations).toEqual([])
    })

    it.each([
      '[NET-24] leaves a server in the minority until the partition has healed',
      '[NET-24] leaves a full server, and returns only when it has had space for a while',
      '[NET-25] returns to a nearer server once that has caught up',
    ] as const)('%s, if another process runs the shards', async (situation) => {
      expect((await runFailover(2, { situation, transport, shards: 4, siblingRuns: 'all' })).violations).toEqual([])
    })
  },
)
