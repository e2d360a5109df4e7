/** The simulations behind the demo's topics "Quorums" and "Expiry". */
import {
  ExpiryWorld,
  HEAL_LINKS,
  LATENCY_MS,
  LINKS,
  MAX_CART_LINES,
  PARTITION_ASIA,
  QUIET_MS,
  type QuorumOrder,
  QuorumWorld,
  REGIONS,
  WRITE_LEVELS,
} from '@sojourn/sim/shop'
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../sim/src/machine/prng.js'
import { EXPIRY_TOUR } from '../../web/demo/expiry-tour.js'
import { QUORUMS_TOUR } from '../../web/demo/quorums-tour.js'
import { READING_MS } from '../../web/demo/topic.js'

const SEEDS = [1, 2, 4711]

const linkClick = (random: Prng) =>
  `${random.pick(LINKS)}.${random.pick(['cut', 'heal', 'heal', random.int(LATENCY_MS.min, LATENCY_MS.max)] as const)}` as const

describe('quorums in the demo', () => {
  const summaryOf = (world: QuorumWorld, order: QuorumOrder) => {
    const { isMet, afterMs } = order.answer!
    const confirmations = Object.entries(order.confirmedAfterMs).map(([region, ms]) => `${region} ${Math.round(ms)}`)
    return `${isMet ? 'met' : 'failed'} ${Math.round(afterMs)} (${confirmations}) in ${world.holdersOf(order)}`
  }

  it.each(SEEDS)('each step of the tour ends as its caption says, with seed %i', async (seed) => {
    const world = await QuorumWorld.open(seed)
    const results = []
    for (const { script } of QUORUMS_TOUR) {
      await world.play(script)
      results.push(summaryOf(world, world.orders.at(-1)!))
      await world.play([READING_MS])
    }
    expect(results).toEqual([
      'met 0 (eu 0) in eu,us,ap',
      'met 80 (eu 0,us 80) in eu,us,ap',
      'met 240 (eu 0,us 80,ap 240) in eu,us,ap',
      'failed 1000 (ap 0) in ap',
      'failed 1000 (ap 0) in eu,us,ap',
    ])
    expect(summaryOf(world, world.orders[3]!)).toBe('met 80 (eu 0,us 80) in eu,us,ap')
  })

  it('the first item travels as that item, and not as a whole session', async () => {
    const world = await QuorumWorld.open(1)
    await world.play(['eu.tea', 20])
    expect(world.flights.map(({ cargo }) => cargo)).toEqual(['tea', 'tea'])
  })

  it.each(SEEDS)('the confirmations of random writes agree with their answers, with seed %i', async (seed) => {
    const world = await QuorumWorld.open(seed)
    const random = new Prng(`quorums ${seed}`)
    while (world.allows('eu.tea')) {
      if (random.chance(0.4)) await world.play([linkClick(random)])
      await world.play([`level.${random.pick(WRITE_LEVELS)}`, `${random.pick(REGIONS)}.tea`, random.int(0, 400)])
      for (const order of world.orders.slice(-3))
        expect(world.holdersOf(order)).toEqual(expect.arrayContaining(Object.keys(order.confirmedAfterMs)))
    }
    await world.play([...HEAL_LINKS, QUIET_MS])
    for (const order of world.orders) {
      const hasEnough = Object.keys(order.confirmedAfterMs).length > WRITE_LEVELS.indexOf(order.level)
      expect(hasEnough, JSON.stringify(order)).toBe(order.answer!.isMet)
    }
    expect(world.orders.some(({ answer }) => !answer!.isMet)).toBe(true)
    for (const region of REGIONS) expect(world.carts[region]).toHaveLength(MAX_CART_LINES)
  })
})

describe('expiry in the demo', () => {
  const stagesOf = (world: ExpiryWorld) =>
    REGIONS.map((region) => world.stageIn(region))
      .map((stage) => ('leftMs' in stage ? `${stage.name} ${Math.ceil(stage.leftMs / 1_000)}` : stage.name))
      .join()

  it.each(SEEDS)('each step of the tour ends as its caption says, with seed %i', async (seed) => {
    const world = await ExpiryWorld.open(seed)
    const results = []
    for (const { script } of EXPIRY_TOUR) {
      await world.play(script)
      results.push(stagesOf(world))
      await world.play([READING_MS])
    }
    expect(results).toEqual([
      'live 10,live 10,live 10',
      'collected,collected,collected',
      'tombstone 60,tombstone 60,live 7',
      'tombstone 51,tombstone 51,tombstone 51',
      'collected,collected,collected',
    ])
  })

  it('a partitioned region misses a renewal until the links heal, and no use extends the lifetime', async () => {
    const world = await ExpiryWorld.open(1)
    await world.play(['eu.login', 8_000, ...PARTITION_ASIA, 'eu.use', 2_000])
    expect(stagesOf(world)).toBe('live 8,live 8,expired 3')
    await world.play([...HEAL_LINKS, 7_000, 'ap.use', 8_000, 'us.use', 1_000])
    expect(stagesOf(world)).toBe('live 4,live 4,live 4')
    expect(world.stageIn('eu')).toMatchObject({ isAtLimit: true })
  })

  it.each(SEEDS)('after random clicks, time runs until every record is collected, with seed %i', async (seed) => {
    const world = await ExpiryWorld.open(seed)
    const random = new Prng(`expiry ${seed}`)
    for (let click = 0; click < 100; click++) {
      const action = random.weighted({ login: 3, use: 5, logout: 1 })
      await world.play([linkClick(random), `${random.pick(REGIONS)}.${action}`, random.int(0, 2_000)])
    }
    await world.play([10_000, 'eu.login', 'eu.logout', ...HEAL_LINKS, Number.POSITIVE_INFINITY])
    expect(stagesOf(world)).toBe('collected,collected,collected')
  })
})
