/** A long run of concurrent writes, backups, listings and catch-ups on a real disk. */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { levelEngine } from '@sojourn/store'
import { expect, test } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { StillWaiting, until } from '#support/until.js'

/** Enough writes that LevelDB keeps compacting its tables while they are read. */
const WRITES = 1_000_000
const SESSIONS = 50_000
const WORKERS = 32
const MINUTE = 60_000
const HOUR = 60 * MINUTE

const later = (ms: number) => ({ ...systemClock, now: () => systemClock.now() + ms })
const tick = () => new Promise<void>((resolve) => setImmediate(resolve))

interface Written {
  n: number
  text: string
}

/** Writes to its own sessions one at a time, and records the acknowledged state of each. */
class Worker {
  readonly #replica: Replica
  readonly #random: (limit: number) => number
  readonly #ids: string[] = []
  readonly acked: Map<string, Written>
  readonly ended: Set<string>

  constructor(replica: Replica, seed: number, acked: Map<string, Written>, ended: Set<string>) {
    this.#replica = replica
    this.acked = acked
    this.ended = ended
    let state = seed + 1
    this.#random = (limit) => {
      state = Math.imul(state, 48_271) % 0x7fffffff
      return Math.abs(state) % limit
    }
  }

  async write(): Promise<void> {
    const random = this.#random(100)
    if (this.#ids.length < SESSIONS / WORKERS) return this.#create()
    const place = this.#random(this.#ids.length)
    const id = this.#ids[place]!
    const written = this.acked.get(id)!
    if (random < 60) {
      await this.#replica.increment(id, '/n')
      written.n++
    } else if (random < 80) {
      const text = `${written.n} ${'x'.repeat(this.#random(200))}`
      await this.#replica.update(id, { text })
      written.text = text
    } else if (random < 90) await this.#replica.touch(id, { idleTimeout: 30 * MINUTE + this.#random(HOUR) })
    else {
      this.acked.delete(id)
      this.#ids[place] = this.#ids.at(-1)!
      this.#ids.pop()
      await this.#replica.end(id)
      this.ended.add(id)
    }
  }

  async #create(): Promise<void> {
    const { id } = await this.#replica.create({ n: 0, text: '' })
    this.#ids.push(id)
    this.acked.set(id, { n: 0, text: '' })
  }
}

/** Gives a wait twenty of its deadlines, because catching up with a million writes takes long. Other errors count. */
const patiently = async (wait: () => Promise<unknown>): Promise<unknown> => {
  for (let deadlinesLeft = 20; ; deadlinesLeft--)
    try {
      return await wait()
    } catch (error) {
      if (deadlinesLeft === 1 || !(error instanceof StillWaiting)) throw error
    }
}

/** Repeats an action until `isOver` returns true, and returns the number of runs. */
const repeatUntil = async (isOver: () => boolean, action: () => Promise<void>): Promise<number> => {
  let times = 0
  for (; !isOver(); times++) {
    await action()
    await tick()
  }
  return times
}

const listed = async (replica: Replica): Promise<Map<string, unknown>> => {
  const found = new Map<string, unknown>()
  for await (const { handle, data } of replica.sessions()) found.set(handle, data)
  return found
}

const bytesIn = async (directory: string): Promise<number> => {
  let bytes = 0
  for (const name of await readdir(directory)) bytes += (await stat(join(directory, name))).size
  return bytes
}

test(
  `every record keeps its last acknowledged state through ${WRITES} writes during backups, listings and catch-ups`,
  async () => {
    await using regions = await openRegions(['a', 'b'], {
      disk: true,
      session: { idleTimeout: '1h', maxLifetime: '2h' },
      // Records are constantly written to the rows and read from them.
      limits: {
        checkpointBytes: 1024 * 1024,
        maxCacheEntries: SESSIONS / 10,
        maxRecentCommits: 512,
      },
    })
    const acked = new Map<string, Written>()
    const ended = new Set<string>()
    let left = WRITES
    const isOver = () => left <= 0
    const workers = Array.from(
      { length: WORKERS },
      (_, n) => new Worker(n % 2 ? regions.b : regions.a, n, acked, ended),
    )
    const writing = Promise.all(
      workers.map(async (worker) => {
        while (left-- > 0) await worker.write()
      }),
    )
    const [backups, listings, catchUps] = await Promise.all([
      repeatUntil(isOver, async () => {
        for (const replica of [regions.a, regions.b])
          for await (const chunk of replica.rows()) {
            expect(chunk.length).toBeGreaterThan(0)
            for (let count = 0; count < 20 && !isOver(); count++) await tick()
          }
      }),
      repeatUntil(isOver, async () => {
        for (const replica of [regions.a, regions.b]) for await (const _ of replica.sessions()) if (isOver()) break
      }),
      repeatUntil(isOver, async () => {
        await regions.cut('a', 'b')
        const until_ = left - WRITES / 20
        while (left > until_ && !isOver()) await tick()
        regions.heal('a', 'b')
        // Catching up before the next partition depends on the load of this machine.
        await until(() => regions.a.status().links.b!.state !== 'down', 'the link')
      }),
      writing,
    ])
    console.info(`${backups} backups, ${listings} listings, ${catchUps} catch-ups`, regions.a.status().store)
    expect(Math.min(backups, listings, catchUps)).toBeGreaterThan(0)

    const expectAll = async () => {
      for (const replica of regions.all) {
        for (const [id, written] of acked) expect((await replica.get(id))?.data).toEqual(written)
        for (const id of ended) expect(await replica.get(id)).toBeUndefined()
        expect((await listed(replica)).size).toBe(acked.size)
        expect(replica.status()).toMatchObject({ sessions: acked.size, tombstones: ended.size })
      }
      expect(regions.faults).toEqual([])
    }
    await patiently(() => regions.settled())
    await expectAll()
    for (const name of regions.names) await regions.reopen(name)
    await patiently(() => regions.settled())
    await expectAll()

    // All sessions are purged two lifetimes later: a login may have prolonged an ended one.
    for (const name of regions.names) await regions.shut(name)
    for (const name of regions.names) await regions.reopen(name, { ports: { clock: later(6 * HOUR) } })
    const isEmpty = () => regions.all.every((each) => each.status().sessions + each.status().tombstones === 0)
    await patiently(() => until(isEmpty, 'all to be purged'))
    for (const name of regions.names) {
      await regions.shut(name)
      const location = regions.location(name)
      const storage = await levelEngine.open(location)
      const rows: string[] = []
      for await (const chunk of storage.rows.scan())
        for (const [key] of chunk) rows.push(Buffer.from(key).toString('latin1'))
      await storage.close()
      // Only the store's own state is left.
      expect(rows.filter((key) => key.startsWith('r'))).toEqual([])
      expect(rows).toContain('s')
      expect(await bytesIn(join(location, 'journal'))).toBeLessThan(64 * 1024)
    }
  },
  45 * MINUTE,
)
