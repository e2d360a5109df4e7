/** Follows "Deploy a server in each region" in docs/operations/servers.md. All its machines share one folder. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { CLIENT_APP } from '#support/pages/scaled-shop.js'
import { commandOf, emptyDirectory, snippetsOfPage } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { has, output, run } from '#support/processes/program.js'
import { until } from '#support/until.js'

const REGIONS = ['eu', 'us', 'ap']
const TIMEOUT_MS = 300_000

const PAGE = 'docs/operations/servers.md'
const snippets = snippetsOfPage(PAGE).filter(({ mark }) => mark === 'run: servers in three regions')
const ports = new Map<string, number>()

/** The page's snippet that contains `text`, for a region, and with addresses of this machine. */
const snippetWith = (text: string, region = 'eu'): string =>
  snippets
    .find(({ code }) => code.includes(text))!
    .code.replace(new RegExp(`\\b(eu|${region})\\b`, 'g'), (name) => (name === 'eu' ? region : 'eu'))
    .replace(/sessions\.(\w+)\.example\.net:(\d+)/g, (_, name, port) => `localhost:${ports.get(name + port)}`)
    .replace(/(?<=port: )\d+/g, (port) => String(ports.get(region + port)))
    .replace('sessions.$region.example.net', 'localhost')
    .replaceAll("'::'", '127.0.0.1')

const hasOpenSsl = await has(
  'sh',
  ['-c', 'openssl req -help 2>&1 | grep -q CAkey'],
  'the guide to servers, with OpenSSL 3',
)

it.runIf(hasOpenSsl)(
  '[README-1] with a server in each region, a session survives a failover, a lost disk and a restore',
  { timeout: TIMEOUT_MS },
  async () => {
    const cwd = await emptyDirectory()
    onTestFinished(() => rm(cwd, { recursive: true }))
    let log = ''
    const shell = (script: string) => output('sh', ['-ec', script], { cwd })
    /** Starts a process, and returns the function that stops it. */
    const start = (command: string, env = {}) => {
      const child = spawn('sh', ['-c', `exec ${command}`], {
        cwd,
        env: { ...BARE_ENV, NODE_ENV: 'production', ...env },
      })
      for (const stream of [child.stdout, child.stderr])
        stream.on('data', (chunk) => {
          log += chunk
        })
      const closed = once(child, 'close')
      const stop = async (signal: NodeJS.Signals = 'SIGTERM') => {
        child.kill(signal)
        await closed
      }
      onTestFinished(() => stop('SIGKILL'))
      return stop
    }
    const serve = (region: string) => start(commandOf(PAGE, 'serve').replace('eu.yaml', `${region}.yaml`))
    const succeeds = (script: string) =>
      until(
        async () => (await run('sh', ['-ec', script], { cwd })).code === 0,
        () => `${script} to succeed:\n${log}`,
      )

    const certificates = snippetWith('openssl req')
    await shell(snippetWith('openssl rand') + certificates)
    for (const region of REGIONS) for (const port of [7400, 7401, 7402]) ports.set(region + port, await freePort())
    for (const region of REGIONS)
      await writeFile(join(cwd, `${region}.yaml`), snippetWith('secretFile', region) + snippetWith('admin:  ', region))
    const stops = REGIONS.map(serve)
    await succeeds(snippetWith('sojourn status'))
    for (const path of ['readyz', 'livez'])
      await shell(`curl -sSf --cacert ca.crt https://localhost:${ports.get('eu7402')}/${path}`)

    await writeFile(join(cwd, 'app.mjs'), CLIENT_APP)
    const PORT = await freePort()
    const env = {
      PORT,
      SOJOURN_URLS: REGIONS.map((region) => `ws://localhost:${ports.get(`${region}7401`)}`).join(),
      SOJOURN_TOKEN: await shell('cat shop_token'),
      COOKIE_KEY: await shell('openssl rand -base64 32'),
    }
    const stopApp = start('node app.mjs', env)
    const app = `http://127.0.0.1:${PORT}`
    const healthIs = (status: number) =>
      until(
        async () => (await fetch(`${app}/health`).catch(() => undefined))?.status === status,
        () => `the app's health to be ${status}:\n${log}`,
      )
    await healthIs(200)
    const headers = { 'x-forwarded-proto': 'https' }
    const cookie = (await fetch(`${app}/cart/tea`, { method: 'POST', headers })).headers
      .getSetCookie()[0]!
      .split(';')[0]!
    const add = async (item: string) =>
      (await fetch(`${app}/cart/${item}`, { method: 'POST', headers: { ...headers, cookie } })).json()

    const certificate = await shell('cat eu.crt')
    await shell(certificates.slice(certificates.lastIndexOf('for region in')))
    expect(await shell('cat eu.crt')).not.toBe(certificate)

    // eu restarts with its renewed certificate, which the others and the command must trust.
    await stops[0]!()
    expect(await add('jam')).toMatchObject({ cart: ['tea', 'jam'] })
    await shell('rm -r data/eu')
    stops[0] = serve('eu')
    await succeeds(snippetWith('sojourn status'))

    // The backup has the session only if the other regions have refilled eu.
    await shell(snippetWith('sojourn backup'))
    await Promise.all(stops.map((stop) => stop()))
    await healthIs(503)
    await stopApp()
    await shell(`rm -r data\ncp eu-*.backup eu.backup\n${commandOf(PAGE, 'restore')}`)
    serve('eu')
    await succeeds(`curl -sSf --cacert ca.crt https://localhost:${ports.get('eu7402')}/livez`)
    REGIONS.slice(1).forEach(serve)
    await succeeds(snippetWith('sojourn status'))
    start('node app.mjs', env)
    await healthIs(200)
    expect(await add('milk')).toMatchObject({ cart: ['tea', 'jam', 'milk'] })
  },
)
