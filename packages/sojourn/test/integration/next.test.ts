/** Several calls of `session` in one process. test/processes has the real Next.js. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openReplica, type Replica } from '@sojourn/replica'
import { sessionHandler } from 'sojourn/fetch'
import { session } from 'sojourn/next'
import { expect, it, onTestFinished, vi } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { expectMaxAge } from '#support/adapters/max-age.js'
import { regionOfTest } from '#support/adapters/session-app.js'

/** The request's headers, as `proxy` has passed them on. */
const forwarded = vi.hoisted(() => ({ headers: new Headers() }))

vi.mock('next/headers.js', () => ({
  cookies: async () => ({ getAll: () => [], set() {} }),
  headers: async () => forwarded.headers,
}))
vi.mock('next/cache.js', () => ({ io: undefined }))
vi.mock('next/server.js', () => ({
  after() {},
  NextResponse: {
    next: (init?: { request: { headers: Headers } }) => {
      forwarded.headers = init?.request.headers ?? new Headers()
      return new Response()
    },
  },
}))

it("each tenant has its own sessions, which all copies of the tenant's module share", async () => {
  const root = await mkdtemp(join(tmpdir(), 'sojourn-next-'))
  const opened: Replica[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((replica) => replica.close()))
    await rm(root, { recursive: true })
  })
  for (const tenant of ['a', 'b', 'b', 'a', 'b']) {
    const open = async () => {
      opened.push(await openReplica({ region: 'eu', location: join(root, tenant) }))
      return opened.at(-1)!
    }
    await Object.assign(await session({ sessions: open }).getSession(), { tenant }).save()
  }
  expect(await Promise.all([...new Set(opened)].map((replica) => replica.count()))).toEqual([2, 3])
})

it('Next.js replaces a cookie that expires with the idle timeout once, with one that lasts', async () => {
  const options = { sessions: (await regionOfTest()).sessions, ...CONTRACT_OPTIONS }
  const cookieOf = (response: Response) => response.headers.getSetCookie()[0] ?? ''
  const send = (handle: (request: Request) => Promise<Response>, setCookie = '') =>
    handle(new Request('http://localhost', { headers: { cookie: setCookie.split(';')[0]! } })).then(cookieOf)
  const short = await send(sessionHandler(options, (_, data) => Response.json(Object.assign(data, { user: 'ada' }))))
  const { proxy } = session(options)
  const lasting = await send(proxy, short)
  expectMaxAge(lasting, 2_592_000)
  expect(await send(proxy, lasting)).toBe('')
})

it.each([
  ['POST', '/login', 'CSRF_REFUSED'],
  ['POST', '/saml', undefined],
  ['GET', '/login', undefined],
])("behind proxy, another site's %s to %s that logs in fails with: %s", async (method, path, code) => {
  onTestFinished(() => void Object.assign(forwarded, { headers: new Headers() }))
  const { sessions } = await regionOfTest()
  const checkOrigin = ({ url }: Request) => new URL(url).pathname !== '/saml'
  const { proxy, getSession } = session({ sessions, ...CONTRACT_OPTIONS, checkOrigin })
  const headers = { origin: 'null', 'sec-fetch-site': 'cross-site' }
  await proxy(new Request(`http://localhost${path}`, { method, headers }))
  const saving = Object.assign(await getSession(), { user: 'bob' }).save()
  expect(await saving.catch((error) => error.code)).toBe(code)
})

it('`next build` needs no keys, and opens nothing', async () => {
  vi.stubEnv('NEXT_PHASE', 'phase-production-build')
  onTestFinished(() => void vi.unstubAllEnvs())
  const open = vi.fn()
  await expect(session({ sessions: open, cookie: { keys: [undefined!] } }).sessions()).rejects.toThrow('during a build')
  expect(open).not.toHaveBeenCalled()
})
