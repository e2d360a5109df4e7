/** Logs many users in to an app, and later checks their sessions. */
import { type SessionData, sessionData } from './session-data.js'
import { forEachOf } from './subject.js'

const CONCURRENCY = 64

const call = async (url: string, method: string, cookie?: string): Promise<Response> => {
  const response = await fetch(url, { method, headers: cookie === undefined ? {} : { cookie } })
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status}: ${await response.text()}`)
  return response
}

const cookieOf = async (response: Response): Promise<string | undefined> => {
  await response.arrayBuffer()
  return response.headers.getSetCookie()[0]?.split(';')[0]
}

/** Creates the sessions 0 to `count` - 1, and returns their cookies. */
export const logIn = async (url: string, count: number): Promise<string[]> => {
  const cookies: string[] = []
  await forEachOf(count, CONCURRENCY, async (index) => {
    const cookie = await cookieOf(await call(`${url}/login/${index}`, 'POST'))
    if (cookie === undefined) throw new Error(`${url}/login/${index}: no cookie was set`)
    // The first use may renew the cookie. A browser keeps the new one, and the load generator cannot.
    cookies[index] = (await cookieOf(await call(`${url}/read`, 'GET', cookie))) ?? cookie
  })
  if (new Set(cookies).size !== count) throw new Error(`${url}: ${count} logins did not give ${count} sessions`)
  return cookies
}

/**
 * Checks that sessions contain the data of their login, except for the field that requests change, and that a request
 * changes it.
 * @param cookies the cookies of the sessions 0, 1, 2, …
 */
export const checkSessions = async (url: string, cookies: readonly string[], some: number): Promise<void> => {
  const step = Math.max(1, Math.floor(cookies.length / some))
  for (let index = 0; index < cookies.length; index += step) {
    const read = async () => (await (await call(`${url}/session`, 'GET', cookies[index])).json()) as SessionData
    const before = await read()
    await (await call(`${url}/write`, 'POST', cookies[index])).arrayBuffer()
    const after = await read()
    const expected = { ...sessionData(index), lastPath: after.lastPath }
    const isSame = Object.entries(expected).every(
      ([name, value]) => JSON.stringify(after[name as keyof SessionData]) === JSON.stringify(value),
    )
    if (!isSame || after.lastPath === before.lastPath)
      throw new Error(`${url}: session ${index} does not hold what was written to it`)
  }
}
