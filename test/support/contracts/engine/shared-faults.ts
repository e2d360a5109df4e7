/** The fault cases of the contract for shared engines: broken connections, lost responses, hangs and failovers. */
import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { Storage } from '@sojourn/core/internal'
import { isSojournError, SojournError, systemClock, yieldToLoop } from '@sojourn/core/internal'
import { formatBytes, hasCode, put } from './fixture.js'
import { append, readEntryTexts, retryUntil, type SharedCases } from './shared-fixture.js'

/** Waits for some ticks of the event loop, so that a fault hits calls at different moments. */
const waitTicks = async (count: number): Promise<void> => {
  for (let tick = 0; tick < count; tick++) await yieldToLoop(systemClock)
}

const readRowText = async ({ rows }: Storage, key: string): Promise<string> =>
  formatBytes(await rows.get(Buffer.from(key)))

const ROUNDS = 20

export const FAULT_CASES: SharedCases = {
  'writes are executed once if connections break or answers are lost': async (harness) => {
    const network = harness.requirePart('network')
    const storage = await (await harness.startProcess()).open()
    const expected: string[] = []
    for (let round = 0; round < ROUNDS; round++) {
      const text = `round ${round}`
      expected.push(text)
      if (round % 2 === 0) network.loseAnswers()
      const writing = Promise.all([append(storage, text), storage.rows.write([put('key', text)], true)])
      await waitTicks(2 ** (round % 10))
      network.cut()
      network.heal()
      await writing
      assert.equal(await readRowText(storage, 'key'), formatBytes(text))
    }
    assert.deepEqual(await readEntryTexts(storage), expected)
  },

  'a write whose answer was lost is not reported as refused if the next owner has it': async (harness) => {
    const network = harness.requirePart('network')
    const direct = harness.requirePart('direct')
    const a = await harness.startProcess({ leaseMs: 1, shards: 8 })
    const b = await harness.startProcess({ location: direct })
    for (let round = 0; round < 8; round++) {
      const previousOwner = await a.open(round)
      await append(previousOwner, 'one')
      const outcome = append(previousOwner, 'two').then(
        () => 'kept',
        (error) => (error.mayHaveApplied ? 'unknown' : 'refused'),
      )
      await waitTicks(2 ** round - 1)
      network.loseAnswers()
      const next = await b.open(round)
      await append(next, 'three')
      network.cut()
      network.heal()
      assert.notEqual(await outcome, (await readEntryTexts(next)).includes('two') ? 'refused' : 'kept')
    }
  },

  'writes keep their order on a slow network': async (harness) => {
    const network = harness.requirePart('network')
    const process = await harness.startProcess({ shards: 4 })
    network.delay()
    const shards = await Promise.all([0, 1, 2, 3].map((shard) => process.open(shard)))
    const texts = ['one', 'two', 'three']
    const write = async (storage: Storage) => {
      for (const text of texts) {
        await append(storage, text)
        await storage.rows.write([put('key', text)], false)
      }
    }
    await Promise.all(shards.map(write))
    for (const storage of shards) {
      assert.deepEqual(await readEntryTexts(storage), texts)
      assert.equal(await readRowText(storage, 'key'), formatBytes('three'))
    }
  },

  'calls fail in time if the server hangs, and work when it is back': async (harness) => {
    const network = harness.requirePart('network')
    const impatient = harness.requirePart('impatient')
    // Retry the setup, because on a busy machine a call with a short timeout can fail even without a fault.
    let shard = 0
    const openAndAppend = async () => {
      const process = await harness.startProcess({ engine: impatient, shards: 64 })
      const storage = await process.tryOpen(shard++ % 64)
      if (!storage) return undefined
      await append(storage, 'one')
      return { process, storage, entries: await readEntryTexts(storage) }
    }
    const { process, storage } = await retryUntil(openAndAppend)
    network.stall()
    const calls = [append(storage, 'late'), readRowText(storage, 'key'), process.storage.renew()]
    await Promise.all(calls.map((call) => assert.rejects(call, hasCode('STORE_FAILED'))))
    // Closing must finish even though the lease cannot be released.
    await storage.close()
    network.heal()
    assert.deepEqual((await retryUntil(openAndAppend)).entries, ['one'])
  },

  'an owner notices that the database has lost its last writes': async (harness) => {
    const forget = harness.requirePart('forget')
    const process = await harness.startProcess()
    const storage = await process.open()
    await append(storage, 'kept')
    await storage.rows.write([put('key', 'kept')], true)
    assert.equal((await process.owners())[0], process.id)
    await forget(async () => {
      await append(storage, 'lost')
      await storage.rows.write([put('key', 'lost')], true)
    })
    assert.equal((await retryUntil(() => process.owners()))[0], undefined)
    await assert.rejects(append(storage, 'next'), hasCode('STORE_FENCED'))
    await assert.rejects(storage.rows.write([put('key', 'next')], true), hasCode('STORE_FENCED'))
    await storage.close()
    // After a loss of data, an engine may make a process wait for one lease period, so use a short lease.
    const reopened = await (await harness.startProcess({ leaseMs: 1 })).open()
    assert.equal(await readRowText(reopened, 'key'), formatBytes('kept'))
    await append(reopened, 'next')
    assert.deepEqual(await readEntryTexts(reopened), ['kept', 'next'])
  },

  'a drop after a loss of writes keeps the remaining entries, and hides no later one': async (harness) => {
    const forget = harness.requirePart('forget')
    const losses = [
      (storage: Storage) => append(storage, 'lost'),
      (storage: Storage) => storage.rows.write([put('key', 'lost')], true),
    ]
    let storage = await (await harness.startProcess({ leaseMs: 1 })).open()
    const expected: string[] = []
    for (const lose of losses) {
      await append(storage, 'kept')
      await forget(async () => lose(storage))
      await assert.rejects(async () => storage.journal.drop(storage.journal.head), hasCode('STORE_FENCED'))
      await storage.close()
      storage = await (await harness.startProcess({ leaseMs: 1 })).open()
      await append(storage, 'next')
      expected.push('kept', 'next')
      assert.deepEqual(await readEntryTexts(storage), expected)
    }
  },

  'an owner cannot write if the database has lost its lease': async (harness) => {
    const forget = harness.requirePart('forget')
    const a = await harness.startProcess({ leaseMs: 1 })
    const b = await harness.startProcess({ leaseMs: 1 })
    const previousOwner = await a.open()
    await append(previousOwner, 'one')
    let next: Storage | undefined
    await forget(async () => {
      next = await b.open()
    })
    await assert.rejects(append(next!, 'late'), hasCode('STORE_FENCED'))
    await next!.close()
    assert.deepEqual(await readEntryTexts(await b.open()), ['one'])
  },

  'confirmed writes are kept when another server takes over': async (harness) => {
    const failOver = harness.requirePart('failOver')
    const process = await harness.startProcess()
    const confirmed: string[] = []
    let shouldStop = false
    const writing = (async () => {
      let storage = await process.open()
      for (let count = 0; !shouldStop; count++) {
        const position = storage.journal.head
        try {
          await append(storage, `${count}`)
          confirmed[position] = `${count}`
        } catch (error) {
          // An entry without a response may have been written. The owner is then fenced, and reopens the shard.
          if (isSojournError(error, 'STORE_FENCED')) {
            await storage.close()
            storage = await process.open()
          } else if (!isSojournError(error, 'STORE_FAILED')) throw error
        }
      }
      return storage
    })()
    await retryUntil(async () => confirmed.length > 10)
    await failOver()
    const before = confirmed.length
    await retryUntil(async () => confirmed.length > before + 10)
    shouldStop = true
    const entries = await readEntryTexts(await writing)
    for (const [position, text] of confirmed.entries()) if (text !== undefined) assert.equal(entries[position], text)
  },

  'the error for an unusable location names the cause and omits the password': async (harness) => {
    const { engine, impatient = engine } = harness.fixture
    for (const { location, code, says, hides } of harness.requirePart('refused')) {
      const error: unknown = await harness.startProcess({ location, engine: impatient }).then(
        () => undefined,
        (reason: unknown) => reason,
      )
      assert.ok(error instanceof SojournError, `opened, or failed with another error: ${error}`)
      assert.match(error.message, says)
      assert.equal(error.code, code, error.message)
      const everything = inspect(error, { depth: 10, showHidden: true }) + JSON.stringify(error)
      for (const secret of hides) assert.ok(!everything.includes(secret), `the error contains a secret: ${says}`)
    }
  },
}
