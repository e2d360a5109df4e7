/** Clients, servers and processes beside a real build that sends a write as two copies of its data. */
import * as clients from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import * as gateway from '@sojourn/gateway'
import * as replicas from '@sojourn/replica'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { anyHandler, anySession } from '#support/documents/handlers.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { startMember } from '#support/processes/region-member.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'

describe('the current build and an earlier one (commit 9d9f78a0)', () => {
  let urlOf: (name: string) => string
  beforeAll(async () => {
    urlOf = await buildOf('9d9f78a0')
  }, BUILDING_MS)

  const opened = new Opened()
  afterEach(async () => {
    await opened.close()
    await closeOpened()
  })

  /** Makes overlapping edits through a client, and returns every result. */
  const play = async (isClientEarlier: boolean, isServerEarlier: boolean): Promise<unknown[]> => {
    const load = <T>(isEarlier: boolean, name: string, current: T): T =>
      isEarlier ? loadEarlier(urlOf(name)) : current
    const replica = opened.add(
      await load(isServerEarlier, 'replica', replicas).openReplica({ region: 'eu', location: ':memory:' }),
    )
    const { listenForClients } = load(isServerEarlier, 'gateway', gateway)
    const { address } = opened.add(await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } }))
    const client = opened.add(
      await load(isClientEarlier, 'client', clients).connect({ url: `ws://127.0.0.1:${address.port}` }),
    )
    const [random, results]: [ReturnType<typeof seeded>, unknown[]] = [seeded(1), []]
    for (let count = runs(200); count > 0; count--) {
      let { id, data: base } = await client.create<AnyData>(anySession(random))
      for (let step = 0; step < 5; step++) {
        // The copy shares the lines of the cart that the handler leaves alone.
        const next: AnyData = structuredClone(base)
        anyHandler(random).run(next)
        next.cart = next.cart.map(
          (line: object) => base.cart.find((old: object) => JSON.stringify(old) === JSON.stringify(line)) ?? line,
        )
        const { data } = await client.replace(id, next, { base })
        results.push(data)
        if (random.below(2) === 0) base = data
      }
    }
    return results
  }

  it('[UPGRADE-1] [WIRE-5] clients and servers of both builds give the same results for overlapping edits', async () => {
    const expected = await play(true, true)
    expect(await play(true, false)).toEqual(expected)
    expect(await play(false, true)).toEqual(expected)
    expect(await play(false, false)).toEqual(expected)
  })

  it.each(['earlier', 'current'])(
    '[UPGRADE-1] processes of both builds edit one cart while the %s one owns it',
    async (owner) => {
      const options = { region: 'eu', location: await temporary() }
      const modules = owner === 'earlier' ? [urlOf('region'), undefined] : [undefined, urlOf('region')]
      const members = []
      for (const module of modules) members.push(opened.add(await startMember(options, [], module)))
      const [random, expected] = [seeded(2), { n: 0, cart: [{ sku: -1 }] }]
      const { id } = await members[0]!.call('create', expected)
      for (let sku = 0; sku < 200; sku++) {
        const { length } = expected.cart
        const [from, count, items] = (
          [
            [length, 0, [{ sku }]],
            [random.below(length), Number(length > 1), []],
            [0, 0, []],
          ] as const
        )[random.below(3)]!
        expected.cart.splice(from, count, ...items)
        if (count === 0 && items.length === 0) expected.n++
        expect((await members[random.below(2)]!.call('editCart', id, from, count, items)).data).toEqual(expected)
      }
    },
  )
})
