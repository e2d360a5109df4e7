/** The ways to give `sessions` to a store or a middleware. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { SojournError } from '@sojourn/core/internal'
import { type AppSession, openOnce } from '@sojourn/middleware'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion, type Region } from '@sojourn/region'
import session, { type SessionData } from 'express-session'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, regionsOf, serve, show, view } from '#support/adapters/express-app.js'
import { all, browse, twoRegions } from '#support/adapters/visits.js'

afterEach(closeOpened)
afterEach(() => void vi.unstubAllEnvs())

const DATA = { cookie: new session.Cookie(), user: 'ada' } as SessionData

/** Opens regions in folders of a directory, all of which the test removes. */
const regionsInDirectory = async () => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-opening-'))
  const opened: Region[] = []
  onTestFinished(async () => {
    for (const region of opened) await region.close()
    await rm(directory, { recursive: true })
  })
  return async (folder: string) => {
    // In production, a relative location must exist.
    await mkdir(join(directory, folder), { recursive: true, mode: 0o700 })
    const region = await openRegion({ region: 'eu', location: relative('.', join(directory, folder)) })
    opened.push(region)
    return region
  }
}

describe('the option `sessions` of SojournStore', () => {
  it('a `sessions` function is called once, at the first request', async () => {
    const { eu } = await regionsOf(['eu'])
    const sessions = vi.fn(async () => eu)
    const { url } = await serve(
      eu,
      { '/': show, '/view': view },
      { session: { store: new SojournStore({ sessions }) } },
    )
    expect(sessions).not.toHaveBeenCalled()
    const browsers = [new Browser(), new Browser()]
    for (const views of [1, 2]) {
      await Promise.all(browsers.map((browser) => browser.json('GET', `${url}/view`)))
      for (const browser of browsers) expect(await browser.json('GET', url)).toMatchObject({ views })
    }
    expect(sessions).toHaveBeenCalledTimes(1)
  })

  it('calls keep their order while a `sessions` promise is pending', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: Promise.resolve(eu) })
    await Promise.all([store.set('kept', DATA), store.set('ended', DATA), store.destroy('ended')])
    expect(await store.all()).toMatchObject([{ user: 'ada' }])
  })

  it('if the `sessions` function fails, the call gets its error and the next call retries', async () => {
    const { eu } = await regionsOf(['eu'])
    const sessions = vi.fn(async () => eu).mockRejectedValueOnce(new Error('away'))
    const store = new SojournStore({ sessions: sessions.mockResolvedValueOnce(undefined as never) })
    await expect(store.length()).rejects.toThrow('away')
    await expect(store.length()).rejects.toThrow(/INVALID_OPTION.*Return the result of openRegion/)
    expect(await store.length()).toBe(0)
  })
})

describe('hot reloads', () => {
  it("a hot reload keeps the app's member of the region, and the previous module keeps working", async () => {
    vi.stubEnv('NODE_ENV', 'development')
    const open = await regionsInDirectory()
    const load = () => openOnce(() => open('eu'))
    const first = load()
    const { id } = await (await first()).create({ user: 'ada' })
    for (const reloaded of [load(), load()]) expect(await (await reloaded()).get(id)).toBeDefined()
    const region = (await first()) as Region
    await region.refresh()
    expect(region.roster.members).toHaveLength(1)
    expect(await region.count()).toBe(1)
  })

  it('a hot reload does not close a region that the app opened itself', async () => {
    vi.stubEnv('NODE_ENV', 'development')
    const open = await regionsInDirectory()
    const regions = [await open('eu'), await open('eu')]
    for (const region of regions)
      for (const given of [region, Promise.resolve(region)]) await openOnce(openOnce(given))()
    for (const region of regions) expect(await region.count()).toBe(0)
  })

  it.each([
    ['of another region', 'development', ['a', 'b']],
    ['in production', 'production', ['a', 'a']],
  ])('a new `sessions` function leaves the previously opened region open if it is one %s', async (_, mode, folders) => {
    vi.stubEnv('NODE_ENV', mode)
    const open = await regionsInDirectory()
    const regions = []
    for (const folder of folders) regions.push(await openOnce(() => open(folder))())
    for (const region of regions) expect(await region.count()).toBe(0)
  })
})

it('a `sessions` function that opens many regions in memory causes a warning, and one that reuses its region does not', async () => {
  const open = await regionsInDirectory()
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const warnings = () => warned.mock.calls.filter(([text]) => /open the sessions once/.test(`${text}`))
  const region = await open('eu')
  const [same, another] = [() => region, () => openRegion({ region: 'eu', location: ':memory:' })]
  for (let n = 0; n < 12; n++) await openOnce(same)()
  expect(warnings()).toEqual([])
  for (let n = 0; n < 12; n++) await openOnce(another)()
  expect(warnings()).toHaveLength(1)
})

it('a region with a relative location stays in its directory when the working directory changes', async () => {
  const open = await regionsInDirectory()
  const [first, second] = [await open('eu'), await open('eu')]
  const { id } = await first.create({ user: 'ada' })
  const [before, elsewhere] = [process.cwd(), await mkdtemp(join(tmpdir(), 'sojourn-opening-'))]
  onTestFinished(async () => {
    process.chdir(before)
    await rm(elsewhere, { recursive: true })
  })
  await mkdir(join(elsewhere, before), { recursive: true })
  process.chdir(join(elsewhere, before))
  await first.close()
  expect(await second.get(id)).toMatchObject({ data: { user: 'ada' } })
})

it('the middleware opens the region once, at the first request, and retries after a failure', async () => {
  const { eu } = await twoRegions()
  let opened = 0
  const sessions = async () => {
    if (++opened === 1) throw new SojournError('STORE_FAILED', 'the disk is full')
    return eu
  }
  const browser = browse({ sessions })
  const add = (session: AppSession) => Object.assign(session, { cart: { tea: 1 } })
  await expect(browser.visit(add)).rejects.toThrow('STORE_FAILED')
  await browser.visit(add)
  expect(await browser.visit(all)).toEqual({ cart: { tea: 1 } })
  expect(opened).toBe(2)
})
