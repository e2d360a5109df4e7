/** Settings and requests with which users would be logged out without a word. */
import { expect, it, onTestFinished, vi } from 'vitest'

/** Loads the package again, because a process prints each warning only once. */
const load = async () => {
  vi.resetModules()
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const { sessionCookie } = await import('../../src/index.js')
  return { sessionCookie, warnings: () => warned.mock.calls.join() }
}

it("a url outside the cookie's domain is refused", async () => {
  const { sessionCookie } = await load()
  const cookie = { name: '__Secure-sid', domain: 'Shop.test' }
  for (const url of ['https://shop.test', 'https://www.shop.test']) sessionCookie({ ...cookie, url })
  expect(() => sessionCookie({ ...cookie, url: 'https://myshop.test' })).toThrow(/domain: url is not within.*origins/)
})

it.each(['maxHeaderBytes', 'maxSameName'])('a cookie that limits.%s hides causes a warning', async (limit) => {
  const { sessionCookie, warnings } = await load()
  expect(sessionCookie({ limits: { [limit]: 1 } }).read({ cookie: '__Host-sid=a; __Host-sid=b' })).toBeUndefined()
  expect(warnings()).toContain(`limits.${limit}`)
})

it.each([
  [{ name: '__session' }, '__session', true],
  [{ secure: false }, 'sid', false],
  [{ url: 'http://nas.office.test:8080', domain: 'office.test' }, 'sid', false],
])('%j is accepted, with a warning if the cookie goes over plain HTTP', async (options, name, isSecure) => {
  const { sessionCookie, warnings } = await load()
  expect(sessionCookie(options).attributes(null)).toMatchObject({ name, options: { secure: isSecure } })
  expect(warnings().includes('plain HTTP')).toBe(!isSecure)
})
