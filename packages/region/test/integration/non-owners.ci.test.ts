/** Processes of one region whose settings differ. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core'
import { openRegion, type Region, type RegionOptions, visitRegion } from '@sojourn/region'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { memorySink } from '#support/services/memory-sink.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const APP = { shards: 4, subjectKey: 'the key of all subjects', session: { idleTimeout: '1d' } } as const
const HOUR_MS = 3_600_000

const directory = async () => {
  const place = { region: 'eu', location: join(await temporary(), 'eu') }
  return {
    location: place.location,
    enter: async (options: Partial<RegionOptions> = {}) => opened.add(await openRegion({ ...place, ...options })),
    visit: async () => opened.add(await visitRegion(place)),
  }
}

/** Lets every process read the roster until they run these numbers of shards. */
const untilRunning = (regions: readonly Region[], counts: readonly number[]) =>
  until(
    async () => {
      for (const region of regions) await region.refresh()
      return regions.every((region, at) => region.replicas.size === counts[at])
    },
    `the processes to run ${counts.join(', ')} shards`,
  )

/** Checks that no shard moves, although every process has read the roster several times. */
const expectStaying = async (regions: readonly Region[], counts: readonly number[]) => {
  for (let round = 0; round < 5; round++) for (const region of regions) await region.refresh()
  expect(regions.map(({ replicas }) => replicas.size)).toEqual(counts)
}

describe('a CLI command that joins a region', () => {
  it("a command runs no shard while an app is running, and its calls use the app's settings", async () => {
    const { enter, visit } = await directory()
    const sink = memorySink()
    const app = await enter({ ...APP, events: [sink] })
    const command = await visit()
    await expectStaying([app, command], [4, 0])
    const made = await Promise.all(Array.from({ length: 8 }, () => command.create({}, { subject: 'ada' })))
    for (const { livesForMs } of made) expect(livesForMs).toBeGreaterThan(23 * HOUR_MS)
    await until(() => sink.events.length >= made.length, 'the events')
  })

  it("without an app, a command runs the shards with the app's session lifetimes, until an app starts", async () => {
    const { enter, visit } = await directory()
    await (await enter(APP)).close()
    const command = await visit()
    const { id, livesForMs } = await command.create({})
    expect(livesForMs).toBeGreaterThan(23 * HOUR_MS)
    const app = await enter(APP)
    expect(app.replicas.size).toBe(4)
    await app.elevate(id, { subject: 'ada' })
    expect((await command.endSubject('ada')).ended).toBe(1)
  })
})

describe('a process whose settings differ from those of its region', () => {
  it('a process with different settings reports them, and runs no shard until the others have left', async () => {
    const { enter } = await directory()
    const app = await enter(APP)
    let aheadMs = 0
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + aheadMs }
    const script = await enter({ ports: { clock } })
    const faults: string[] = []
    script.on('fault', ({ message }) => faults.push(message))
    aheadMs = 2_000
    await expectStaying([app, script], [4, 0])
    expect(faults).toEqual([expect.stringMatching(/^OPTIONS_DIFFER: .* subjectKey\. /)])
    expect(script.status().processes.map(({ address }) => address)).not.toContainEqual(expect.stringContaining('?'))
    await app.close()
    await untilRunning([script], [4])
  })

  it('a process with different settings gets its share of the shards once most processes have its settings', async () => {
    const { enter } = await directory()
    const changed = { ...APP, session: { maxLifetime: '2h' } } as const
    const [old, first] = [await enter(APP), await enter(changed)]
    await expectStaying([old, first], [4, 0])
    const second = await enter(changed)
    await untilRunning([old, first, second], [0, 2, 2])
    expect((await old.create({})).livesForMs).toBeLessThanOrEqual(2 * HOUR_MS)
  })

  it('an idle timeout travels with the call, and does not decide where shards run', async () => {
    const { enter } = await directory()
    const [long, usual] = [await enter(APP), await enter({ ...APP, session: { idleTimeout: '30m' } })]
    await untilRunning([long, usual], [2, 2])
    const hoursAt = async (region: Region, options = {}) => {
      const made = await Promise.all(
        Array.from({ length: 16 }, () => region.create({}, { id: randomUUID(), ...options })),
      )
      return [...new Set(made.map((session) => Object(session).idleTimeoutMs / HOUR_MS))]
    }
    expect([await hoursAt(long), await hoursAt(usual), await hoursAt(usual, { idleTimeout: '2h' })]).toEqual([
      [24],
      [0.5],
      [2],
    ])
    await usual.close()
    expect(await hoursAt(await enter({ ...APP, session: {}, processes: { runsShards: false } }))).toEqual([24])
  })

  it("a job without an idle timeout takes the app's, for as long as the app runs", async () => {
    const { enter } = await directory()
    const app = await enter(APP)
    const job = await enter({ ...APP, session: {} })
    expect(job.lifetimes()).toEqual(app.lifetimes())
    expect(await job.create({})).toHaveProperty('idleTimeoutMs', 24 * HOUR_MS)
    await app.close()
    await untilRunning([job], [4])
    expect(job.lifetimes()).toMatchObject({ idleTimeoutMs: HOUR_MS / 2, hasDefaultIdleTimeout: true })
  })

  it('a process with different settings does not take the only shard, however many processes share them', async () => {
    const { enter } = await directory()
    await expectStaying([await enter({ session: { maxLifetime: '2d' } }), await enter(), await enter()], [1, 0, 0])
  })

  it('a new process joins one whose address has no flags', async () => {
    const { location, enter } = await directory()
    await (await enter(APP)).close()
    const other = createServer((connection) => connection.destroy()).listen(join(location, 'processes', 'ab.sock'))
    onTestFinished(() => void other.close())
    await once(other, 'listening')
    writeFileSync(join(location, 'processes', 'ab.address'), `ws://ab:0/?role=caller/?5/?0/?7/?`)
    expect((await enter(APP)).status().processes).toHaveLength(2)
  })

  it('a starting process causes no handover before it has published its settings', async () => {
    const { location, enter } = await directory()
    const app = await enter(APP)
    const socket = join(location, 'processes', 'ab.sock')
    const starting = createServer((connection) => connection.destroy()).listen(socket)
    onTestFinished(() => void starting.close())
    await once(starting, 'listening')
    await expectStaying([app], [4])
    expect(app.status().processes).toHaveLength(1)
  })

  it.each([
    ['subjectKey', { subjectKey: 'another key of all subjects' }],
    ['subjectKey', { subjectKey: undefined, secret: 'a secret that is the key by default' }],
    ['encryption', { encryption: { active: 'a', keys: { a: new Uint8Array(32).fill(7) } } }],
  ])("a process is refused, and causes no handover, if its %s differs from the region's", async (option, other) => {
    const { enter } = await directory()
    const app = await enter(APP)
    const before = [...app.replicas.values()]
    await expect(enter({ ...APP, ...other })).rejects.toMatchObject({ code: 'INVALID_OPTION', option })
    await app.refresh()
    expect([...app.replicas.values()].filter((replica) => before.includes(replica))).toHaveLength(4)
  })
})
