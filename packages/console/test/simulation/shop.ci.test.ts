/** The simulated shop behind the demo page, and the ledger that counts its lost writes. */
import {
  type Click,
  type ClickScript,
  DELIVERIES,
  HEAL_LINKS,
  LINKS,
  MAX_CART_LINES,
  PARTITION_ASIA,
  QUIET_MS,
  REGIONS,
  REPAIRS,
  type ShopAction,
  ShopWorld,
} from '@sojourn/sim/shop'
import { describe, expect, it } from 'vitest'
import { EVERYTHING } from '#support/runs.js'
import { Prng } from '../../../sim/src/machine/prng.js'
import { Ledger } from '../../../sim/src/shop/ledger.js'
import { TOUR } from '../../web/demo/tour.js'
import { arrivalsOf, whyInBlob, whyInSojourn } from '../../web/demo/wording.js'

const played = async (script: ClickScript, seed = 1): Promise<ShopWorld> => {
  const world = await ShopWorld.open(seed)
  await world.play(script)
  return world
}

/** Expects that each write of a healed world has an explanation, and that none is said to be still on its way. */
const expectSettled = ({ writes, sojourn, blob }: ShopWorld) => {
  for (const write of writes) {
    const verdicts = [sojourn.verdictOn(write), blob.verdictOn(write)]
    const texts = [whyInSojourn(sojourn, write), arrivalsOf(sojourn, write), whyInBlob(blob, write)]
    expect([...verdicts, ...texts].join(' '), JSON.stringify(write)).not.toMatch(/on its way|not yet|not reached/)
  }
}

describe('the simulation behind the demo page', () => {
  it.each([1, 2, 4711])(
    'the demo reaches the expected totals after each step of its guided tour, with seed %i',
    async (seed) => {
      const world = await played([], seed)
      const totals = []
      for (const { script } of TOUR) {
        await world.play(script)
        totals.push(`${world.writes.length} ${world.sojourn.lost} ${world.blob.lost} ${world.sojourn.agrees}`)
      }
      expect(totals).toEqual(['3 0 1 true', '5 0 2 true', '7 0 2 false', '7 0 3 true', '10 1 4 true'])
    },
  )

  it('the demo sends the same frames for the same seed and clicks, and different ones for another seed', async () => {
    const world = await played([])
    for (let click = 0; click < 40; click++) {
      await world.clickAtRandom()
      await world.play([1, 16])
    }
    await world.play([QUIET_MS, QUIET_MS])
    const script = [...world.script, QUIET_MS]
    expect((await played(script)).fingerprint).toBe(world.fingerprint)
    expect((await played(script, 2)).fingerprint).not.toBe(world.fingerprint)
  })

  it("the demo's last-write-wins store loses nothing in a partition if no writes are concurrent", async () => {
    const { blob } = await played([
      'eu-ap.cut',
      'eu.login',
      3_000,
      'eu.stop',
      'ap.tea',
      500,
      'eu.start',
      3_000,
      'eu.honey',
      500,
    ])
    expect([blob.lost, blob.agrees, blob.shownIn('ap').cart]).toEqual([
      0,
      true,
      [
        { order: 2, product: 'tea' },
        { order: 3, product: 'honey' },
      ],
    ])
  })

  it.each<[string, Click[], string[], string[]]>([
    ['the later of two choices wins', ['ap.post', 'eu.pickup'], ['lost to 3', 'kept'], ['lost to 3', 'kept']],
    ['the same choice on both sides is no loss', ['ap.post', 'eu.post'], ['replaced', 'kept'], ['replaced', 'kept']],
    [
      'a choice that the user has changed is no loss',
      ['eu.post', 'eu.pickup', 'ap.post'],
      ['replaced', 'lost to 4', 'kept'],
      ['replaced', 'lost to 4', 'kept'],
    ],
    [
      'a choice that the other side has repeated and then changed is lost',
      ['eu.post', 'ap.post', 'ap.pickup'],
      ['lost to 4', 'replaced', 'kept'],
      ['lost to 4', 'replaced', 'kept'],
    ],
    [
      'a choice to which the other side has come round is no loss',
      ['eu.post', 'ap.pickup', 'ap.post'],
      ['replaced', 'replaced', 'kept'],
      ['replaced', 'replaced', 'kept'],
    ],
    ['only the plain store loses it to an order', ['ap.post', 'eu.tea'], ['kept', 'kept'], ['lost to 3', 'kept']],
  ])('deliveries in a partition: %s', async (_name, clicks, inSojourn, inBlob) => {
    const world = await played(['eu.login', 500, ...PARTITION_ASIA, ...clicks, 500, ...HEAL_LINKS, QUIET_MS])
    const verdictsIn = (ledger: Ledger) =>
      world.writes.slice(1).map((write) => {
        const winner = ledger.fates.get(write)!.lostTo
        return winner ? `lost to ${winner.number}` : ledger.verdictOn(write)
      })
    expect([verdictsIn(world.sojourn), verdictsIn(world.blob)]).toEqual([inSojourn, inBlob])
    expect([world.sojourn.agrees, world.blob.agrees]).toEqual([true, true])
  })

  it.each<[string, ClickScript]>([
    ['the later of two logouts', ['eu.logout', 30, 'us.logout']],
    ['an order after a logout', [...PARTITION_ASIA, 'eu.logout', 500, 'ap.tea']],
    ['an overwritten delivery', [...PARTITION_ASIA, 'ap.post', 30, 'eu.pickup']],
    ['two deliveries and a logout', [...PARTITION_ASIA, 'ap.post', 30, 'eu.pickup', 500, 'us.logout']],
    ['an order in a region that has missed a logout', ['us.stop', 'eu.logout', 500, 'us.start', 'us.tea']],
  ])('after the links have healed, no write is still on its way: %s', async (_name, script) => {
    expectSettled(await played(['eu.login', 500, ...script, 500, ...HEAL_LINKS, QUIET_MS]))
  })

  it('two stores that show the same at every click, and in the end, have the same count of lost writes', async () => {
    const shopsOf = (ledger: Ledger) => JSON.stringify(REGIONS.map((region) => ledger.shownIn(region)))
    const counts = new Set<number>()
    for (let seed = 1; seed <= (EVERYTHING ? 300 : 30); seed++) {
      const random = new Prng(`equal states ${seed}`)
      const world = await played(['eu.login', 500], seed)
      const { sojourn, blob } = world
      const playIfEqual = async (script: ClickScript) => {
        await world.play(script)
        if (shopsOf(sojourn) !== shopsOf(blob)) return false
        expect(blob.lost, world.script.join(' ')).toBe(sojourn.lost)
        counts.add(sojourn.lost)
        return true
      }
      const click = (): ClickScript => [
        `${random.pick(['eu', 'ap'] as const)}.${random.weighted({ post: 6, pickup: 6, tea: 1, logout: 1 })}`,
        500,
      ]
      const partition = () => [[...PARTITION_ASIA], ...Array.from({ length: 4 }, click), [...HEAL_LINKS, QUIET_MS]]
      for (const script of [...partition(), ...partition()]) if (!(await playIfEqual(script))) break
    }
    expect(Math.max(...counts)).toBeGreaterThan(0)
  })

  it('choosing a lost delivery again does not undo its loss', async () => {
    const { sojourn } = await played(['eu.login', 500, 'us.post', 'ap.pickup', 500, 'us.post', 500])
    expect([sojourn.lost, sojourn.shownIn('ap').delivery?.number]).toEqual([1, 4])
  })

  // With seeds 2 and 4, Sojourn loses no delivery, so they would leave no loss to check.
  it.each([1, 3, 5])(
    'among random clicks, Sojourn loses a delivery only to a later one, with seed %i',
    async (seed) => {
      const world = await played([], seed)
      const random = new Prng(`deliveries ${seed}`)
      for (let click = 0; click < 80; click++) {
        await world.clickAtRandom()
        await world.play([`${random.pick(REGIONS)}.${random.pick(DELIVERIES)}`])
      }
      await world.play([...REPAIRS, QUIET_MS])
      const losses = [...world.sojourn.fates].filter(([, { isLost }]) => isLost)
      expect(losses.length).toBeGreaterThan(0)
      for (const [write, { lostTo }] of losses) {
        expect([write.action, lostTo?.action].sort()).toEqual(['pickup', 'post'])
        expect(lostTo!.at).toBeGreaterThan(write.at)
      }
      expectSettled(world)
    },
  )

  it('a shop that is catching up refuses an order in a session whose logout it has missed', async () => {
    const missedLogout: ClickScript = ['eu.login', 500, 'eu-us.cut', 'us-ap.cut', 500, 'eu.logout', 500, 'eu-us.heal']
    const { sojourn, writes } = await played([...missedLogout, 440, 'us.tea'])
    expect(whyInSojourn(sojourn, writes.at(-1)!)).toMatch(/America was catching up.* refused the click/)
    expect([sojourn.lost, sojourn.shownIn('us').cart]).toEqual([0, undefined])
  })

  it.each<[string, ClickScript]>([
    ['an earlier login', ['eu.login', 1_000, 'eu.logout', 3_000, 'ap.login', 500, 'ap.tea']],
    ['a later login', ['ap.login', 500, 'ap.tea', 500, 'eu.login', 1_000, 'eu.logout']],
  ])('the logout of %s leaves an independent login alone, in both stores', async (_name, script) => {
    const { sojourn, blob, writes } = await played([...PARTITION_ASIA, 500, ...script, 500, ...HEAL_LINKS, QUIET_MS])
    for (const ledger of [sojourn, blob]) {
      expect(writes.map((write) => ledger.verdictOn(write))).toEqual(Array(4).fill('kept'))
      for (const region of REGIONS) expect(ledger.shownIn(region).cart).toMatchObject([{ product: 'tea' }])
    }
  })

  it('the demo merges a full cart over the slowest links before its simulation pauses', async () => {
    const apart = LINKS.flatMap((link): Click[] => [`${link}.400`, `${link}.cut`])
    const orders = Array<Click>(MAX_CART_LINES + 5).fill('eu.tea')
    const { sojourn } = await played(['eu.login', 500, ...apart, ...orders, 'ap.honey', QUIET_MS, ...REPAIRS, QUIET_MS])
    expect(sojourn.shownIn('us').cart!.length).toBe(MAX_CART_LINES + 1)
    expect(sojourn.agrees).toBe(true)
  })
})

describe("the demo's ledger of acknowledged writes", () => {
  const TEA = [{ order: 1, product: 'tea' }] as const
  it.each([
    ['an order that stays', ['tea'], [TEA], 0],
    ['an order that disappears', ['tea'], [TEA, []], 1],
    ['an order that comes back', ['tea'], [[], TEA], 0],
    ['a session that disappears without a logout', ['login', 'tea'], [undefined], 2],
    ['a cart that a logout ends', ['tea', 'logout'], [undefined], 0],
    ['a logout that is undone', ['logout'], [undefined, []], 1],
    ['a logout that is undone until the next click', ['logout'], [undefined, [], 'click', undefined], 1],
    ['a logout that is undone only between two clicks', ['logout'], [undefined, [], undefined], 0],
  ] as const)(
    'the demo counts a write as lost if later reads lack its effect: %s',
    (_name, actions: readonly ShopAction[], reads, lost) => {
      const ledger = new Ledger()
      for (const [at, action] of actions.entries())
        ledger.recordAcknowledgement({ number: at + 1, session: 1, region: 'eu', action, at })
      for (const read of reads)
        if (read === 'click') ledger.recordClick(1)
        else ledger.recordRead('eu', 1, read, 10)
      expect(ledger.lost).toBe(lost)
    },
  )
})
