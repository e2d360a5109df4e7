/** The timing of expiry and garbage collection in one region, whose own timers must wake it. */
import assert from 'node:assert/strict'
import type { Replica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { type SteppedClock, steppedClock, withRegions } from '#support/simulation/virtual-regions.js'
import { weighted } from './histories.js'

/** Each step takes one second. The times of the model are in seconds. */
const SECOND = 1_000
const MAX_LIFETIME = 8
const PURGE_GRACE = 2
/** The regions are checked this long after each deadline. */
const TOLERANCE_MS = 50

const OPTIONS = {
  session: { idleTimeout: SECOND, maxLifetime: MAX_LIFETIME * SECOND, touchGranularity: 0 },
  purgeGrace: PURGE_GRACE * SECOND,
}

const steps = fc.record({
  action: weighted({
    create: 12,
    'create many': 1,
    touch: 24,
    end: 4,
    wait: 6,
    restart: 4,
    'stop for a while': 2,
    'fill the disk': 4,
  }),
  seconds: fc.integer({ min: 1, max: MAX_LIFETIME }),
})

/** More sessions than the reaper handles in one tick. */
const MANY = 130

interface Modelled {
  readonly id: string
  readonly handle: string
  readonly createdAt: number
  /** All idle deadlines that the session has had. Another region could still have any of them. */
  readonly idleDeadlines: number[]
  isEnded: boolean
}

const expiryOf = ({ createdAt, idleDeadlines }: Modelled) =>
  idleDeadlines.at(-1)! < createdAt + MAX_LIFETIME
    ? { at: idleDeadlines.at(-1)!, cause: 'idle' }
    : { at: createdAt + MAX_LIFETIME, cause: 'absolute' }

const reportOf = (session: Modelled) => `${session.handle} ${expiryOf(session).cause}`

const isLive = (session: Modelled, now: number) => !session.isEnded && now < expiryOf(session).at

/** A login in another region could have doubled the lifetime. */
const isStored = ({ createdAt, idleDeadlines, isEnded }: Modelled, now: number) =>
  now < Math.min(createdAt + 2 * MAX_LIFETIME, isEnded ? Infinity : Math.max(...idleDeadlines)) + PURGE_GRACE

const check = (region: Replica, all: readonly Modelled[], reported: readonly string[], now: number) => {
  const over = all.filter((session) => !session.isEnded && !isLive(session, now))
  assert.deepEqual(reported.toSorted(), over.map(reportOf).sort())
  const { sessions, expired, tombstones } = region.status()
  assert.deepEqual(
    { now, sessions, expired, tombstones },
    {
      now,
      sessions: all.filter((session) => isLive(session, now)).length,
      expired: over.filter((session) => isStored(session, now)).length,
      tombstones: all.filter((session) => session.isEnded && isStored(session, now)).length,
    },
  )
}

test('[EXP-1] [EXP-4] a region reports each expiry once and on time, and purges each record on time, also after a restart or a full disk', () =>
  fc.assert(
    fc.property(fc.noBias(fc.array(fc.noShrink(steps), { maxLength: 24, size: 'max' })), (history) =>
      withRegions(['eu'], { ...OPTIONS, seed: 0 }, async (regions, { time, disks }) => {
        const all: Modelled[] = []
        const reported: string[] = []
        const listen = (region: Replica) =>
          region.on('expired', ({ handle, cause }) => reported.push(`${handle} ${cause}`))
        const { fullParts } = disks.get('eu')!
        let now = 0
        const pass = (seconds: number) => {
          now += seconds
          return time.sleep(now * SECOND - time.now)
        }
        const create = async (seconds: number) => {
          const { id, handle } = await regions.eu.create({}, { idleTimeout: seconds * SECOND })
          all.push({ id, handle, createdAt: now, idleDeadlines: [now + seconds], isEnded: false })
        }
        const restart = async (downSeconds: number) => {
          const live = all.filter((session) => isLive(session, now))
          await regions.shut('eu')
          await pass(downSeconds)
          listen(await regions.reopen('eu'))
          await time.sleep(TOLERANCE_MS)
          // A region may report the expiries of its downtime while it opens, before an app can listen.
          const expiries = live.filter((session) => !isLive(session, now)).map(reportOf)
          reported.push(...expiries.filter((report) => !reported.includes(report)))
        }
        listen(regions.eu)

        const waits = Array(2 * MAX_LIFETIME + PURGE_GRACE).fill({ action: 'wait' }) as typeof history
        for (const { action, seconds } of [...history, ...waits]) {
          if (action === 'fill the disk') fullParts.add('journal')
          await pass(1)
          const oldest = all.find((session) => isLive(session, now))
          if (action === 'create') await create(seconds)
          if (action === 'create many') await Promise.all(Array.from({ length: MANY }, () => create(seconds)))
          if (action === 'end' && oldest) oldest.isEnded = await regions.eu.end(oldest.id)
          if (action === 'touch' && oldest) {
            await regions.eu.touch(oldest.id, { idleTimeout: seconds * SECOND })
            oldest.idleDeadlines.push(now + seconds)
          }
          await time.sleep(TOLERANCE_MS)
          if (action === 'restart' || action === 'stop for a while') await restart(action === 'restart' ? 0 : seconds)
          if (!fullParts.delete('journal')) check(regions.eu, all, reported, now)
        }
      }),
    ),
    { numRuns: runs(120) },
  ))

test('[EXP-4] a clock that jumps ahead for a moment costs no session and no tombstone', () =>
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 1_000 }), fc.integer({ min: 11, max: 60 }), (days, seconds) => {
      let errorMs = 0
      const clock: SteppedClock = Object.assign(steppedClock(), { now: () => clock.base.now() + errorMs })
      return withRegions(['eu'], { seed: 0, ports: { clock } }, async ({ eu }, { time }) => {
        const { id } = await eu.create({})
        await eu.end((await eu.create({})).id)
        errorMs = days * 86_400 * SECOND
        await time.sleep(seconds * SECOND)
        assert.equal(eu.status().expired, 1)
        errorMs = 0
        assert(await eu.get(id))
        assert.equal(eu.status().tombstones, 1)
      })
    }),
    { numRuns: runs(20) },
  ))

const lifetimes = fc.array(fc.integer({ min: 1, max: MAX_LIFETIME }), { minLength: 1, maxLength: 4 })

test('[EXP-4] a tombstone that a read has found corrupt stays while its session could be live, and is then purged', () =>
  fc.assert(
    fc.property(fc.nat(), fc.nat(MAX_LIFETIME - 1), fc.boolean(), (seed, downSeconds, losesIndex) =>
      withRegions(['eu'], { ...OPTIONS, seed }, async (regions, { time, disks }) => {
        const disk = disks.get('eu')!
        const retentionMs = (2 * MAX_LIFETIME + PURGE_GRACE) * SECOND
        const { id } = await regions.eu.create({}, { idleTimeout: MAX_LIFETIME * SECOND })
        await regions.eu.end(id)
        await regions.shut('eu')
        assert(disk.corruptRow())
        if (losesIndex) disk.corruptIndex()
        await time.sleep(downSeconds * SECOND)
        await regions.reopen('eu')
        await assert.rejects(regions.eu.get(id), { code: 'STORE_CORRUPT' })

        await time.sleep(retentionMs - TOLERANCE_MS - time.now)
        await assert.rejects(regions.eu.get(id), { code: 'STORE_CORRUPT' })
        // Its deadline is unreadable, so its retention starts again when the damage is found.
        await time.sleep((downSeconds + 1) * SECOND)
        assert.equal(await regions.eu.get(id), undefined)
        await regions.shut('eu')
        assert.equal(disk.corruptRow(), undefined, 'a row is left')
      }),
    ),
    { numRuns: runs(20) },
  ))

test('[EXP-4] a tombstone also stays if garbage collection is the first to find it corrupt', () =>
  fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: MAX_LIFETIME }), (seed, idleSeconds) =>
      withRegions(['eu'], { ...OPTIONS, seed }, async (regions, { time, disks }) => {
        const { id } = await regions.eu.create({}, { idleTimeout: idleSeconds * SECOND })
        await regions.eu.end(id)
        await regions.shut('eu')
        assert(disks.get('eu')!.corruptRow())
        await regions.reopen('eu')
        await time.sleep(2 * MAX_LIFETIME * SECOND - TOLERANCE_MS - time.now)
        await assert.rejects(regions.eu.get(id), { code: 'STORE_CORRUPT' })
        await time.sleep((2 * MAX_LIFETIME + PURGE_GRACE) * SECOND)
        assert.equal(await regions.eu.get(id), undefined)
      }),
    ),
    { numRuns: runs(20) },
  ))

test('[EXP-1] a region that starts with its clock ahead expires nothing while it waits for a peer', () =>
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 1_000 }), fc.integer({ min: 1, max: 15 }), (days, seconds) =>
      withRegions(['eu', 'us'], { seed: 0, session: { idleTimeout: '12h' } }, async (regions, { time }) => {
        const { id } = await regions.eu.create({})
        await regions.cut('eu', 'us')
        const clock: SteppedClock = Object.assign(steppedClock(), {
          now: () => clock.base.now() + days * 86_400 * SECOND,
        })
        const eu = await regions.reopen('eu', { ports: { clock } })
        await time.sleep(seconds * SECOND)
        assert.equal(eu.status().expired, 0)
        regions.heal('eu', 'us')
        await regions.until(async () => (await eu.get(id)) !== undefined, "the peer's time")
      }),
    ),
    { numRuns: runs(10) },
  ))

test('[EXP-1] a region reports each expiry once, also if it was down at that time or has lost its index', () =>
  fc.assert(
    fc.property(lifetimes, fc.nat(MAX_LIFETIME), fc.boolean(), (timeouts, upSeconds, losesIndex) =>
      // The region waits for its peer's clock, so it reports nothing before the test listens.
      withRegions(['eu', 'us'], { ...OPTIONS, purgeGrace: '1m', seed: 0 }, async (regions, { time, disks }) => {
        const reported: string[] = []
        const listen = (region: Replica) =>
          region.on('expired', ({ handle, origin }) => reported.push(`${handle} ${origin}`))
        listen(regions.eu)
        const all = await Promise.all(
          timeouts.map((seconds) => regions.eu.create({}, { idleTimeout: seconds * SECOND })),
        )
        await time.sleep(upSeconds * SECOND + TOLERANCE_MS)
        await regions.cut('eu', 'us')
        await regions.shut('eu')
        if (losesIndex) disks.get('eu')!.corruptIndex()
        await time.sleep(2 * SECOND)
        listen(await regions.reopen('eu'))
        regions.heal('eu', 'us')
        await time.sleep(2 * MAX_LIFETIME * SECOND)
        assert.deepEqual(reported.sort(), all.map(({ handle }) => `${handle} local`).sort())
      }),
    ),
    { numRuns: runs(20) },
  ))
