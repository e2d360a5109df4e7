/**
 * The same apps run on Redis, on the previous release and on this build, and every pair of their routes overlaps. No rule
 * of ours says what is right: a user may have no complaint here that either of the other two would have spared them.
 */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { CI_LIBRARIES, install } from '#support/installs/frameworks.js'
import type { Complaint, Outcome } from '#support/pairs/trial.js'
import { BUILDING_MS, buildPreviousRelease, hasPreviousRelease } from '#support/processes/previous-release.js'
import { output } from '#support/processes/program.js'
import { EVERYTHING } from '#support/runs.js'
import { hasRedis, startRedis } from '#support/services/redis.js'
import { ROOT } from '#support/sources.js'

const libraries = hasRedis && (await hasPreviousRelease()) && (await install('pairs', CI_LIBRARIES.pairs))

/** Requests that Redis answers, and that Sojourn refuses on purpose. Each pattern is matched against the set-up and the pair. */
const KNOWN_REFUSALS = {
  'The request would undo a logout. Redis confirms it, and the user is logged in again':
    /without subject.*logout, then/,
  'The request has set `lastSeen` before a login has read it. Redis confirms it, and loses the login':
    /with subject.*idle check, visitor: \w+ \/(login|callback)\S*, then POST/,
  'Without `subject`, a used `returnTo` and a dismissed banner look like a logout':
    /without subject.*idle check, user: (GET \/account|POST \/dismiss), then/,
}

const outcomesIn = async (cwd: string, redisUrl?: string): Promise<Outcome[]> => {
  const script = join(ROOT, 'test/support/pairs/trial.ts')
  return JSON.parse(
    await output(process.execPath, [script, JSON.stringify({ libraries, redisUrl, isLong: EVERYTHING })], { cwd }),
  )
}

it.skipIf(!libraries)(
  '[ORDER-4] no pair of overlapping requests ends worse than on Redis, or than on the previous release',
  async () => {
    await using redis = await startRedis()
    const [onRedis, onPrevious, outcomes] = await Promise.all([
      outcomesIn(ROOT, `redis://127.0.0.1:${redis.port}`),
      buildPreviousRelease().then((checkout) => outcomesIn(checkout)),
      outcomesIn(ROOT),
    ])
    const redisComplaints = new Map(onRedis.map(({ pair, complaints }) => [pair, complaints]))
    const unusedReasons = new Set(Object.keys(KNOWN_REFUSALS))
    const faults = outcomes.flatMap(({ setUp, pair, complaints }, index) => {
      const label = `${setUp}, ${pair}`
      const isFault = (complaint: Complaint) => {
        if (!onPrevious[index]!.complaints.includes(complaint)) return true
        if (redisComplaints.get(pair)!.includes(complaint)) return false
        const [reason] = Object.entries(KNOWN_REFUSALS).find(([, pattern]) => pattern.test(label)) ?? []
        if (reason === undefined || complaint !== 'failed request') return true
        unusedReasons.delete(reason)
        return false
      }
      return complaints.filter(isFault).map((complaint) => `${complaint}: ${label}`)
    })
    expect(faults).toEqual([])
    expect([...unusedReasons]).toEqual([])
    // The users do notice what Redis gets wrong.
    expect(onRedis.flatMap(({ complaints }) => complaints)).toEqual(
      expect.arrayContaining(['undone logout', 'lost login']),
    )
  },
  BUILDING_MS,
)
