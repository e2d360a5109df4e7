/** The storage engine contract, run against the built-in and the simulated engines. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Storage, systemClock, systemRandom } from '@sojourn/core/internal'
import { EncryptedEngine, IN_MEMORY, levelEngine } from '@sojourn/store'
import { describe, expect, test } from 'vitest'
import { describeEngine, type EnginePlace } from '#support/contracts/engine-contract.js'
import { runnerWithout } from '#support/stores/contract-runner.js'
import { filesWith } from '#support/stores/encrypted.js'
import { lateEngine } from '#support/stores/late-engine.js'
// Internal modules: timing of the server, and the simulator's disk, randomness and time.
import { timedEngine } from '../../../region/src/probes.js'
import { Disk } from '../../../sim/src/machine/disk.js'
import { Prng } from '../../../sim/src/machine/prng.js'
import { WorldTime } from '../../../sim/src/machine/time.js'

const directory = async (): Promise<EnginePlace> => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-engine-'))
  return {
    engine: levelEngine,
    location,
    remove: () => rm(location, { recursive: true }),
    holds: async (bytes) => (await filesWith(location, Buffer.from(bytes))).length > 0,
  }
}

const timed = async (place: Promise<EnginePlace>): Promise<EnginePlace> => {
  const { engine, ...more } = await place
  return { ...more, engine: timedEngine(engine, systemClock, { onWrite() {} }) }
}

const late = async (place: Promise<EnginePlace>): Promise<EnginePlace> => {
  const { engine, ...more } = await place
  return { ...more, engine: lateEngine(engine) }
}

/** The same engine with batched reads, and without the optional methods. */
const batched = async (place: Promise<EnginePlace>): Promise<EnginePlace> => {
  const { engine, ...more } = await place
  const open = async (location: string): Promise<Storage> => {
    const { journal, rows, close } = await engine.open(location)
    const { write, scan } = rows
    return {
      journal,
      rows: {
        get: () => expect.unreachable('one row was read'),
        getMany: async (keys) => Promise.all(keys.map((key) => rows.get(key))),
        write,
        scan,
      },
      close,
    }
  }
  return { ...more, engine: { open } }
}

/** A simulated disk whose time advances by itself. */
const simulated = async (label: string, appendMs: number, isShared = false): Promise<EnginePlace> => {
  const time = new WorldTime()
  const disk = new Disk(time, new Prng(label), { writeMs: 0.1, syncMs: 1, appendMs })
  disk.isShared = isShared
  let isOver = false
  const passing = (async () => {
    while (!isOver) await time.advance(1)
  })()
  return {
    engine: {
      open: (location) =>
        disk
          .engine({ machine: 'a', isAlive: () => true, hasPower: () => true, deliver: (run: () => void) => run() })
          .open(location),
    },
    location: '/',
    remove: async () => {
      isOver = true
      await passing
    },
  }
}

const encryption = { keys: { only: '5e'.repeat(32) }, active: 'only' }

/** Wraps an engine with encryption. Data keys reach their limit quickly, so that each test replaces them. */
const sealed = async (place: Promise<EnginePlace>): Promise<EnginePlace> => {
  const { engine, ...more } = await place
  const limits = { maxUses: 1_000, reservedUses: 8 }
  return { ...more, engine: new EncryptedEngine(engine, { encryption, random: systemRandom, ...limits }) }
}

describe('the contract of storage engines', () => {
  const runner = { describe, test }
  const withoutFiles = runnerWithout('holds')
  describeEngine('segments and LevelDB in a directory', directory, runner)
  describeEngine('memory', async () => ({ engine: levelEngine, location: IN_MEMORY }), runner, {
    keeps: false,
    locks: false,
  })
  describeEngine('a simulated disk with synchronous appends', () => simulated('at once', 0), withoutFiles)
  describeEngine('a simulated disk with slow appends', () => simulated('later', 2), withoutFiles)

  describeEngine(
    'a simulated database that another owner takes over',
    () => simulated('shared', 1, true),
    withoutFiles,
    {
      locks: false,
    },
  )
  describeEngine('an engine that reads rows in batches', () => batched(simulated('batched', 1)), withoutFiles)

  describeEngine('asynchronous: segments and LevelDB in a directory', () => late(directory()), runner)
  describeEngine('timed: segments and LevelDB in a directory', () => timed(directory()), runner)
  describeEngine('encrypted: segments and LevelDB in a directory', () => sealed(directory()), runner)
  describeEngine(
    'encrypted: memory',
    () => sealed(Promise.resolve({ engine: levelEngine, location: IN_MEMORY })),
    runner,
    {
      keeps: false,
      locks: false,
    },
  )
  describeEngine(
    'encrypted: a simulated disk with synchronous appends',
    () => sealed(simulated('at once', 0)),
    withoutFiles,
  )
  describeEngine('encrypted: a simulated disk with slow appends', () => sealed(simulated('later', 2)), withoutFiles)
})
