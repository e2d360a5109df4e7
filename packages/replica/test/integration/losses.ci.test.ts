/** Tests how a region reports that it has lost a part of its store, with and without peers. */
import { readdirSync } from 'node:fs'
import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Fault, openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { until } from '#support/until.js'

let location: string
beforeEach(async () => {
  location = await mkdtemp(join(tmpdir(), 'sojourn-losses-'))
})
afterEach(() => rm(location, { recursive: true, force: true }))

const open = (more: Partial<ReplicaOptions> = {}) => openReplica({ region: 'eu', location, ...more })

const writeAndLose = async (...parts: string[]) => {
  {
    await using eu = await open()
    await eu.create({ n: 1 })
  }
  for (const part of parts) await rm(join(location, part), { recursive: true })
}

const reopened = async (more?: Partial<ReplicaOptions>) => {
  const eu = await open(more)
  const faults: Fault[] = []
  eu.on('fault', (fault) => faults.push(fault))
  await until(() => faults.length > 0, 'the fault')
  return { eu, faults }
}

it('a region without peers reports lost sessions and the remedy when its rows are deleted', async () => {
  await writeAndLose('rows')
  const { eu, faults } = await reopened()
  await using _ = eu
  expect(faults).toHaveLength(1)
  expect(faults[0]).toMatchObject({ code: 'STORE_CORRUPT' })
  expect(faults[0]!.message).toMatch(/This one holds 0\..*restore a backup/)
  const { losses } = eu.status()
  expect(losses).toHaveLength(1)
  expect(faults[0]!.message).toContain(losses![0])
})

it('a region without peers reports the loss once when both its rows and its journal are deleted', async () => {
  await writeAndLose('rows', 'journal')
  {
    const { eu, faults } = await reopened()
    await using _ = eu
    expect(faults).toHaveLength(1)
    expect(faults[0]!.message).toMatch(/state of the store is lost.*This one holds 0\./)
  }
  await using eu = await open()
  expect(eu.status().losses).toBeUndefined()
})

describe('a deleted journal', () => {
  /** Some sessions are in the rows, and the last one only in the journal. */
  const write = async (eu: Replica) => {
    await Promise.all(Array.from({ length: 200 }, (_, n) => eu.create({ n, pad: 'x'.repeat(1_000) })))
    await until(() => readdirSync(join(location, 'journal'))[0] !== '0000000000000001.journal', 'a checkpoint')
    await eu.create({ n: 200 })
  }

  it('a region without peers reports lost sessions once if it was killed and its journal was deleted', async () => {
    const killed = `${location}-killed`
    try {
      await using eu = await open({ limits: { checkpointBytes: 65_536 } })
      await write(eu)
      await cp(location, killed, { recursive: true })
      await rm(join(killed, 'journal'), { recursive: true })
      {
        const { eu, faults } = await reopened({ location: killed })
        await using _ = eu
        expect(faults[0]!.message).toMatch(/entries of the journal are lost.*restore a backup/)
      }
      await using again = await open({ location: killed })
      expect(again.status().losses).toBeUndefined()
    } finally {
      await rm(killed, { recursive: true, force: true })
    }
  })

  it('a region without peers reports a deleted journal even if it was killed soon after a clean restart', async () => {
    await writeAndLose()
    const killed = `${location}-killed`
    try {
      await using eu = await open()
      await eu.create({ n: 2 })
      await cp(location, killed, { recursive: true })
      await rm(join(killed, 'journal'), { recursive: true })
      const { eu: again, faults } = await reopened({ location: killed })
      await using _ = again
      expect(faults[0]!.message).toMatch(/entries of the journal are lost.*This one holds 1\./)
    } finally {
      await rm(killed, { recursive: true, force: true })
    }
  })

  it('a region without peers loses and reports nothing if its journal is deleted after a clean close', async () => {
    {
      await using eu = await open({ limits: { checkpointBytes: 65_536 } })
      await write(eu)
    }
    await rm(join(location, 'journal'), { recursive: true })
    await using eu = await open()
    expect(eu.status()).toMatchObject({ sessions: 201 })
    expect(eu.status().losses).toBeUndefined()
  })
})

it('a region with peers reports that they will resend all records when its rows are deleted', async () => {
  await writeAndLose('rows')
  const { eu, faults } = await reopened({ peers: { us: null }, secret: 'a secret of tests' })
  await using _ = eu
  expect(faults[0]!.message).toContain('its peers exchange all records again')
  expect(eu.status().losses).toBeUndefined()
})
