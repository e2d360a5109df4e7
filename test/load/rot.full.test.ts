/** Regions whose files repeatedly suffer bit flips. */
import { mkdtemp, readdir, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { openReplica } from '@sojourn/replica'
import { describe, expect, onTestFinished, test } from 'vitest'
import { openRegionProcess, type RegionProcess } from '#support/processes/region-process.js'
import { contents, SECRET } from '#support/regions/region.js'
import { seeded } from '#support/seeded.js'
import { compareUntil, flipIn, journalAt, make, rowsAt } from '#support/stores/rot.js'
import { until } from '#support/until.js'

describe('bit flips on disk', () => {
  test("a closed store has no rows in LevelDB's log, where one flipped bit would drop them all", async () => {
    const location = await mkdtemp(join(tmpdir(), 'sojourn-rot-'))
    onTestFinished(() => rm(location, { recursive: true }))
    const replica = await openReplica({ region: 'a', location })
    await make(replica, 3)
    await replica.close()
    const logs = (await readdir(rowsAt(location))).filter((name) => name.endsWith('.log'))
    expect(await Promise.all(logs.map(async (name) => (await stat(join(rowsAt(location), name))).size))).toEqual([0])
  })

  const TRIALS = 12
  const parts = {
    rows: { directory: rowsAt, files: /\.(ldb|log)$/ },
    journal: { directory: journalAt, files: /\.journal$/ },
  }

  test.each(Object.entries(parts))(
    `after bit flips in the %s, a region opens or reports the damage, and recovers from its peer (${TRIALS} trials)`,
    async (part, { directory, files }) => {
      const random = seeded(20_261_123)
      const location = await mkdtemp(join(tmpdir(), 'sojourn-rot-'))
      onTestFinished(() => rm(location, { recursive: true, force: true }))
      const links = { heartbeat: 50, timeout: '1s', maxReconnectDelay: 100, digestInterval: '1h' } as const
      const b = await openReplica({
        region: 'b',
        location: ':memory:',
        listen: { port: 0 },
        secret: SECRET,
        links,
        peers: { a: null },
      })
      onTestFinished(() => b.close())
      // In its own process: LevelDB aborts when a compaction meets keys that are out of order.
      const open = () =>
        openRegionProcess({
          region: 'a',
          location,
          secret: SECRET,
          links,
          limits: { checkpointBytes: 16 * 1024 },
          peers: { b: `ws://127.0.0.1:${b.address!.port}` },
        })
      const whole = async (region: RegionProcess) => {
        await until(async () => (await region.status()).links.b!.state === 'live', 'the link')
        await compareUntil(region, async () =>
          isDeepStrictEqual((await region.contents()).sessions, (await contents(b)).sessions),
        )
      }
      const ids = await make(b, 300)
      const outcomes = new Map<string, number>()
      for (let trial = 0; trial < TRIALS; trial++) {
        let outcome = 'healed'
        let region: RegionProcess | undefined
        try {
          region = await open()
          await whole(region)
          // Some records in a log, some in tables, some only in the journal.
          for (const id of ids.slice(trial, trial + 40)) await region.increment(id)
          if (trial % 2 === 0) await region.close()
          else await region.kill()
        } catch (error) {
          // LevelDB may report that it cannot continue. The test then does what an operator would: it deletes the
          // directory, and the region recovers from its peers.
          outcome = /STORE_CORRUPT|STORE_FAILED|SIGABRT/.exec(String(error))?.[0] ?? expect.fail(String(error))
          await region?.kill()
          await rm(location, { recursive: true })
          region = await open()
          await whole(region)
          await region.close()
        }
        outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1)
        const names = (await readdir(directory(location))).filter((name) => files.test(name))
        const paths = names.map((name) => join(directory(location), name))
        const sizes = await Promise.all(paths.map(async (path) => (await stat(path)).size))
        const candidates = paths.filter((_, index) => sizes[index]! > 0)
        await flipIn(candidates[random.below(candidates.length)]!, random, 1 + random.below(3))
      }
      console.info(`bits flipped in files of the ${part}:`, Object.fromEntries(outcomes))
      if (part === 'journal') expect(outcomes).toEqual(new Map([['healed', TRIALS]]))
      else expect(outcomes.get('healed')).toBeGreaterThan(TRIALS / 2)
    },
  )
})
