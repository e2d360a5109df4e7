/** h3 2 without Node.js's response, with a model of its event. test/processes has the real h3. */
import { Readable } from 'node:stream'
import type { AnyData } from '@sojourn/core'
import { session } from 'sojourn/nuxt'
import { expect, it } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { regionOfTest } from '#support/adapters/session-app.js'

/** Returns a function that runs a handler in one browser. As in h3, the answer of `onError` gets no prepared header. */
const visitor = async (onError?: (error: unknown, event: AnyData) => Response) => {
  const middleware = session({ sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS })
  const app = { config: { onError } }
  let cookie = ''
  return async (handler: (session: AnyData, event: AnyData) => unknown) => {
    const req = new Request('http://localhost', { headers: { cookie } })
    const event = { app, req, res: { headers: new Headers(), errHeaders: new Headers() }, context: {} as AnyData }
    const answer = await middleware(event, () => handler(event.context.session, event)).catch((error) =>
      app.config.onError!(error, event),
    )
    const { headers } = answer instanceof Response ? answer : event.res
    cookie = headers.get('set-cookie')?.split(';')[0] ?? cookie
    return answer
  }
}

it('the answer of onError has the cookie of a login, and its changes are saved', async () => {
  const visit = await visitor((_, { context }) => Response.json(Object.assign(context.session, { errors: 1 })))
  await visit((session) => Object.assign(session, { cart: 'tea' }))
  await visit((session) => {
    session.user = 'ada'
    throw new Error('confirm your address')
  })
  expect(await visit((session) => ({ ...session }))).toEqual({ cart: 'tea', user: 'ada', errors: 1 })
})

it('a change inside a stream of Node.js is saved at its end', async () => {
  const visit = await visitor()
  await visit((session) => Object.assign(session, { cart: 'tea' }))
  async function* parts(session: AnyData) {
    yield Buffer.from('working')
    await new Promise((resolve) => setImmediate(resolve))
    session.result = 42
  }
  expect(await (await visit((session) => Readable.from(parts(session)))).text()).toBe('working')
  expect(await visit((session) => session.result)).toBe(42)
})

it('the headers that the app has prepared let no CDN store a response with the cookie', async () => {
  let prepared!: Headers
  await (await visitor())((session, { res }) => {
    session.seen = true
    prepared = res.headers
    prepared.set('cdn-cache-control', 'max-age=60')
    return new Response('page', { headers: { 'cache-control': 'no-store' } })
  })
  expect([...prepared]).toEqual([['cache-control', 'no-store']])
})

it('without the private symbol of `HTTPResponse`, h3 gets a redirect unchanged, and the cookie of its login', async () => {
  const visit = await visitor()
  const redirect = { status: 302, headers: new Headers({ location: '/' }) }
  const answer = await visit((session) => {
    session.user = 'ada'
    return redirect
  })
  expect(answer).toBe(redirect)
  expect(await visit((session) => session.user)).toBe('ada')
})
