/** The tour of the topic "Expiry". Tests check the states in its results. */
import { type ExpiryWorld, HEAL_LINKS, PARTITION_ASIA } from '@sojourn/sim/shop'
import type { TourStep } from './topic.js'

export const EXPIRY_TOUR: readonly TourStep<ExpiryWorld>[] = [
  {
    title: 'Renewal',
    caption: 'Ada logs in, and each region counts down from 10 seconds. Then she uses her session in America.',
    script: [1_200, 'eu.login', 5_000, 'us.use', 300],
    result: 'One request in America has renewed the session in all three regions.',
  },
  {
    title: 'Expiry',
    caption: 'Ada walks away, and the countdown runs out.',
    script: [9_000],
    result: 'Each region has expired the session and deleted it, by its own clock. There is no cleanup job.',
  },
  {
    title: 'A logout',
    caption: 'Ada logs in again. Asia loses both links, and she logs out in Europe.',
    script: [1_200, 'eu.login', 1_200, ...PARTITION_ASIA, 1_500, 'eu.logout', 500],
    result: 'The logout leaves a tombstone. Without it, Asia would bring the session back.',
  },
  {
    title: 'Healing',
    caption: 'Asia knows of no logout, and even renews the session. Then the links heal.',
    script: [1_000, 'ap.use', 2_500, ...HEAL_LINKS, 1_500],
    result: 'The tombstone wins, and ends the session in Asia, too.',
  },
  {
    title: 'Collection',
    caption:
      'Fast forward. A tombstone stays while any region could still serve the session: two lifetimes, or 60 seconds from the login.',
    script: [47_000],
    speed: 5,
    result: 'Nothing can revive the session any more, so each region has deleted its tombstone. Now try it yourself.',
  },
]
