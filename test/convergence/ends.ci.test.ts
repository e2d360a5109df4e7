/**
 * Every kind of end outlives the sessions that it ends. A region ends a session during a partition, while the other one
 * keeps that session in use. The journal keeps nothing for the peer, so only the stored record can bring it the end.
 */
import assert from 'node:assert/strict'
import type { Replica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { reached } from './situations.js'

/** The times of a case are in seconds. */
const SECOND = 1_000
const IDLE_TIMEOUT = 4
const MAX_LIFETIME = 40
const PURGE_GRACE = 1
/** The time from the end of the partition until the regions are in sync. */
const HEALING = 3

const OPTIONS = {
  session: { idleTimeout: IDLE_TIMEOUT * SECOND, maxLifetime: MAX_LIFETIME * SECOND },
  purgeGrace: PURGE_GRACE * SECOND,
  links: { heartbeat: SECOND },
  limits: { maxRecentBytes: 1, maxBacklogBytes: 1 },
}

const LOGIN = { subject: 'ada', auth: { sid: 'phone' } }

interface Target {
  readonly id: string
  readonly handle: string
}

/** A new kind of end needs a row here. */
const ENDS = {
  end: (region: Replica, { id }: Target) => region.end(id),
  endHandle: (region: Replica, { handle }: Target) => region.endHandle(handle),
  endSubject: (region: Replica) => region.endSubject(LOGIN.subject),
  'endSubject with a sid': (region: Replica) => region.endSubject(undefined, LOGIN.auth),
  endOthers: async (region: Replica) => region.endOthers((await region.create({}, { subject: LOGIN.subject })).id),
  endAll: (region: Replica) => region.endAll(),
}
type Kind = keyof typeof ENDS

/** What the ending region lacks: nothing, the session's latest login with its id, or the whole session. */
type Gap = 'nothing' | 'the login' | 'the session'

/** `endAll` ends only the sessions that its region has. */
const gapsOf = (kind: Kind): Gap[] =>
  kind === 'endAll' ? ['nothing', 'the login'] : ['nothing', 'the login', 'the session']

interface Case {
  readonly seed: number
  /** The time from the end until the links return. */
  readonly partitionSeconds: number
  /** True if the ending region restarts in the middle of that time. */
  readonly restarts: boolean
}

const cases: fc.Arbitrary<Case> = fc.noBias(
  fc.record({
    seed: fc.noShrink(fc.nat()),
    partitionSeconds: fc.integer({ min: 1, max: MAX_LIFETIME - HEALING - 2 }),
    restarts: fc.boolean(),
  }),
)

const play = (kind: Kind, gap: Gap, { seed, partitionSeconds, restarts }: Case) =>
  withRegions(['eu', 'us'], { ...OPTIONS, seed }, async (regions, { time }) => {
    const { us } = regions
    if (gap === 'the session') await regions.cutAll()
    let session = await us.create({}, gap === 'the login' ? {} : LOGIN)
    if (gap !== 'the session') await regions.settled()
    await regions.cutAll()
    if (gap === 'the login') session = await us.elevate(session.id, LOGIN)
    await time.sleep(SECOND)
    await ENDS[kind](regions.eu, session)

    for (let second = 1; second <= partitionSeconds; second++) {
      await time.sleep(SECOND)
      assert(await us.touch(session.id), 'the partitioned region has lost the session')
      if (restarts && second === Math.ceil(partitionSeconds / 2)) await regions.reopen('eu')
    }
    await regions.eu.runtime.store.checkpoint()
    regions.healAll()
    await regions.settled()
    for (const region of regions.all) {
      const { state } = await region.inspect(session.handle)
      assert.equal(
        state,
        'ended',
        `${kind} in a region that lacks ${gap}: ${region.region} has the session as ${state}`,
      )
    }
    if (partitionSeconds > IDLE_TIMEOUT + PURGE_GRACE) reached('an end that outlasted the idle timeout')
  })

test('[END-1] [CUT-1] [EXP-4] every kind of end outlives the session that a partitioned region keeps in use, without the journal', () =>
  fc.assert(
    fc.property(cases, async (each) => {
      for (const kind of Object.keys(ENDS) as Kind[]) for (const gap of gapsOf(kind)) await play(kind, gap, each)
    }),
    { numRuns: runs(10) },
  ))
