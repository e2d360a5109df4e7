/** Read repair and anti-entropy, between regions whose replication loses every write. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { scenarios } from './scenarios.js'
import { type Stage, withStage } from './stage.js'

test('read repair alone brings every write and every logout to the regions that a read asks', () =>
  fc.assert(
    fc.property(scenarios(), (scenario) =>
      withStage({ ...scenario, thirdLink: 'stays down' }, {}, async (stage) => {
        await stage.partition()
        await stage.heal()
        stage.filter.allowed = ['answers', 'records']
        const { eu, us, all } = stage.regions
        // In a chain, the majority of each read is the reader and us.
        for (const reader of all.length > 2 ? [eu, stage.regions.ap, eu] : [eu]) {
          const results = await Promise.all(stage.sessions.map(({ id }) => reader.get(id, { read: 'majority' })))
          await stage.machines.time.sleep(500)
          for (const [index, session] of stage.sessions.entries()) {
            const stored = await session.storedIn(us)
            assert.deepEqual(results[index]?.data, stored.data)
            assert.deepEqual(await session.storedIn(reader), stored)
          }
        }

        // Regions that agree send no record. That includes a session that none of them has.
        let recordCount = 0
        stage.filter.listeners.push((message) => {
          if (message.type === 'records' || (message.type === 'tell' && message.record)) recordCount++
        })
        const ids = [...stage.sessions.map(({ id }) => id), 'A'.repeat(stage.sessions[0]!.id.length)]
        await Promise.all(ids.map((id) => us.get(id, { read: 'all' })))
        await stage.machines.time.sleep(100)
        assert.equal(recordCount, 0)
        await stage.check()
      }),
    ),
    { numRuns: runs(60) },
  ))

/** Lets anti-entropy run until the regions agree. Returns the keys of the records that it has sent. */
const runAntiEntropy = async ({ filter, regions }: Stage): Promise<Set<string>> => {
  const sent = new Set<string>()
  filter.allowed = ['digests', 'records']
  filter.listeners.push((message) => {
    if (message.type === 'records') for (const { key } of message.records) sent.add(key)
  })
  const digests = () => new Set(regions.all.map(({ runtime }) => runtime.digests.rootDigest))
  await regions.until(() => digests().size === 1, 'anti-entropy to repair every record')
  return sent
}

test('anti-entropy alone brings every write and every logout to every region', () =>
  fc.assert(
    fc.property(scenarios(), (scenario) =>
      withStage(scenario, {}, async (stage) => {
        await stage.partition()
        await stage.heal()
        await runAntiEntropy(stage)
        await stage.check()
      }),
    ),
    { numRuns: runs(60) },
  ))

/** Above 8,192 records, a comparison splits its ranges before it lists their records. */
const MANY = 8_200

test('anti-entropy finds the differences among thousands of sessions, and sends no other session', () =>
  fc.assert(
    fc.property(fc.noShrink(scenarios({}, [['eu', 'us']])), (scenario) =>
      withStage(
        { ...scenario, readMs: 0, targetFrameBytes: 65_536 },
        { limits: { checkpointRows: MANY } },
        async (stage) => {
          const equal = await Promise.all(Array.from({ length: MANY }, () => stage.regions.eu.create({})))
          await stage.settle()
          await stage.partition()
          await stage.heal()
          const sent = await runAntiEntropy(stage)
          await stage.check()
          assert.equal(equal.filter(({ handle }) => sent.has(handle)).length, 0)
        },
      ),
    ),
    { numRuns: runs(2) },
  ))
