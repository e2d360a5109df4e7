/** Regions and the client over `fetch` in Bun and Deno, as their makers publish them on npm. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { install } from '#support/installs/frameworks.js'
import { expectReadmeApp, linkedProject, QUIET } from '#support/pages/readme-app.js'
import { output } from '#support/processes/program.js'
import { FROM_SECRET } from '#support/regions/from-secret.js'
import { closeOpened } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT } from '#support/sources.js'

const installed = await install('runtimes', { bun: '1.5.0', deno: '2.9.6' })

const opened = new Opened()
afterEach(() => opened.close())
afterEach(closeOpened)

const inEach = it.skipIf(!installed).each([['bun'], ['deno', '--allow-all']])

const programFor = (url: string): string => `
import { connect } from '@sojourn/client'
const sessions = await connect({ url: '${url}', timeout: '30s' })
const { id } = await sessions.create({ cart: { tea: 1 } })
await sessions.update(id, (draft) => { draft.cart.tea += 1 })
console.log(JSON.stringify((await sessions.get(id)).data))
await sessions.close()`

inEach('the client over fetch runs in %s', async (runtime, ...args) => {
  const { listener } = await opened.serve()
  const input = programFor(`http://127.0.0.1:${listener.address.port}`)
  const printed = await output(join(installed!, 'node_modules/.bin', runtime), ['run', ...args, '-'], {
    cwd: ROOT,
    input,
    env: QUIET,
  })
  expect(JSON.parse(printed)).toEqual({ cart: { tea: 2 } })
})

inEach("the README's app runs in %s, with other processes and regions", async (runtime, ...args) => {
  await using database = (await hasPostgres()) ? await PostgresServer.start() : undefined
  await expectReadmeApp([join(installed!, 'node_modules/.bin', runtime), 'run', ...args], database?.url)
})

inEach('%s has no pre-shared keys, so a start with tls.fromSecret fails', async (runtime, ...args) => {
  const input = `
    import { openRegion } from 'sojourn'
    const options = ${JSON.stringify({ region: 'eu', location: ':memory:', ...FROM_SECRET })}
    await openRegion(options).catch(({ message }) => console.log(message))`
  const cwd = await linkedProject()
  const printed = await output(join(installed!, 'node_modules/.bin', runtime), ['run', ...args, '-'], {
    cwd,
    input,
    env: QUIET,
  })
  expect(printed).toMatch(/^INVALID_OPTION: tls\.fromSecret: .*Use Node\.js, or certificates/)
})

inEach('[TLS-8] %s fails to start instead of linking to another machine without TLS', async (runtime, ...args) => {
  const options = { region: 'eu', location: ':memory:', secret: FROM_SECRET.secret, peers: { us: 'ws://0.0.0.0:1' } }
  const input = `
    import { openRegion } from 'sojourn'
    await openRegion(${JSON.stringify(options)}).catch(({ message }) => console.log(message))`
  const program = join(installed!, 'node_modules/.bin', runtime)
  const printed = await output(program, ['run', ...args, '-'], { cwd: await linkedProject(), input, env: QUIET })
  expect(printed).toMatch(/^INVALID_OPTION: tls: .*`tls: false`/)
})

const THREADS = `
import { once } from 'node:events'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'
import { openRegion } from 'sojourn'
const open = () => openRegion({ region: 'eu', location: 'x'.repeat(150), expectEmpty: true })
if (isMainThread) {
  const worker = new Worker(new URL(import.meta.url))
  const [id] = await once(worker, 'message')
  const sessions = await open()
  await sessions.increment(id, '/n')
  await worker.terminate()
  console.log(JSON.stringify((await sessions.increment(id, '/n')).data))
  process.exit()
}
parentPort.postMessage((await (await open()).create({ n: 1 })).id)
setInterval(() => {}, 1000)
`

inEach(
  "in %s, another thread takes over the shards of a terminated one, even if the directory's path is long",
  async (runtime, ...args) => {
    const cwd = await linkedProject()
    await writeFile(join(cwd, 'threads.mjs'), THREADS)
    const printed = await output(join(installed!, 'node_modules/.bin', runtime), ['run', ...args, 'threads.mjs'], {
      cwd,
      env: QUIET,
    })
    expect(printed).toBe('{"n":3}')
  },
)

/** Each evaluation prints what it sees, and then saves its own file again, until the third. */
const RELOADING = `
import { appendFileSync } from 'node:fs'
import { isSojournError, openRegion } from 'sojourn'
import { sessionHandler } from 'sojourn/fetch'
const options = { sessions: () => openRegion({ region: 'eu', location: 'data', expectEmpty: true }), merge: ['/cart'] }
const app = sessionHandler(options, async (request, session) => Response.json(await handlers[request.url.at(-1)](session)))
const handlers = {
  1: (session) => Object.assign(session, { cart: [{ n: 1 }, { n: 1 }] }),
  // Its first save meets another request's edit, so the middleware itself must track the items that the app holds.
  async 2(session) {
    await visit(3, cookie)
    session.cart.push({ n: 3 })
    await session.save()
    await visit(4, cookie)
    session.cart[1].n = 2
    return session
  },
  3: (session) => session.cart.push({ n: 4 }),
  4: (session) => Object.assign(session, { cart: session.cart.slice(1) }),
  5: (session) => session,
}
const visit = (step, cookie = '') => app(new Request('https://shop.test/' + step, { headers: { cookie } }))
const [cookie] = (await visit(1)).headers.get('set-cookie').split(';')
await visit(2, cookie)
const region = await app.sessions()
const data = await (await visit(5, cookie)).json()
const isRecognized = await region.update('unknown', {}).catch(isSojournError)
await region.refresh()
console.log(JSON.stringify({ members: region.status().processes.length, isRecognized, data }))
globalThis.evaluations = (globalThis.evaluations ?? 0) + 1
if (globalThis.evaluations === 3) process.exit()
appendFileSync(import.meta.path, '\\n')
`

it.skipIf(!installed)('under `bun --hot`, a save keeps the region, and changes merge as before', async () => {
  const cwd = await linkedProject()
  await writeFile(join(cwd, 'app.mjs'), RELOADING)
  const printed = await output(join(installed!, 'node_modules/.bin/bun'), ['--hot', 'app.mjs'], { cwd, env: QUIET })
  const seen = { members: 1, isRecognized: true, data: { cart: [{ n: 2 }, { n: 4 }, { n: 3 }] } }
  expect(printed.match(/\{.*/g)!.map((line) => JSON.parse(line))).toEqual([seen, seen, seen])
})
