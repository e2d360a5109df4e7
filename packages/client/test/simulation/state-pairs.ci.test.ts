/** Puts two of three servers into bad states. CI plays a sample of the pairs, and `npm run test:all` all of them. */
import { runStatePair, STATE_PAIRS } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { EVERYTHING } from '#support/runs.js'

const SAMPLE = {
  socket: ['us-1 cut off, eu-1 restarted', 'eu-1 empty, us-1 silent', 'eu-1 cut off, ap-1 restarted'],
  fetch: ['us-1 cut off, eu-1 restarted', 'us-1 empty, eu-1 full'],
}

/**
 * The pairs in which a client must fail over across a partition, and so misses the logins and logouts of the other side,
 * with the problems that they may have until the repair. Reads and writes at `majority` prevent those losses.
 */
const LIMITS: Record<string, RegExp> = {
  'us-1 cut off, eu-1 silent': /is lost|is undone/,
  'us-1 cut off, eu-1 empty': /is lost|is undone/,
  'eu-1 full, us-1 cut off': /is lost|is undone|at one server/,
}

describe.each(['socket', 'fetch'] as const)(
  'with two of three servers faulty, %s clients settle on one server, and keep their sessions',
  (transport) => {
    it.each(EVERYTHING ? [...STATE_PAIRS.keys()] : SAMPLE[transport])('%s', async (name) => {
      const problems = await runStatePair(name, transport, 1)
      const both = problems.both?.filter((problem) => !LIMITS[name]?.test(problem))
      expect({ ...problems, both }).toEqual({ before: [], first: [], both: [], repaired: [] })
    })
  },
)
