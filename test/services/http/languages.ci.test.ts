/** The programs of examples/other-languages, and a burst with aiohttp, in their real runtimes against a real server. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import express from 'express'
import { session } from 'sojourn/express'
import { afterEach, describe, expect, it } from 'vitest'
import { run } from '#support/processes/program.js'
import { linesOf } from '#support/regions/http-calls.js'
import { Opened } from '#support/regions/serve.js'
import { openServers, TOKENS } from '#support/regions/servers.js'
import { hasService } from '#support/services/services.js'
import { ROOT } from '#support/sources.js'

const COOKIE_KEY = 'a key for the cookies of this test, 0123456789'
const FILES = { python: 'logout.py', go: 'logout.go', java: 'Logout.java' }

const opened = new Opened()
afterEach(() => opened.close())

const serve = async () => {
  const servers = await openServers(['eu'])
  opened.add({ close: async () => servers[Symbol.asyncDispose]() })
  const url = servers.get('eu').url('clients')
  const sessions = opened.add(await connect({ url, token: TOKENS.write, timeout: '2m' }))
  const env = { URL: url.replace('ws:', 'http:'), TOKEN: TOKENS.write, COOKIE_KEY, no_proxy: '127.0.0.1' }
  const runFile = (file: string, argument: string) =>
    run(join(ROOT, 'test/services/http-clients.sh'), ['run', file, argument], { env })
  return { sessions, runFile }
}

/** Starts a Node.js app that signs its cookies, and returns its address. */
const startApp = async (sessions: Awaited<ReturnType<typeof connect>>): Promise<string> => {
  const app = express()
  // The examples know the cookie's name in production, which a request to localhost would not get.
  app.use(session({ sessions, cookie: { name: '__Host-sid', keys: [COOKIE_KEY] } }))
  app.get('/login', (req, res) => {
    Object.assign(req.session, { user: 'ada' })
    res.end()
  })
  app.get('/me', (req, res) => void res.json({ ...req.session }))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  opened.add({ close: () => server[Symbol.asyncDispose]() })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

describe.skipIf(!(await hasService('http-clients')))('services in other languages', () => {
  it.each(Object.entries(FILES))(
    'the example in %s refuses a forged cookie, and changes and ends the session of a real one',
    async (_language, name) => {
      const { sessions, runFile } = await serve()
      const app = await startApp(sessions)
      const file = join(ROOT, 'examples/other-languages', name)
      const login = await fetch(`${app}/login`)
      const cookie = login.headers.getSetCookie()[0]!.split(';')[0]!
      const value = cookie.slice('__Host-sid='.length)
      const me = async () => (await fetch(`${app}/me`, { headers: { cookie } })).json()

      const forged = await runFile(file, value.replace(/[^!]+$/, 'A'.repeat(43)))
      expect(forged).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('the cookie is not valid') })
      expect(await me()).toMatchObject({ user: 'ada' })

      const { code, stdout, stderr } = await runFile(file, value)
      expect(code, stderr).toBe(0)
      // Java prints whole sessions.
      const printed = linesOf(stdout).map((line) => line.data ?? line)
      expect(printed).toMatchObject([{ user: 'ada' }, { user: 'ada', city: 'Zürich' }, true])
      expect(await me()).not.toHaveProperty('user')
    },
  )

  it('aiohttp loses no call of a burst', async () => {
    const { sessions, runFile } = await serve()
    const { id } = await sessions.create({})
    const { code, stdout, stderr } = await runFile(join(import.meta.dirname, 'burst.py'), id)
    expect(code, stderr).toBe(0)
    expect(linesOf(stdout)).toEqual([{ 200: 500 }, { 200: 500 }])
    expect(await sessions.get(id)).toMatchObject({ data: { views: 1_000 } })
  })
})
