/** Tests a session that expires in some regions while another region keeps it alive. */
import type { Replica } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const REGIONS = ['ap', 'eu', 'us']

const options = {
  session: { idleTimeout: 10_000, maxLifetime: 300_000 },
  purgeGrace: 5_000,
  links: { heartbeat: 1_000, timeout: 3_000, maxReconnectDelay: 1_000, digestInterval: 3_600_000 },
}

const CALM = calmPlan(REGIONS, options)
// ap purges at once and keeps only one recent commit, so it cannot relay the edit of a purged record.
const KEEPS_NOTHING = { maxRecentCommits: 1, maxBacklogBytes: 1, checkpointBytes: 1 }
const PLAN = {
  ...CALM,
  options: { ...CALM.options, ap: { ...options, purgeGrace: 1, limits: KEEPS_NOTHING } },
}

describe('revived sessions', () => {
  // ap's progress on the feed of us covers an edit that ap has purged. If eu adopted that progress, us would never send
  // it the edit.
  it('[EXP-2] a revived session keeps an edit that one region still has, although another acknowledged and then purged it', async () => {
    const world = new RegionWorld(PLAN)
    const { network, time } = world
    const cut = (a: string, b: string) => {
      network.block(a, b)
      network.block(b, a)
      network.reset(a, b)
    }
    const heal = (a: string, b: string) => {
      network.unblock(a, b)
      network.unblock(b, a)
    }
    for (const region of world.regions.values()) region.start()
    await time.advance(2_000)
    const [ap, eu, us] = REGIONS.map((name) => world.regions.get(name)!.replica!) as [Replica, Replica, Replica]
    const { id } = await world.runUntilDone(us.create({ from: 'us' }))
    await time.advance(500)

    cut('eu', 'us')
    cut('eu', 'ap')
    await world.runUntilDone(us.update(id, { edited: true }, { touch: false }))
    await time.advance(8_000)
    await world.runUntilDone(eu.touch(id))
    await time.advance(2_000)
    expect(await ap.get(id)).toBeUndefined()
    expect(ap.status()).toMatchObject({ sessions: 0, expired: 0 })
    expect(us.status()).toMatchObject({ sessions: 0, expired: 1 })

    await world.runUntilDone(ap.create({ another: 'session' }))
    cut('ap', 'us')
    heal('eu', 'ap')
    await time.advance(4_000)
    expect((await eu.get(id))?.data).toEqual({ from: 'us' })
    heal('eu', 'us')
    await time.advance(4_000)
    for (const replica of [ap, eu, us]) expect((await replica.get(id))?.data).toEqual({ from: 'us', edited: true })
  })
})
