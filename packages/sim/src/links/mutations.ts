/**
 * Seeded bugs that show only on a full link. Each is a deliberate edit of the compiled code, which the simulated runs of
 * links/world.ts must detect (see bugs/mutations.ts).
 */
import { mutation, type SeededBug } from '../bugs/mutations.js'

const linkBug = (...args: Parameters<typeof mutation>): SeededBug => ({ ...mutation(...args), worlds: 'links' })

const PEERING = 'replica/dist/peering'

export const LINK_MUTATIONS: readonly SeededBug[] = [
  linkBug(
    'records-instead-of-deltas',
    'a peer beyond the tail gets whole records, although the journal has its commits',
    `${PEERING}/outbound.js`,
    'logged === undefined)',
    'true)',
    20,
  ),
  linkBug(
    'caught-up-when-alone',
    'a new region that was alone at first stays caught up, although its peer turns out to have more',
    `${PEERING}/standings.js`,
    'this.#hasCaughtUp && !this.isFilling',
    'this.#hasCaughtUp',
    40,
  ),
  linkBug(
    'sleep-through-a-pause',
    'a region answers from its old state after a pause',
    `${PEERING}/standings.js`,
    'if (pausedMs <=',
    'if (true ||',
    40,
  ),
  linkBug(
    'ends-wait-in-line',
    'an end waits behind the backlog',
    `${PEERING}/overtaking.js`,
    'this.#freshEnds.list(store, acked);',
    ';',
    20,
  ),
  linkBug(
    'fill-the-network',
    'bulk data is not paced, so that nothing can pass it',
    `${PEERING}/window-size.js`,
    'return flyingBytes < MIN_WINDOW_BYTES ||',
    'return true ||',
    20,
  ),
]
