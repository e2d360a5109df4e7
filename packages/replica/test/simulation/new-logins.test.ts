/** A region that gets a call about a session before the link has brought it. */
import { expect, it } from 'vitest'
import { withRegions } from '#support/simulation/virtual-regions.js'

it.each(['get', 'isLive'] as const)('[CATCH-11] %s finds a login that is still on its way', (call) =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time }) => {
    regions.stall('eu', 'us')
    const { id, handle } = await regions.eu.create({}, { subject: 'ada' })
    expect(await regions.us.get(id, { read: 'local' })).toBeUndefined()
    void time.sleep(300).then(() => regions.flow('eu', 'us'))
    expect(await (call === 'get' ? regions.us.get(id) : regions.us.isLive(handle))).toBeTruthy()
  }),
)
