/** Tests the comparison behind `sojourn verify` with regions whose records change as time passes. */
import type { Clock } from '@sojourn/core/internal'
import { DIGEST_SLICES, incompleteText } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { compareRegions, type RegionTarget } from '../../src/admin/compare.js'

/** Returns the versions in one slice of a region, by key. */
type Contents = (slice: number, now: number) => Record<string, number>

const compare = (eu: Contents, us: Contents, requestMs = 0) => {
  let now = 0
  const target = (region: string, contents: Contents): RegionTarget => {
    const versionsIn = (slice: number) =>
      Object.entries(contents(slice, now)).map(([key, version]) => ({ key: `${slice} ${key}`, version: `${version}` }))
    const ask = async (name: string, { slice }: { slice: number }) => {
      now += requestMs
      if (name === 'versions') return { versions: versionsIn(slice) }
      const all = Array.from({ length: DIGEST_SLICES }, (_, each) => versionsIn(each))
      return { asOf: now, slices: all.map((list) => ({ records: list.length, digest: JSON.stringify(list) })) }
    }
    return { region, client: { ask: ask as never } }
  }
  const pause = async (ms: number) => {
    now += ms
  }
  const options = { waitMs: 2_000, repair: false, clock: { monotonic: () => now } as Clock, pause }
  return compareRegions([target('eu', eu), target('us', us)], [], options, { report() {} })
}

/** Every slice has a record that is written twice a second, and that arrives a second later. */
const busy: Contents = (_, now) => ({ busy: Math.floor(now / 500) })
const delayed: Contents = (slice, now) => busy(slice, now - 1_000)
const MANY = Object.fromEntries(Array.from({ length: 100 }, (_, key) => [key, 1]))

describe('verify under load', () => {
  it('regions agree although writes are always in flight in every slice', async () => {
    expect(await compare(busy, delayed)).toMatchObject({ agree: true, complete: true, differ: [], moving: 0 })
  })

  it('a missing record in the last slice is found behind those writes', async () => {
    const verdict = await compare((slice, now) => ({ ...busy(slice, now), ...(slice === 255 && { lost: 1 }) }), delayed)
    expect(verdict).toMatchObject({
      agree: false,
      complete: true,
      differ: [{ key: '255 lost', versions: { eu: '1' } }],
    })
  })

  it('a missing record that keeps changing makes the comparison incomplete', async () => {
    const verdict = await compare(
      (slice, now) => (slice === 7 ? busy(slice, now) : {}),
      () => ({}),
    )
    expect(verdict).toMatchObject({ agree: false, complete: false, differ: [], movingKeys: ['7 busy'] })
    expect(incompleteText(verdict)).toContain('incomplete: 1 record kept changing')
  })

  it('a write in flight is no difference, even if the first pass takes longer than the wait', async () => {
    const since =
      (at: number): Contents =>
      (slice, now) =>
        slice === 0 && now >= at ? { late: 1 } : {}
    expect(await compare(since(0), since(41_000), 10_000)).toMatchObject({ agree: true, records: { eu: 1, us: 1 } })
  })

  it('a record that all regions purge meanwhile is no difference', async () => {
    expect(
      await compare(
        (_, now) => (now === 0 ? { old: 1 } : {}),
        () => ({}),
      ),
    ).toMatchObject({ agree: true })
  })

  it('the comparison stops at too many differences and says so, but goes on if they arrive', async () => {
    expect(
      await compare(
        () => MANY,
        () => ({}),
      ),
    ).toMatchObject({ agree: false, complete: false, unexamined: 56 })
    const arriving = await compare(
      () => MANY,
      (slice, now) => (now > 0 && slice < 255 ? MANY : {}),
    )
    expect(arriving).toMatchObject({ complete: true, differ: { length: 100 } })
  })
})
