/** Runs one request on a given session, and reads what it has stored. */
import type { AnyData } from '@sojourn/core'
import { Browser } from './browser.js'
import { type Handler, sessionApp } from './session-app.js'

export type Change = (session: AnyData, request: AnyData) => unknown

/** Returns the data after a request on a session with `start`, and the reasons of drops. */
export const outcomeOf = async (start: object, route: Handler) => {
  const dropped: string[] = []
  const routes = { '/start': ({ session }: AnyData) => Object.assign(session, structuredClone(start)), '/route': route }
  const { url, sessions } = await sessionApp(routes, { onDropped: (reason) => dropped.push(reason) })
  const browser = new Browser()
  await browser.json('GET', `${url}/start`)
  await (await browser.request('GET', `${url}/route`)).text()
  return [await browser.json('GET', url), dropped, await sessions.count()]
}

export const set = (fields: object) => (session: AnyData) => Object.assign(session, fields)
