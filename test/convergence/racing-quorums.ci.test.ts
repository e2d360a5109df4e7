/**
 * Quorum calls that race with replication, with each other and with faults. In play.ts, the regions settle after each
 * call. Here, links are slow, so a call that returns too early finds regions that still lack a write.
 */
import assert from 'node:assert/strict'
import type { Level, SojournError } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'
import { type Machines, type Regions, withRegions } from '#support/simulation/virtual-regions.js'
import { clusters, levelsOf, linksOf, type Name, neededFor, weighted } from './histories.js'

/** Much longer than any round trip, so only a call that misses its quorum may take this long. */
const TIMEOUT_MS = 4_000

const FAULTS = {
  none: 3,
  'is silent': 2,
  'is partitioned': 2,
  'loses its links during the calls': 2,
  'has just rejoined': 2,
  'has a corrupt record': 2,
}

interface Call {
  readonly kind: 'read' | 'write'
  readonly at: Name
  readonly level: Level
  readonly delayMs: number
}

/** Overlapping calls, while one region has a fault. */
interface Round {
  readonly fault: keyof typeof FAULTS
  readonly faulty: Name
  readonly calls: readonly Call[]
}

const cases = clusters.chain((names) => {
  const at = fc.constantFrom(...names)
  const call = fc.record({
    kind: fc.constantFrom('read', 'write'),
    at,
    level: levelsOf(names),
    delayMs: fc.constantFrom(0, 0, 1, 5, 20, 50, 100),
  })
  const round = fc.record({
    fault: fc.noShrink(weighted(FAULTS)),
    faulty: fc.noShrink(at),
    calls: fc.array(fc.noShrink(call), { maxLength: 16, size: 'max' }),
  })
  return fc.record({
    names: fc.constant(names),
    slowLinks: fc.array(fc.noShrink(fc.tuple(linksOf(names), fc.constantFrom(10, 30, 80)))),
    rounds: fc.array(round, { minLength: 1, maxLength: 4 }),
  })
})

/** The calls on one session, in which each write sets a new field. */
class Calls {
  readonly #regions: Regions<Name>
  readonly #time: Machines<Name>['time']
  readonly #session: { readonly id: string; readonly handle: string }
  readonly fields: string[] = []
  /** The number of regions that had to have each confirmed field. */
  readonly #confirmed = new Map<string, number>()

  constructor(regions: Regions<Name>, { time }: Machines<Name>, session: { id: string; handle: string }) {
    this.#regions = regions
    this.#time = time
    this.#session = session
  }

  /** @param reach the regions that certainly answer, and those that might */
  async make({ kind, at, level, delayMs }: Call, reach: { least: number; most: number }): Promise<void> {
    await this.#time.sleep(delayMs)
    const need = neededFor(level, this.#regions.names)
    const startedAt = this.#time.now
    const words = `a ${kind} in ${at} that needs ${need} regions`
    try {
      await (kind === 'write' ? this.write(at, level) : this.read(at, level))
      assert(need <= reach.most, `${words} has succeeded with ${reach.most}`)
      assert(this.#time.now - startedAt < TIMEOUT_MS, `${words} has waited for more`)
    } catch (error) {
      const { code, got, regions, mayHaveApplied } = error as SojournError
      if (code !== 'QUORUM_UNMET') throw error
      assert(need > reach.least, `${words} has failed after ${this.#time.now - startedAt} ms, with only ${regions}`)
      assert.equal(mayHaveApplied, kind === 'write')
      assert(got! < need && got === new Set(regions).size && regions!.includes(at), `${words} reports ${regions}`)
    }
  }

  async write(at: Name, level: Level): Promise<void> {
    const { names, all } = this.#regions
    const need = neededFor(level, names)
    const field = `field${this.fields.length}`
    this.fields.push(field)
    await this.#regions[at].update(this.#session.id, { [field]: true }, { write: level })
    const stored = await Promise.all(all.map((region) => region.inspect(this.#session.handle, [`/${field}`])))
    const holders = stored.filter(({ data }) => data?.[`/${field}`]).length
    assert(holders >= need, `a confirmed write is in ${holders} of the ${need} regions that it needs`)
    this.#confirmed.set(field, need)
  }

  async read(at: Name, level: Level): Promise<void> {
    const { names } = this.#regions
    const overlapping = [...this.#confirmed].filter(([, need]) => need + neededFor(level, names) > names.length)
    const { data } = (await this.#regions[at].get(this.#session.id, { read: level }))!
    for (const [field] of overlapping) assert(data[field], `a read in ${at} at the level ${level} has missed ${field}`)
  }
}

const playRound = async (regions: Regions<Name>, { time, disks }: Machines<Name>, calls: Calls, round: Round) => {
  const { fault, faulty } = round
  const others = regions.names.filter((name) => name !== faulty)
  if (fault === 'is silent') for (const other of others) regions.stall(faulty, other)
  if (fault === 'is partitioned' || fault === 'has just rejoined') await regions.cutOff(faulty)
  if (fault === 'has just rejoined') await calls.write(others[0]!, others.length).then(regions.healAll)
  if (fault === 'has a corrupt record') {
    await regions.shut(faulty)
    disks.get(faulty)!.corruptRow()
    await regions.reopen(faulty)
    await regions.until(
      () => others.every((other) => regions[faulty].status().links[other]!.state === 'live'),
      'the links',
    )
  }
  const cutting = fault === 'loses its links during the calls' && time.sleep(6).then(() => regions.cutOff(faulty))
  const isApart = fault === 'is silent' || fault === 'is partitioned'
  const reachOf = ({ at }: Call) => {
    if (fault === 'has a corrupt record') return { least: others.length, most: others.length + 1 }
    const side = at === faulty ? 1 : others.length
    return { least: isApart || cutting ? side : others.length + 1, most: isApart ? side : others.length + 1 }
  }
  await Promise.all([cutting, ...round.calls.map((call) => calls.make(call, reachOf(call)))])
  regions.healAll()
  // The first read replaces a corrupt record.
  await calls.read(faulty, 'local')
  await calls.read(faulty, 'all')
  await regions.settled()
}

const OPTIONS = { seed: 0, consistency: { timeout: TIMEOUT_MS }, links: { heartbeat: '5s' } } as const

test('[QUO-1] [QUO-2] [QUO-3] [QUO-5] [QUO-6] a confirmed write is in as many regions as its level says, and every read with an overlapping quorum sees it', () =>
  fc.assert(
    fc.property(fc.noBias(cases), ({ names, slowLinks, rounds }) =>
      withRegions(names, OPTIONS, async (regions, machines) => {
        const { network, time } = machines
        const session = await regions.eu.create({}, { write: 'all' })
        for (const [{ at, peer }, latencyMs] of slowLinks)
          network.setWire(at, peer, { ...network.wire(at, peer), latencyMs })
        const calls = new Calls(regions, machines, session)
        for (const round of rounds) await playRound(regions, machines, calls, round)

        // Writes that missed their quorum are kept, too, and no call is left waiting.
        assert.deepEqual(Object.keys((await regions.eu.get(session.id))!.data).sort(), calls.fields.sort())
        await time.sleep(TIMEOUT_MS / 2)
        for (const region of regions.all) assert.deepEqual(region.status().pending, { commits: 0, writes: 0, reads: 0 })
      }),
    ),
    { numRuns: runs(80) },
  ))
