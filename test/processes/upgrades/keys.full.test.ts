/** Better Auth's storage and the unstorage driver beside a real build that gave every session of a key a random id. */
import { randomUUID } from 'node:crypto'
import { connect } from '@sojourn/client'
import { listenForClients } from '@sojourn/gateway'
import { openReplica, type Replica } from '@sojourn/replica'
import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { openRegions, steppedClock } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { seeded } from '#support/seeded.js'

const CURRENT = { connect, listenForClients, openReplica, secondaryStorage, sojournDriver }
type Build = typeof CURRENT

const secret = 'the secret of the regions in these tests'
const TTL_S = 30 * 86_400
const LIST = 'active-sessions-ada'

/** An instance of an app. Each login is stored as Better Auth does it, and as Astro does. */
const siteOf = (build: Build, sessions: Parameters<typeof secondaryStorage>[0]['sessions']) => {
  const storage = build.secondaryStorage({ sessions })
  const driver = build.sojournDriver({ sessions, deletedFor: '1h', ttl: TTL_S })
  const tokenOf = (id: string) => id.replaceAll('-', '')
  const list = async (): Promise<{ token: string }[]> => JSON.parse((await storage.get(LIST)) ?? '[]')
  return {
    async save(id: string, step: number, now: number) {
      const others = (await list()).filter(({ token }) => token !== tokenOf(id))
      await storage.set(
        LIST,
        JSON.stringify([...others, { token: tokenOf(id), expiresAt: now + TTL_S * 1_000 }]),
        TTL_S,
      )
      await storage.set(tokenOf(id), JSON.stringify({ session: { userId: 'ada' }, step }), TTL_S)
      await driver.setItem(id, String(step))
    },
    logOut: (id: string) => Promise.all([storage.delete(tokenOf(id)), driver.removeItem(id)]),
    read: async (id: string) => [
      JSON.parse((await storage.get(tokenOf(id))) ?? '{"step":null}').step,
      JSON.parse((await driver.getItem(id)) ?? 'null'),
      (await list()).some(({ token }) => token === tokenOf(id)),
    ],
  }
}

describe('[KV-6] the current build and an earlier one (commit 9c5e5e72)', () => {
  let earlier: Build
  beforeAll(async () => {
    const urlOf = await buildOf('9c5e5e72', ['sojourn'])
    const adapters = ['better-auth.js', 'unstorage.js'].map((file) => urlOf('sojourn').replace('index.js', file))
    earlier = Object.assign({}, ...[...['client', 'gateway', 'replica'].map(urlOf), ...adapters].map(loadEarlier))
  }, BUILDING_MS)
  afterAll(closeOpened)

  it('agree on random logins, renewals, logouts and late writes, with each adapter in a region of each build', async () => {
    const clock = steppedClock()
    const common = { secret, ports: { clock }, consistency: { write: 'all' } } as const
    const eu = await earlier.openReplica({
      ...common,
      region: 'eu',
      location: await temporary(),
      listen: { port: 0 },
      peers: { us: null },
    })
    onTestFinished(() => eu.close())
    const us = await openReplica({
      ...common,
      region: 'us',
      location: await temporary(),
      peers: { eu: `ws://127.0.0.1:${eu.address!.port}` },
    })
    onTestFinished(() => us.close())
    const clientOf = async (build: Build, server: Build, replica: Replica) => {
      const listener = await server.listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
      onTestFinished(() => listener.close())
      const client = await build.connect({ url: `ws://127.0.0.1:${listener.address.port}` })
      onTestFinished(() => client.close())
      return siteOf(build, client)
    }
    const sites = [
      siteOf(earlier, eu),
      siteOf(CURRENT, us),
      await clientOf(CURRENT, earlier, eu),
      await clientOf(earlier, CURRENT, us),
    ]
    const random = seeded(1)
    const logins: { id: string; step: number | null }[] = []
    for (let step = 0; step < 180; step++) {
      const isNew = step % 6 === 0
      if (isNew) logins.unshift({ id: randomUUID(), step })
      const login = logins[isNew ? 0 : random.below(Math.min(logins.length, 5))]!
      const site = sites[random.below(sites.length)]!
      const isLogout = !isNew && random.below(5) === 0
      await (isLogout ? site.logOut(login.id) : site.save(login.id, step, clock.now()))
      login.step = isLogout || login.step === null ? null : step
      for (const [index, reader] of sites.entries())
        expect(await reader.read(login.id), `step ${step}, site ${index}`).toEqual([
          login.step,
          login.step,
          login.step !== null,
        ])
      clock.advance(500)
    }
  })

  it('keep logouts of logins that have not arrived, and a login beside the last logout', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const [old, current] = [siteOf(earlier, regions.eu), siteOf(CURRENT, regions.us)]
    const [first, kept, ofOld, ofCurrent] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()]
    await old.save(randomUUID(), 1, Date.now())
    await regions.settled()
    await current.save(first, 1, Date.now())
    await regions.settled()
    await regions.cut('eu', 'us')
    await old.save(ofOld, 1, Date.now())
    for (const id of [kept, ofCurrent]) await current.save(id, 1, Date.now())
    await Promise.all([old.logOut(first), old.logOut(ofCurrent), current.logOut(ofOld)])
    regions.heal('eu', 'us')
    await regions.settled()
    expect((await current.read(ofCurrent))[0]).toBe(null)
    for (const site of [current, old]) {
      expect(await site.read(kept)).toEqual([1, 1, true])
      for (const id of [first, ofOld]) expect((await site.read(id)).slice(0, 2)).toEqual([null, null])
      // The earlier driver stores nothing for such a logout, so only Better Auth's can hold.
      expect((await site.read(ofCurrent))[0]).toBe(null)
    }
  })

  it('reads the values and counters of an earlier store', async () => {
    const options = { region: 'eu', location: await temporary(), secret, session: { maxLifetime: '3650d' } } as const
    const windowS = 3_650 * 86_400
    const keys = ['verification:otp', 'revoked-sessions-before-ada', 'api-key:1']
    {
      await using sessions = await earlier.openReplica(options)
      const storage = earlier.secondaryStorage({ sessions })
      for (const key of keys) await storage.set(key, key, TTL_S)
      await storage.increment('limit', windowS)
    }
    await using sessions = await openReplica(options)
    const storage = secondaryStorage({ sessions })
    expect(await Promise.all(keys.map(storage.get))).toEqual(keys)
    expect(await storage.increment('limit', windowS)).toBe(2)
  })
})
