/** The order of keys beside a real build that sorts them, and that has smaller sessions. */
import * as clients from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import * as gateway from '@sojourn/gateway'
import * as replicas from '@sojourn/replica'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { anyObject, moveAnything } from '#support/documents/key-moves.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

const textOf = (session: { readonly data: object } | undefined) => JSON.stringify(session?.data)

describe('the current build and one that sorts keys (commit b1812629)', () => {
  let earlier: { readonly replica: typeof replicas; readonly client: typeof clients; readonly gateway: typeof gateway }
  beforeAll(async () => {
    const urlOf = await buildOf('b1812629')
    const load = (name: string) => loadEarlier(urlOf(name))
    earlier = { replica: load('replica'), client: load('client'), gateway: load('gateway') }
  }, BUILDING_MS)

  const opened = new Opened()
  afterEach(async () => {
    await opened.close()
    await closeOpened()
  })

  /** Creates sessions, edits them, and returns each one's last state. */
  const fill = async (sessions: replicas.Replica) => {
    const random = seeded(1)
    const states = []
    for (let count = 0; count < 30; count++) {
      let session = await sessions.create<AnyData>(anyObject(random))
      for (let step = 0; step < 6; step++)
        session = await sessions.update(session.id, (draft: AnyData) => moveAnything(random, draft))
      states.push(session)
    }
    return states
  }

  it('[UPGRADE-1] [DATA-4] its data opens with the same text, and it opens ours whole, and keeps our order', async () => {
    const options = { region: 'eu', location: await temporary() }
    const first = await earlier.replica.openReplica(options)
    const sorted = await fill(first).finally(() => first.close())
    const second = await replicas.openReplica({ ...options, maxFormat: 5 })
    const ordered = await fill(second).finally(() => second.close())
    const third = await earlier.replica.openReplica(options)
    for (const { id, data } of ordered) expect((await third.touch(id, { idleTimeout: '1h' }))!.data).toEqual(data)
    await third.close()
    const fourth = opened.add(await replicas.openReplica(options))
    for (const state of [...sorted, ...ordered]) expect(textOf(await fourth.get(state.id))).toBe(textOf(state))
  })

  it('[UPGRADE-1] [DATA-4] its region takes our writes and large sessions, and hands their order on', async () => {
    const options = { location: ':memory:', secret: 's'.repeat(32), consistency: { timeout: '60s' } } as const
    const us = opened.add(
      await earlier.replica.openReplica({
        ...options,
        region: 'us',
        listen: { port: 0 },
        peers: { eu: null, ap: null },
      }),
    )
    const url = `ws://127.0.0.1:${us.address!.port}`
    const eu = opened.add(await replicas.openReplica({ ...options, region: 'eu', peers: { us: url, ap: null } }))
    const large = await eu.create({ text: 'x'.repeat(500_000), answers: 1 }, { write: 'majority' })
    const states = [large, ...(await fill(eu))]
    await eu.update(large.id, { answers: 2 }, { write: 'majority' })
    states[0] = await eu.update(large.id, { answers: 1 }, { write: 'majority' })
    for (const { id, data } of states) expect((await us.get(id))!.data).toEqual(data)
    const ap = opened.add(await replicas.openReplica({ ...options, region: 'ap', peers: { us: url, eu: null } }))
    for (const state of states) await until(async () => textOf(await ap.get(state.id)) === textOf(state), 'the order')
  })

  it.each(['client', 'server'])('[UPGRADE-1] [WIRE-5] its %s works with ours, also if keys move', async (side) => {
    const [server, { connect }] =
      side === 'server' ? [earlier, clients] : [{ replica: replicas, gateway }, earlier.client]
    const replica = opened.add(await server.replica.openReplica({ region: 'eu', location: ':memory:' }))
    const { address } = opened.add(
      await server.gateway.listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } }),
    )
    const random = seeded(2)
    for (const scheme of ['ws', 'http']) {
      const client = opened.add(await connect({ url: `${scheme}://127.0.0.1:${address.port}` }))
      for (let count = 0; count < 30; count++) {
        let { id, data: base } = await client.create<AnyData>(anyObject(random))
        for (let step = 0; step < 6; step++) {
          const next = structuredClone(base)
          moveAnything(random, next)
          base = (await client.replace(id, next, { base })).data
          expect([base, (await replica.get(id))!.data]).toEqual([next, next])
        }
      }
    }
  })
})
