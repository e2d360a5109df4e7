/** A step-up that creates a new session, while the user is at the limit of sessions. */
import { connect } from '@sojourn/client'
import { listenForClients } from '@sojourn/gateway'
import { sessionHandler } from 'sojourn/fetch'
import { afterEach, expect, it, onTestFinished } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

it('a step-up stays logged in if its new session displaces the previous one', async () => {
  const region = { subjectKey: 'names the users of a step-up test', session: { maxPerSubject: 1 } }
  const { replica } = await opened.serve({ region })
  const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
  const sessions = await connect({ url: `ws://127.0.0.1:${listener.address.port}` })
  onTestFinished(() => sessions.close().then(() => listener.close()))
  const handle = sessionHandler(
    { sessions, cookie: CONTRACT_OPTIONS.cookie, subject: (data) => data.user, auth: (data) => data.claims },
    (request, session) => {
      Object.assign(session, { user: 'ada', claims: { acr: new URL(request.url).pathname } })
      // Reading the id makes the login create a new session.
      return Response.json(session.id.length)
    },
  )
  const login = await handle(new Request('http://localhost/silver'))
  const cookie = login.headers.getSetCookie()[0]!.split(';')[0]!
  await handle(new Request('http://localhost/gold', { headers: { cookie } }))
  const levels = []
  for await (const { auth } of replica.sessionsOf('ada')) levels.push(auth?.acr)
  expect(levels).toEqual(['/gold'])
})
