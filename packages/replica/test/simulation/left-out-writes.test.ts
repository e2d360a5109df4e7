/** A peer leaves out the writes that a region should get from their origin. */
import { expect, test } from 'vitest'
import { withRegions } from '#support/simulation/virtual-regions.js'

// With one segment in flight, the next one combines many commits.
const OPTIONS = { seed: 0, limits: { maxUnackedBytes: 1 } }

test('[QUO-5] a region acknowledges no left-out write that it lacks, and gets it when the link to its origin fails', () =>
  withRegions(['eu', 'us', 'ap'], OPTIONS, async (regions, { time }) => {
    const { eu, us, ap } = regions
    for (const region of regions.all) await region.create({}, { write: 'all' })
    await regions.settled()
    regions.stall('eu', 'ap')
    regions.stall('us', 'ap')
    await us.create({})
    const { replica, head } = us.status()
    for (const region of [eu, us, eu, us]) {
      await time.sleep(10)
      await region.create({})
    }
    regions.flow('us', 'ap')
    await time.sleep(50)
    expect(ap.status().vector[replica]).toBe(head)

    await regions.cut('eu', 'ap')
    await regions.settled('us', 'ap')
  }))
