/** Power cuts run on the simulated disk, which takes a journal's `sync` at its word. This checks that word on real files. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { test, vi } from 'vitest'
import { runs } from '#support/runs.js'

/** The names and sizes that a power cut would leave. A file is named by its path, because inodes are used again. */
const durable = { names: new Set<string>(), sizes: new Map<string, number>() }
const paths = new Map<number, string>()

/** Replaces the syncs, which only record what they cover. They end on a later tick, so that calls can overlap them. */
const recordingFs = {
  ...fs,
  openSync(path: string, flags: string, mode?: number) {
    const file = fs.openSync(path, flags, mode)
    paths.set(file, path)
    return file
  },
  fdatasync(file: number, done: fs.NoParamCallback) {
    const path = paths.get(file)!
    const { size } = fs.fstatSync(file)
    setImmediate(() => {
      durable.sizes.set(path, size)
      done(null)
    })
  },
  fsync(directory: number, done: fs.NoParamCallback) {
    const names = fs.readdirSync(paths.get(directory)!)
    setImmediate(() => {
      for (const name of names) durable.names.add(name)
      done(null)
    })
  },
}

vi.resetModules()
vi.doMock('node:fs', () => recordingFs)
const { SegmentJournal } = await import('../../src/engines/segment-journal.js')
vi.doUnmock('node:fs')

const SEGMENT_BYTES = 200

const steps = fc.oneof(
  { weight: 8, arbitrary: fc.record({ action: fc.constant('append' as const), bytes: fc.nat(SEGMENT_BYTES) }) },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('drop' as const), keptEntries: fc.nat(5) }) },
  { weight: 5, arbitrary: fc.record({ action: fc.constantFrom('sync', 'start a sync', 'wait a tick', 'crash') }) },
)

/** Syncs a journal, and checks the files that it had at that call, unless they have been dropped since. */
const syncAndCheck = async (journal: { sync(): Promise<void> }, directory: string): Promise<void> => {
  const files = fs.readdirSync(directory).map((name) => ({ name, size: fs.statSync(join(directory, name)).size }))
  await journal.sync()
  for (const { name, size } of files) {
    const path = join(directory, name)
    if (!fs.existsSync(path)) continue
    const syncedBytes = durable.sizes.get(path) ?? 0
    assert(syncedBytes >= size, `${name} is synced through ${syncedBytes} of its ${size} bytes`)
    // Windows cannot sync a directory.
    assert(durable.names.has(name) || process.platform === 'win32', `the name ${name} is not synced`)
  }
}

test('[KEEP-2] after a sync, every file of the real journal is synced through its size, also after a crash', () =>
  fc.assert(
    fc.property(fc.noBias(fc.array(steps, { maxLength: 30, size: 'max' })), async (history) => {
      const directory = fs.mkdtempSync(join(tmpdir(), 'sojourn-journal-'))
      const open = () => SegmentJournal.open(directory, { segmentBytes: SEGMENT_BYTES })
      durable.names.clear()
      durable.sizes.clear()
      let journal = open()
      const checks: Promise<unknown>[] = []
      for (const step of [...history, { action: 'sync' } as const]) {
        if (step.action === 'append') journal.append(journal.head, new Uint8Array(step.bytes))
        else if (step.action === 'drop') await journal.drop(Math.max(0, journal.head - step.keptEntries))
        else if (step.action === 'wait a tick') await new Promise(setImmediate)
        else if (step.action === 'crash') {
          // Closing syncs nothing, so it leaves the files as a killed process does.
          await journal.close()
          journal = open()
        } else {
          checks.push(syncAndCheck(journal, directory).catch((error: unknown) => error))
          if (step.action === 'sync') await checks.at(-1)
        }
      }
      const errors = await Promise.all(checks)
      await journal.close()
      fs.rmSync(directory, { recursive: true })
      for (const error of errors) if (error) throw error
    }),
    { numRuns: runs(200) },
  ))
