/** A process that is paused for longer than its lease while it opens a shard. */
import { type Member, type SharedEngine, SojournError, type Storage, systemClock } from '@sojourn/core/internal'
import { openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
import { Database } from '#support/stores/database.js'
import { until } from '#support/until.js'

const LEASE_MS = 3_000

it.each(['accepted', 'refused'])(
  '[PROC-4] a process reopens a shard whose lease expired while it was opening, if its first journal entry was %s',
  async (answer) => {
    const database = new Database()
    let [pausedMs, renewals, openings] = [0, 0, 0]
    let owner: Member | undefined
    /** The answer to the first append comes after the pause, and after a roster without this owner. */
    const paused = (storage: Storage): Storage => {
      const { append } = storage.journal
      storage.journal.append = async (after, bytes) => {
        await append(after, bytes)
        if (pausedMs > 0) return
        pausedMs = LEASE_MS
        owner = undefined
        const before = renewals
        await until(() => renewals > before + 1, 'a roster')
        if (answer === 'refused') throw new SojournError('STORE_FENCED', 'another process has opened the shard')
      }
      return storage
    }
    const shared: SharedEngine = {
      connect: async (_location, { member }) => ({
        ...{ shards: 1, leaseMs: LEASE_MS, close: async () => {} },
        async renew() {
          renewals++
          return { members: [member], owners: [owner] }
        },
        async open() {
          openings++
          owner = member
          return paused(await database.open())
        },
      }),
    }
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + pausedMs }
    await using region = await openRegion({
      region: 'eu',
      location: 'shared',
      processes: { host: '127.0.0.1' },
      secret: 'the secret of the processes of this region',
      ports: { shared, clock },
    })
    expect(openings).toBeGreaterThan(1)
    expect(await region.count()).toBe(0)
  },
)
