/**
 * Tries the README's app on the runtime and the system that run this script: two workers with a takeover, the
 * commands, and a second region. With the address of a database, it also tries two workers there.
 * @example node tools/suite/dist/readme-app.js ../shop [postgres://…]
 */
import { deepStrictEqual, match } from 'node:assert'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

/** Ends a run that hangs. It is no measure of speed. */
const DEADLINE_MS = 120_000
const RUNTIME_FLAGS = process.versions.deno ? ['run', '--allow-all'] : []

/** `project` is a folder in which sojourn and express are installed. */
const [project = '.', database] = process.argv.slice(2)
const cwd = mkdtempSync(join(resolve(project), 'trial-'))
// Deno looks for node_modules only beside this file.
writeFileSync(join(cwd, 'package.json'), '{}')
const running = new Set<ChildProcess>()

const snippet = (page: string, name: string): string => {
  const markdown = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8').replaceAll('\r', '')
  return markdown.split(`<!-- run: ${name} -->\n\`\`\`js\n`)[1]!.split('```')[0]!
}

/** Below the ports that the system hands out, because another program's connection could get one of those meanwhile. */
let nextPort = randomInt(20_000, 30_000)

const freePort = async (): Promise<string> => {
  const port = nextPort++
  const server = createServer().listen(port, '127.0.0.1')
  const isFree = await once(server, 'listening').then(Boolean, () => false)
  if (!isFree) return freePort()
  await once(server.close(), 'close')
  return String(port)
}

const until = async (what: string, isTrue: () => Promise<boolean>): Promise<void> => {
  for (const end = Date.now() + DEADLINE_MS; !(await isTrue()); await pause(50))
    if (Date.now() > end) throw new Error(`waited ${DEADLINE_MS} ms for ${what}`)
}

const load = async (url: string, cookie = '') => {
  const response = await fetch(url, { headers: { cookie, connection: 'close' } })
  return { body: await response.text(), cookie: response.headers.getSetCookie()[0]?.split(';')[0] ?? cookie }
}

const kill = async (child: ChildProcess): Promise<void> => {
  if (running.has(child)) await Promise.all([once(child, 'exit'), child.kill('SIGKILL')])
}

const start = async (code: string, env: NodeJS.ProcessEnv = {}) => {
  const PORT = await freePort()
  writeFileSync(join(cwd, 'app.mjs'), code)
  const options = { cwd, env: { ...process.env, ...env, PORT } }
  const child = spawn(process.execPath, [...RUNTIME_FLAGS, 'app.mjs'], { ...options, stdio: ['ignore', 1, 2] })
  running.add(child.once('exit', () => running.delete(child)))
  const url = `http://127.0.0.1:${PORT}`
  await until('the app to listen', async () => {
    if (!running.has(child)) throw new Error('the app has ended')
    return load(`${url}/missing`).then(Boolean, () => false)
  })
  return { url, kill: () => kill(child) }
}

/** @returns a function that loads the page with the cookie of one visitor, and returns the count */
const browser = () => {
  let cookie = ''
  return async ({ url }: { readonly url: string }): Promise<number> => {
    const answer = await load(url, cookie)
    cookie = answer.cookie
    return JSON.parse(answer.body).views
  }
}

// Yarn's Plug'n'Play has no node_modules.
const manifest = process.versions.pnp
  ? createRequire(resolve(project, 'package.json')).resolve('sojourn/package.json')
  : resolve(project, 'node_modules/sojourn/package.json')
const { bin } = JSON.parse(readFileSync(manifest, 'utf8'))
// Deno would take a linked package for a project of its own.
writeFileSync(join(cwd, 'sojourn.mjs'), `import "${new URL(bin.sojourn, pathToFileURL(manifest))}"`)

const command = (...args: string[]): string => {
  const line = [...RUNTIME_FLAGS, 'sojourn.mjs', ...args, '--location', './data/eu']
  return execFileSync(process.execPath, line, { cwd, encoding: 'utf8', stdio: 'pipe', timeout: DEADLINE_MS })
}

const app = snippet('README.md', 'app')
const OPENING = /^const sessions = .*$/m

const twoWorkers = async (code: string): Promise<void> => {
  const [owner, other, view] = [await start(code), await start(code), browser()]
  deepStrictEqual([await view(owner), await view(other), await view(owner)], [1, 2, 3])
  await owner.kill()
  deepStrictEqual(await view(other), 4)
  await other.kill()
  deepStrictEqual(await view(await start(code)), 5)
}

const STEPS: { readonly [name: string]: () => Promise<void> } = {
  'two workers, a takeover and a restart': () => twoWorkers(app),
  async 'the commands'() {
    const [worker, view] = [await start(app), browser()]
    deepStrictEqual([await view(worker), await view(worker)], [1, 2])
    match(command('status'), /\beu\b/)
    command('backup', 'eu.backup')
    command('end', '--all')
    deepStrictEqual(await view(worker), 1)
    await worker.kill()
    rmSync(join(cwd, 'data'), { recursive: true })
    command('restore', 'eu.backup')
    match(command('sessions', '--recent', '--json'), /"handle"/)
  },
  async 'a second region'() {
    const [euPort, usPort] = [await freePort(), await freePort()]
    const opening = snippet('docs/guide/getting-started.md', 'second region of the app')
      .replaceAll('7201', euPort)
      .replaceAll('7202', usPort)
    const code = `${app.replace(OPENING, opening)}\napp.get('/count', async (_, res) => res.json(await sessions.count()))`
    const env = { SOJOURN_SECRET: 'the secret of this trial' }
    const [eu, us, view] = [await start(code, env), await start(code, { ...env, REGION: 'us' }), browser()]
    deepStrictEqual(await view(eu), 1)
    await until('the session to reach us', async () => (await load(`${us.url}/count`)).body === '1')
    await eu.kill()
    deepStrictEqual(await view(us), 2)
  },
  ...(database && {
    'two workers on a database': () => {
      const options = { region: 'eu', location: database, secret: 'the secret of this trial', expectEmpty: true }
      const processes = { host: '127.0.0.1', lease: '1s' }
      return twoWorkers(
        app.replace(OPENING, `const sessions = await openRegion(${JSON.stringify({ ...options, processes })})`),
      )
    },
  }),
}

for (const [name, step] of Object.entries(STEPS)) {
  try {
    await step()
    console.log(`passed: ${name}`)
  } catch (error) {
    console.error(`FAILED: ${name}`, error)
    process.exitCode = 1
  }
  for (const child of running) await kill(child)
  rmSync(join(cwd, 'data'), { recursive: true, force: true })
}
rmSync(cwd, { recursive: true })
