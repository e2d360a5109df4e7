/** Requests to the middleware itself, without a framework. */
import type { SessionApi } from '@sojourn/core'
import { type AppSession, type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import { onTestFinished } from 'vitest'
import { openRegions } from '../regions/region.js'

const KEYS = ['signs the cookies of the tests, at length']

/** Opens the regions `eu` and `us` until the test ends. */
export const twoRegions = async (options?: Parameters<typeof openRegions<'eu' | 'us'>>[1]) => {
  const regions = await openRegions(['eu', 'us'], options)
  onTestFinished(() => regions.close())
  return regions
}

/** One browser's requests, without a network. */
export const browse = (options: Omit<MiddlewareOptions, 'cookie'>) => {
  let middleware = new SessionMiddleware({ cookie: { keys: KEYS }, ...options })
  const jar = new Map<string, string>()
  return {
    /** Sends the next requests to another region. */
    move(sessions: SessionApi) {
      middleware = new SessionMiddleware({ cookie: { keys: KEYS }, ...options, sessions })
    },
    async visit(use: (session: AppSession) => unknown, held?: (session: AppSession) => object | null) {
      let session: AppSession | undefined
      const headers = new Headers({ 'sec-fetch-site': 'none', cookie: [...jar.values()].join('; ') })
      const visit = await middleware.open({ method: 'GET', headers }, (given) => {
        session = given
      })
      const result = await use(session!)
      const set = await visit.close(held ? held(session!) : session)
      for (const header of set) jar.set(header.split('=')[0]!, header.split(';')[0]!)
      return result
    },
  }
}

export const all = (session: AppSession): object => ({ ...session })
