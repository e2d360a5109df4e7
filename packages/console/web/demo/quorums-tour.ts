/** The tour of the topic "Quorums". Tests check the times and regions in its results. */
import { HEAL_LINKS, PARTITION_ASIA, type QuorumWorld } from '@sojourn/sim/shop'
import type { TourStep } from './topic.js'

export const QUORUMS_TOUR: readonly TourStep<QuorumWorld>[] = [
  {
    title: 'Local',
    caption: 'Ada adds tea in Europe. At the level “local”, a write waits for no other region.',
    script: [2_000, 'eu.tea', 400],
    result: 'Europe answers at once. The other regions get the write a moment later.',
  },
  {
    title: 'Majority',
    caption: 'At “majority”, two of the three regions must confirm the write before Ada gets her answer.',
    script: ['level.majority', 2_000, 'eu.tea', 400],
    result: 'That takes 80 ms: one round trip to the nearest region.',
  },
  {
    title: 'All',
    caption: 'At “all”, every region must confirm the write.',
    script: ['level.all', 1_500, 'eu.tea', 400],
    result: 'That takes 240 ms: one round trip to the farthest region.',
  },
  {
    title: 'A partition',
    caption: 'Asia loses both links. Then Europe adds tea and Asia adds honey, both at “majority”.',
    script: ['level.majority', 800, ...PARTITION_ASIA, 1_500, 'eu.tea', 1_200, 'ap.honey', 1_500],
    result: 'Europe still has a majority. Asia is alone, so its write fails, but the honey stays stored there.',
  },
  {
    title: 'Healing',
    caption: 'The links heal. What becomes of the write that failed?',
    script: [2_200, ...HEAL_LINKS, 2_000],
    result:
      'The honey spreads to every region. A write that misses its quorum is never rolled back. Now try it yourself.',
  },
]
