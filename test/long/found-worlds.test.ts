/** Worlds in which the simulator has found a bug; each line describes it. */
import { clientPlanOf, planOf, processPlanOf, runPlan } from '@sojourn/sim'
import { describe, it } from 'vitest'
import { expectClean } from '../support/clean-world.js'

const REGIONS: readonly (readonly [seed: number, found: string])[] = [
  [5, 'the place of a corrupt record stayed in the feed'],
  [18, 'a place in the feed that rotted itself stayed for ever'],
  [45, 'sessions that came after they had expired counted as live'],
  [133, 'a full vector forgot the feed of a present link, and the link stood still'],
  [158, 'a full disk made links break and stand again a hundred times a second'],
  [220, 'a tombstone that rotted was counted out as a session'],
  [265, 'a majority read counted an answer that the disk had then refused'],
  [465, 'an expiry row whose kind rotted left its record on the disk for ever'],
  [478, 'a collection that failed slept for a minute'],
  [516, 'a question was answered with what the disk then refused'],
  [906, 'a majority write that changed nothing waited for a heartbeat'],
  [911, 'a deadline that passed while the record was being written was never noticed'],
  [1518, 'a corrupt place of a corrupt record was swept up by nobody'],
  [1548, 'a majority read gave up while answers were on their way to the disk'],
  [1869, 'a read repaired others with what the disk then refused'],
  [4934, 'a corrupt tombstone that was in memory was counted anew as a session'],
  [4941, 'a session that came late, during a scan over what is due, was not emitted as expired'],
  [5764, 'a sweep of orphans that met a full disk was not begun again'],
  [6821, 'a new count forgot what was on its way to the disk'],
  [6880, 'a peer that sent many small segments was cut off again and again'],
  [7369, 'a segment that left out many entries filled the queue by itself'],
  [9528, 'a replica that was closed while its disk stalled reported that it was closed'],
  [934, 'a question was answered by a second commit, which the disk then refused, while it waited for the first one'],
  [1052, 'a heartbeat that had waited while the process stood still was taken for new, and its clock for wrong'],
  [3450, 'what a segment vouched for bore out what it had left out'],
  [10_400_838, 'a read that was made just before the end was expected to be over before its timeout'],
]

const CLIENTS: readonly (readonly [seed: number, found: string])[] = [
  [80, 'a client that was closed reported an end that was done as not done'],
  [463, 'an end that one server had done was refused by the next one, and reported as not done'],
  [991_479, 'rounding had a frame of a connection overtake the one before it'],
  [550_879, 'an answer to an app was judged by what its server might show when it arrived'],
  [9_300_799, 'a call that waited for a server was expected to show what the server lost meanwhile'],
  [10_300_421, 'an end with a superseded id was expected to empty the near cache for good'],
]

describe('worlds that found a bug', () => {
  it.each(REGIONS)('[SIM-1] seed %i, in which %s', async (seed) => expectClean(await runPlan(planOf(seed))))

  it.each(CLIENTS)('[SIM-6] seed %i, in which %s', async (seed) => expectClean(await runPlan(clientPlanOf(seed))))

  it('[SIM-9] seed 10600378, in which sessions were counted while their shard moved', async () =>
    expectClean(await runPlan(processPlanOf(10_600_378))))
})
