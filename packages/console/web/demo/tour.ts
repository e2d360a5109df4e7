/** The tour of the topic "Merging". Tests check the totals in its results. */
import type { ShopWorld } from '@sojourn/sim/shop'
import type { TourStep } from './topic.js'

export const TOUR: readonly TourStep<ShopWorld>[] = [
  {
    title: 'Both add at once',
    caption: 'Ada logs in. Then two of her requests reach different regions at the same moment: tea and honey.',
    script: [1_200, 'eu.login', 1_500, 'us.tea', 'ap.honey', 400],
    result: 'Sojourn keeps both. The plain store keeps only the later write: 1 of 3 writes is lost.',
  },
  {
    title: 'Asia is cut off',
    caption: 'Asia loses both links for a while. Nobody waits: both sides keep taking orders.',
    script: [
      800,
      'eu-ap.cut',
      400,
      'us-ap.cut',
      1_200,
      'eu.tea',
      700,
      'ap.honey',
      2_200,
      'eu-ap.heal',
      'us-ap.heal',
      1_500,
    ],
    result: 'Sojourn merges the two carts. The plain store drops one side: 2 of 5 writes are lost.',
  },
  {
    title: 'A logout meanwhile',
    caption: 'Asia is cut off again, and Ada logs out in Europe. Asia cannot know, so it keeps selling.',
    script: [800, 'eu-ap.cut', 400, 'us-ap.cut', 1_200, 'eu.logout', 1_200, 'ap.tea', 800],
    result: 'Now the newest of the 7 writes is in Asia, where Ada is still logged in.',
  },
  {
    title: 'The links heal',
    caption: 'The logout meets the newer write from Asia. Which one wins?',
    script: [2_200, 'eu-ap.heal', 'us-ap.heal', 1_500],
    result: 'In Sojourn the logout holds everywhere. The plain store logs Ada back in: 3 of 7 writes are lost.',
  },
  {
    title: 'Two deliveries',
    caption: 'Ada logs in again. She chooses “post” in America, and a moment later “pickup” in Asia.',
    script: [1_200, 'eu.login', 1_500, 'us.post', 'ap.pickup', 400],
    result:
      'Sojourn loses a write, too: Asia’s “pickup” came later, and overwrote America’s “post”. Now try it yourself.',
  },
]
