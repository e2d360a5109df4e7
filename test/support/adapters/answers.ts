/** The ways in which an app of a Node.js framework can respond. Each must save the session and send its cookie. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openRegions } from '../regions/region.js'
import type { StartApp } from './contract.js'

/** The address of a server, and a function that stops it. */
export const serving = async (server: Server): ReturnType<StartApp> => {
  if (!server.listening) await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    server,
    async stop() {
      server.closeAllConnections()
      server.close()
    },
  }
}

/** What each path of `answers` does before it answers. */
export const change = (path: string, session: object): void => {
  Object.assign(session, { user: 'ada' }, path.startsWith('/large') && { large: 'x'.repeat(2_000_000) })
}

/**
 * @param answers the status of each path, which logs a user in by `change` and answers in its own way. `/large…`
 * writes more than a session holds
 */
export const describeAnswers = (name: string, start: StartApp, answers: Record<string, number>): void => {
  describe(`${name}: the order of save and response`, () => {
    let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
    let app: Awaited<ReturnType<StartApp>>

    beforeAll(async () => {
      regions = await openRegions(['eu'])
      app = await start(regions.eu)
    })
    afterAll(async () => {
      await app?.stop()
      await regions?.close()
    })

    it.each(Object.entries({ '/login?name=ada': 200, ...answers }))(
      'the session is saved before the response to %s is sent',
      async (path, status) => {
        for (const method of path.startsWith('/login') ? ['HEAD', 'GET'] : ['GET']) {
          const response = await fetch(app.url + path, { method, redirect: 'manual' })
          const cookies = response.headers.getSetCookie().filter((line) => !line.startsWith('follow.'))
          expect([response.status, cookies.length]).toEqual([status, path.startsWith('/large') ? 0 : 1])
          if (path.startsWith('/large')) return
          const [cookie = ''] = cookies[0]!.split(';')
          const next = (await (await fetch(app.url, { headers: { cookie } })).json()) as { before: object }
          expect(next.before).toEqual({ user: 'ada' })
        }
      },
    )
  })
}
