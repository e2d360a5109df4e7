/** The published types, as a new project sees them: from the tarball, with the settings of `tsc --init`. */
import { readFileSync } from 'node:fs'
import { cp, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { ourModules } from '#support/adapters/project.js'
import type { Files } from '#support/files.js'
import { install } from '#support/installs/frameworks.js'
import { annotated, compileAsNewProject } from '#support/pages/compiled.js'
import { applyDiff, emptyDirectory, filesOf, PAGES, snippetsOfPage } from '#support/pages/snippets.js'
import { ENTRY_POINTS } from '#support/pages/user-pages.js'

// The project has the tarball. Other packages come from the folder above it, which links to those of this checkout.
const parent = await emptyDirectory()
afterAll(() => rm(parent, { recursive: true }))
const project = join(parent, 'app')
await cp(await ourModules(), join(project, 'node_modules'), {
  recursive: true,
  filter: (path) => !/\.c?js$/.test(path),
})
const passport = await install('passport-types', { '@types/passport': '1.0.17', '@types/passport-local': '1.0.38' })
for (const name of passport ? ['passport', 'passport-local', 'passport-strategy'] : [])
  await cp(join(passport!, 'node_modules/@types', name), join(project, 'node_modules/@types', name), {
    recursive: true,
  })

const errorsOf = async (files: Files, ...flags: string[]) =>
  (await compileAsNewProject(project, files, ...flags)).errors

const snippets = PAGES.filter((page) =>
  /^docs\/(guide|operations|integrations|reference\/frameworks)\//.test(page),
).flatMap(snippetsOfPage)

it.skipIf(!passport)("[README-2] the guide's apps and those of the frameworks' pages compile", async () => {
  const apps = snippets.filter(
    ({ mark = '', code }) =>
      /^run: (framework|types only)/.test(mark) || /^const app = [\s\S]*app\.listen\(/m.test(code),
  )
  const production = apps.find(({ page }) => page.endsWith('one-machine.md'))!.code
  const diffs = snippets.filter(({ page, language }) => language === 'diff' && /(regions|databases)\.md$/.test(page))
  // The later changes in databases.md build on its first one.
  const [toPostgres, ...afterPostgres] = diffs.filter(({ page }) => page.endsWith('databases.md'))
  const onPostgres = applyDiff(production, toPostgres!.code)
  const grown = diffs.map((diff) => ({
    ...diff,
    code: applyDiff(afterPostgres.includes(diff) ? onPostgres : production, diff.code),
  }))
  expect(apps.length + grown.length).toBeGreaterThan(13)
  // Hono gives a body the type `unknown`, unless the app names one.
  const typed = (code: string) => annotated(code).replace('c.req.json()', 'c.req.json<{ username: string }>()')
  const asFiles = (list: typeof apps): Files =>
    Object.fromEntries(list.map(({ page, line, code }) => [`${basename(page)}-${line}.ts`, typed(code)]))
  const options = annotated(filesOf('docs/guide/frameworks.md')['session.mjs']!)
  const others = asFiles([...apps.filter(({ page }) => !page.endsWith('express-session.md')), ...grown])
  // As with express-session, an app declares its fields. The apps of the guides to servers count views.
  const fields = `import 'express-session'
import type { AppSession } from 'sojourn/koa'
declare module 'express-session' { interface SessionData { views: number } }
declare module 'koa' { interface DefaultContext { session: AppSession<{ user?: string }> } }`
  // Nest needs the flag.
  expect(await errorsOf({ ...others, 'session.mts': options, 'fields.ts': fields }, '--experimentalDecorators')).toBe(
    '',
  )

  // This app keeps express-session, so it must compile without the types of our middleware.
  expect(await errorsOf(asFiles(apps.filter(({ code }) => /SojournStore|SessionData/.test(code))))).toBe('')
})

it("[README-2] the guide and the frameworks' pages need no cast", () => {
  const hasCast = (code: string) =>
    /(?<!import \* )\bas\b|: any\b|@ts-|[\w)\]]!(?!=)/.test(code.replace(/\/\/ [^@].*|'.*?'/g, ''))
  expect(snippets.filter(({ language, code }) => /^[jt]s$/.test(language) && hasCast(code))).toEqual([])
})

const TYPED_STORES = `import { type Client, connect, openRegion, type Region, type Session, type SessionApi, SojournStore, type Update } from 'sojourn'
import { connect as connectAtEdge } from 'sojourn/edge'
import { session } from 'sojourn/express'
import { registerMetrics } from 'sojourn/metrics'

interface Prefs { theme: 'dark' | 'light'; font?: string }
interface Shop { user?: string; cart: string[]; prefs: Prefs; counts?: Record<string, number>; seen?: Date }
const options = { region: 'eu', location: ':memory:' }
const id = ''

export const openShop = openRegion<Shop>
export const sessions = await openRegion<Shop>(options)
const shop: Shop = (await sessions.create({ cart: [], prefs: { theme: 'dark' } }, { subject: 42 })).data
await sessions.update(id, { user: null, prefs: { font: 'serif' }, counts: { tea: null }, seen: new Date() })
await sessions.update(id, (draft) => { draft.cart.push('tea') })
await sessions.update(id, (draft) => ({ ...draft, user: 'ada' }))
await sessions.replace(id, shop)
await sessions.create<{ code: number }>({ code: 1 })
for await (const { data } of sessions.sessions()) data.cart.join()
// @ts-expect-error
await sessions.update(id, { crat: 5 })
// @ts-expect-error
await sessions.update<Shop>(id, { crat: 5 })
// @ts-expect-error
await sessions.update(id, { prefs: { theme: 'blue' } })
// @ts-expect-error
await sessions.update(id, { cart: null })
// @ts-expect-error
await sessions.update(id, async (draft) => { draft.user = 'ada' })
// @ts-expect-error
await sessions.create({ crat: [] })
// @ts-expect-error
await sessions.replace(id, { ...shop, crat: [] })
// @ts-expect-error
console.log((await sessions.get(id))?.data.crat)
// @ts-expect-error
console.log((await sessions.touch(id))?.data.crat)
// @ts-expect-error
console.log((await sessions.increment(id, '/views')).data.crat)
// @ts-expect-error
console.log((await sessions.rotate(id)).data.crat)
// @ts-expect-error
console.log((await sessions.elevate(id, { subject: 42 })).data.crat)
session({ sessions })
new SojournStore({ sessions })
export const apis: [SessionApi, SessionApi<Shop>, Region, Client, SessionApi] = [sessions, sessions, sessions, await connectAtEdge<Shop>({ url: '' }), await connect<Shop>({ url: '' })]
export const metered: Parameters<typeof registerMetrics>[0] = sessions
// @ts-expect-error
await (await connect<Shop>({ url: '' })).update(id, { crat: 5 })

declare const region: Awaited<ReturnType<typeof openRegion>>
declare const client: Awaited<ReturnType<typeof connect>>
for (const untyped of [region, client, await openRegion(options)]) {
  console.log((await untyped.get(id))?.data.anything.below)
  await untyped.update(id, (draft) => { draft.anything.below = 1 })
  await untyped.update<Shop>(id, { formerField: null })
  const made: Session<{ n: number }> = await untyped.create({ n: 1 })
  const change = <T extends object>(update: Update<T>): Promise<Session<T>> => untyped.update(id, update)
}`

it('a store with a type checks all calls, and one without takes any data', async () => {
  expect(await errorsOf({ 'app.ts': TYPED_STORES })).toBe('')
})

const WITHOUT_CASTS = `import { isSojournError, openRegion, type RegionOptions } from 'sojourn'
declare const typed: RegionOptions
const place = { region: 'eu', location: ':memory:' }
const shared = { session: { maxLifetime: '3d' }, consistency: { write: 'majority' }, fsync: 'always', memory: '1GB' }
await openRegion({ ...place, ...shared })
await openRegion({ ...place, purgeGrace: '1s', session: { idleTimeout: process.env.TTL ?? '30m' } })
await openRegion({ ...typed, session: { idleTimeout: process.env.TTL } })
const region = await openRegion<{ views: number }>({ ...place, ...shared })
// @ts-expect-error
await openRegion({ ...place, session: { idleTimeout: 'soon' } })
// @ts-expect-error
await openRegion({ ...place, session: { idleTimout: process.env.TTL } })
region.on('updated', async ({ handle }) => (await region.inspect(handle))?.data.views.toFixed())
for await (const { handle } of region.sessions()) await region.endHandle(handle)
export const idOf = (error: unknown): string | undefined => (isSojournError(error) ? error.session?.id : undefined)
export const statusOf = (error: unknown): number => (isSojournError(error) ? (error.status ?? 500) : 500)`

const MOCKS = `import { openRegion, type Region, type RegionOptions, type RegionStatus, type ReplicaEvents } from 'sojourn'
declare const region: Region
const seen: RegionOptions[] = []
export const spy: typeof openRegion = (options) => (seen.push(options), openRegion(options))
export const wrap = (...args: Parameters<typeof openRegion>) => (seen.push(args[0]), openRegion(...args))
export const extend = <O extends RegionOptions>(options: O) => openRegion(options)
export const regions: Promise<Region>[] = seen.map(openRegion)
export const event: ReplicaEvents['ended'][0] = { handle: '', origin: 'local', reason: 'logout' }
declare const status: Omit<RegionStatus, 'sessions' | 'expired' | 'tombstones' | 'collected'>
export const mock: Pick<Region, 'sessions' | 'status'> = {
  async *sessions() { yield { handle: '', data: {}, createdAt: 0, expiresAt: 0 } },
  status: () => status,
}
for await (const entry of region.sessions()) console.log(entry.handle)`

it("a region's options, handles and an error's session and status need no cast, and mocks need no new fields", async () => {
  const expiry = snippetsOfPage('docs/guide/expiry.md')[0]!.code
  expect(await errorsOf({ 'app.ts': WITHOUT_CASTS, 'expiry.ts': expiry, 'mocks.ts': MOCKS })).toBe('')
})

const EXPRESS_APPS = {
  "has the members of Sojourn's middleware": `import { promisify } from 'node:util'
import 'sojourn/express'
import { checkCsrf, csrfToken } from 'sojourn/identity'
declare const keys: import('sojourn').Region['cookieKeys']
checkCsrf(csrfToken(session, { keys }), session, { keys })
const mockToken: typeof csrfToken = (given: { handle: string }, options) => given.handle + options.keys.length
const calls: Promise<void>[] = [session.save(), session.destroy(), session.reload(), session.regenerate(['cart'])]
calls.push(session.save({ write: 'majority' }), session.destroy({ write: 'all' }), session.reload({ read: 'majority' }))
session.remember('30 days')
session.flash('info', session.handle)
export const messages: string[] = session.flash('info')
session.destroy((error) => console.log(error.message))
session.save((error) => console.log(error.message))
await promisify(session.regenerate.bind(session))()
// @ts-expect-error
session.save({ write: 'most' })`,
  'keeps the fields that an app has named like those members': `import 'sojourn/express'
declare module 'express-session' {
  interface SessionData { flash: { info: string }; handle: number; remember: boolean }
}
session.flash = { info: 'Hello' }
session.handle = 5
session.remember = true
delete session.flash`,
  'takes the calls and casts of an app that was written for express-session': `import { promisify } from 'node:util'
import type { Session } from 'express-session'
import 'sojourn/express'
for (const name of ['save', 'reload', 'destroy'] as const) session[name]((error) => error.message).touch()
session.save.call(session, (error: unknown) => error)
session.reload.call(session, (error) => error.message)
session.destroy.apply(session, [() => {}])
await promisify(session.save).call(session)
const own = session as Session & { flash?: string[]; remember?: boolean }
own.flash = ['saved']
own.remember = true`,
  'keeps our members when it is passed on, called indirectly or stubbed': `import type { Session } from 'express-session'
import 'sojourn/express'
export const shown = (passed: Session) => passed.flash('info').map((text) => text.trim())
session.save.call(session, { write: 'all' }).catch((error) => error)
export const timeoutOf = ([options]: Parameters<Session['save' | 'reload' | 'destroy']>): unknown => options?.timeout
export const keepsCart = ([keep]: Parameters<Session['regenerate']>) => keep?.includes('cart')
session.remember = (duration) => void duration`,
  'stays that of express-session with SojournStore': `export { SojournStore } from 'sojourn'
// @ts-expect-error
session.destroy()`,
}

it.each(Object.entries(EXPRESS_APPS))("the type of a request's session in Express %s", async (_name, app) => {
  expect(await errorsOf({ 'app.ts': `declare const session: import('express').Request['session']\n${app}` })).toBe('')
})

it('the published types omit internal members, and compile without skipLibCheck', async () => {
  const app = `${ENTRY_POINTS.map((name) => `import '${name}'`).join('\n')}
import type { Client, Region, Replica } from 'sojourn'
type Members = keyof Client | keyof Region | keyof Replica
export const internals: Record<Extract<Members, 'probes' | 'membership' | 'getNow' | 'replaceNow' | 'ready'>, 1> = {}
export const kept: Members[] = ['health', 'drain', 'status', 'close']`
  // The errors in the types of other packages have paths outside the project.
  const errors = await errorsOf({ 'app.ts': app }, '--skipLibCheck', 'false')
  expect(errors.split('\n').filter((line) => /^(?!\.\.\/\.\.\/)\S/.test(line))).toEqual([])
})

/** A module that exports the result of each function of an entry point, and the results of that result's methods. */
const exporterOf = async (entryPoint: string): Promise<string> => {
  const functions = Object.entries(await import(entryPoint)).filter(
    ([name, value]) => typeof value === 'function' && /^[a-z]/.test(name),
  )
  return `import * as entry from '${entryPoint}'
declare const resultOf: <R>(call: (...args: never[]) => R) => Awaited<R>
declare const resultsOf: <T>(value: T) => {
  [K in Exclude<keyof T & string, 'recentEnds'>]: T[K] extends (...args: never[]) => infer R ? Awaited<R> : 0
}
${functions.map(([name]) => `export const ${name} = resultOf(entry.${name}), ${name}Results = resultsOf(${name})`).join('\n')}`
}

it('each entry point exports the types that its functions return', async () => {
  const modules = await Promise.all(ENTRY_POINTS.map(async (name) => [`${name}.ts`, await exporterOf(name)]))
  const { folder, errors } = await compileAsNewProject(project, Object.fromEntries(modules))
  expect(errors).toBe('')
  // The compiler also takes a name from another entry point, which an app may not have imported.
  const borrowed = ENTRY_POINTS.flatMap((name) =>
    [...readFileSync(join(folder, `${name}.d.ts`), 'utf8').matchAll(/import\("(sojourn[^"]*)"\)\.(\w+)/g)]
      .filter(([, from]) => from !== name)
      .map(([, , type]) => `${name} lacks ${type}`),
  )
  expect([...new Set(borrowed)]).toEqual([])
})
