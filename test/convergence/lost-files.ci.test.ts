/** A region loses a file of its real LevelDB. It must notice that, so that its peer sends the lost records again. */
import assert from 'node:assert/strict'
import { readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { runs } from '#support/runs.js'
import { rowsAt } from '#support/stores/rot.js'
import { weighted } from './histories.js'
import { ShopSession } from './mechanisms/shop-session.js'
import { reached } from './situations.js'

const FILES = { table: /\.ldb$/, manifest: /^MANIFEST/, CURRENT: /^CURRENT$/, 'every file': /./ }

/** Each case tries all of these, one after another. */
const LOSSES = [
  ['table', 'deleted'],
  ['table', 'truncated'],
  ['manifest', 'deleted'],
  ['manifest', 'truncated'],
  ['CURRENT', 'deleted'],
  ['every file', 'deleted'],
] as const
type Loss = (typeof LOSSES)[number]

const writes = fc.record({
  action: weighted({ create: 2, 'add items': 2, 'pick a theme': 2, 'count a view': 2, end: 2 }),
  at: fc.constantFrom('eu' as const, 'us' as const),
  session: fc.nat(7),
})

/** The writes before a loss, and the place of the lost file among those of its kind, counted from the newest. */
const rounds = fc.record({ writes: fc.array(fc.noShrink(writes), { minLength: 3, maxLength: 8 }), age: fc.nat(1) })

const cases = fc.noBias(
  fc.record({
    losses: fc.noShrink(fc.shuffledSubarray([...LOSSES], { minLength: LOSSES.length })),
    rounds: fc.array(fc.noShrink(rounds), { minLength: LOSSES.length, maxLength: LOSSES.length }),
  }),
)

const damage = (directory: string, [kind, how]: Loss, age: number): void => {
  const newestFirst = readdirSync(directory)
    .filter((name) => FILES[kind].test(name))
    .sort()
    .reverse()
  const names = kind === 'every file' ? newestFirst : [newestFirst[age % newestFirst.length]!]
  for (const path of names.map((name) => join(directory, name))) {
    if (how === 'deleted') rmSync(path, { recursive: true })
    else truncateSync(path, Math.floor(statSync(path).size / 2))
  }
}

test('[END-1] a region that has lost files of LevelDB gets every write and every logout back, without anti-entropy', () =>
  fc.assert(
    fc.property(cases, async ({ losses, rounds }) => {
      await using regions = await openRegions(['eu', 'us'], { disk: true })
      const sessions = [await ShopSession.create(regions.eu), await ShopSession.create(regions.us)]
      for (const [index, { writes, age }] of rounds.entries()) {
        for (const { action, at, session } of writes) {
          await regions.settled()
          const live = sessions.filter(({ isEnded }) => !isEnded)
          const chosen = live[session % live.length]
          if (action === 'create' || !chosen) sessions.push(await ShopSession.create(regions[at]))
          else await chosen.write(regions[at], { action, items: ['tea'] })
        }
        await regions.settled()
        // LevelDB moves its log to a table when it opens.
        await regions.reopen('eu')
        await regions.settled()
        await regions.shut('eu')
        damage(rowsAt(regions.location('eu')), losses[index]!, age)
        const eu = await regions.reopen('eu')
        if (eu.runtime.store.recovered.rowLoss) reached('a loss of rows')
        await regions.settled().catch((error: Error) => assert.fail(`after ${losses[index]}: ${error.message}`))
        for (const session of sessions) await session.checkIn(eu, false)
      }
    }),
    { numRuns: runs(6) },
  ))
