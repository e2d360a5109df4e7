/** The hook for SvelteKit, with a model of its event. test/processes has the real SvelteKit. */
import type { AnyData } from '@sojourn/core'
import { session as onSvelteKit } from 'sojourn/sveltekit'
import { expect, it } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { onDropped } from '#support/apps/routes.mjs'

it("a redirect that a hook returns for SvelteKit's __data.json keeps the cookie", async () => {
  const handle = onSvelteKit({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS, onDropped })
  const event = { request: new Request('http://localhost/__data.json'), locals: {} as AnyData, isDataRequest: true }
  const resolve = () => {
    event.locals.session.user = 'ada'
    return new Response(null, { status: 303, headers: { location: '/home' } })
  }
  const response = await handle({ event, resolve })
  expect(await response.json()).toEqual({ type: 'redirect', status: 303, location: '/home' })
  expect([response.headers.getSetCookie().length, response.headers.get('cache-control')]).toEqual([1, 'no-store'])
})
