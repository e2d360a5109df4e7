/** Counts the work that touches every session, in a store that is larger than its caches. */
import { expect, it } from 'vitest'
import { type Machines, type Regions, withRegions } from '#support/simulation/virtual-regions.js'

const SESSIONS = 600
const IDLE_MS = 60_000
const GRACE_MS = 30_000
const options = {
  seed: 1,
  session: { idleTimeout: IDLE_MS },
  purgeGrace: GRACE_MS,
  limits: { maxCacheEntries: 1, maxPendingCommits: 300 },
}

/** The first byte of the key of a record's row. */
const RECORD_ROW = 0x72

/** Fills `eu`, and reopens it with empty caches. Returns a counter of the records that it reads from its disk. */
const fill = async (
  regions: Pick<Regions<'eu'>, 'eu' | 'shut' | 'reopen'>,
  { disks }: Pick<Machines<'eu'>, 'disks'>,
) => {
  for (let count = 0; count < SESSIONS; count += 100)
    await Promise.all(Array.from({ length: 100 }, () => regions.eu.create({})))
  await regions.shut('eu')
  const disk = disks.get('eu')!
  const engine = disk.engine.bind(disk)
  const reads = { count: 0 }
  disk.engine = (process) => ({
    open: async (...parameters) => {
      const storage = await engine(process).open(...parameters)
      const { get } = storage.rows
      storage.rows.get = (key) => {
        if (key[0] === RECORD_ROW) reads.count++
        return get(key)
      }
      return storage
    },
  })
  await regions.reopen('eu')
  reads.count = 0
  return reads
}

it('[EXP-4] reads an expired session once, and not again for its purge', () =>
  withRegions(['eu'], options, async (regions, machines) => {
    const reads = await fill(regions, machines)
    await machines.time.sleep(IDLE_MS + GRACE_MS + 1_000)
    expect(regions.eu.status().totals).toMatchObject({ expired: SESSIONS, collected: SESSIONS })
    expect(reads.count).toBe(SESSIONS)
  }))

it('[EXP-4] accepts a write while many purges wait for a slow journal', () =>
  withRegions(['eu'], options, async (regions, { time, disks }) => {
    await fill(regions, { disks })
    await time.sleep(IDLE_MS + 1_000)
    disks.get('eu')!.stalledUntil = time.now + GRACE_MS + 1_000
    await time.sleep(GRACE_MS)
    await expect(regions.eu.create({})).resolves.toBeDefined()
  }))

it.each([
  { renewal: 'is in the journal', stallMs: 0 },
  { renewal: 'still waits for the journal', stallMs: GRACE_MS },
])('[EXP-2] [EXP-4] does not purge an expired session if the renewal of a peer $renewal', ({ stallMs }) =>
  withRegions(['eu', 'us'], options, async (regions, { time, disks }) => {
    const { id } = await regions.eu.create({}, { write: 'all' })
    await regions.cutAll()
    await regions.us.touch(id, { idleTimeout: 10 * IDLE_MS })
    await time.sleep(IDLE_MS + 1_000)
    expect(regions.eu.status().expired).toBe(1)
    disks.get('eu')!.stalledUntil = time.now + stallMs
    regions.healAll()
    await time.sleep(2 * GRACE_MS)
    expect(regions.eu.status()).toMatchObject({ sessions: 1, totals: { collected: 0 } })
  }),
)

it('reads each session once for a peer that has none', () =>
  withRegions(['eu', 'us'], options, async (regions, machines) => {
    await regions.cutAll()
    const reads = await fill(regions, machines as Machines<'eu'>)
    regions.healAll()
    await machines.time.sleep(IDLE_MS / 2)
    expect(regions.us.status().sessions).toBe(SESSIONS)
    expect(reads.count).toBe(SESSIONS)
  }))
