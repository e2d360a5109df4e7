/** A previous store that calls back, and also returns a query builder. */
import { SojournStore } from '@sojourn/middleware/express'
import { expect, it, vi } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

it('a query builder that the previous store returns is not run again', async () => {
  await using regions = await openRegions(['eu'])
  const then = vi.fn()
  const get = (_id: string, done: (error: null, found: object) => void) => {
    done(null, { cookie: {}, user: 'ada' })
    return { then }
  }
  const store = new SojournStore({ sessions: regions.eu, adoptFrom: { get } })
  expect(await store.get('adopted')).toMatchObject({ user: 'ada' })
  expect(then).not.toHaveBeenCalled()
})
