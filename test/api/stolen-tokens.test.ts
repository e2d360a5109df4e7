/** The detection of a stolen refresh token. */
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, openStepped } from '#support/regions/replica.js'

afterEach(closeOpened)

describe('stolen refresh tokens', () => {
  it.each([0, 10_000])(
    'a stolen refresh token is reported once both the user and the thief have rotated it again (grace: %i ms)',
    async (grace) => {
      const [eu, clock] = await openStepped()
      const reported: string[] = []
      eu.on('reused', ({ handle }) => reported.push(handle))
      const { id, handle } = await eu.create({})
      const [owner, thief] = [await eu.rotate(id, { grace: '10m' }), await eu.rotate(id, { grace: '10m' })]
      clock.advance(11 * 60_000)
      const next = await eu.rotate(thief.id, { grace })
      expect(reported).toEqual([])
      await eu.rotate(owner.id, { grace })
      expect(reported).toEqual([handle])
      expect(await eu.get(next.id)).toBeDefined()
    },
  )
})
