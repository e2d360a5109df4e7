/** Follows "Going to production" in docs/guide/frameworks.md with the production build of a shop. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { openRegion } from 'sojourn'
import { expect, it, onTestFinished } from 'vitest'
import { pause } from '../../nemesis/src/pause.js'
import { freePort } from '../free-port.js'
import { outputOf } from '../processes/child-output.js'
import { hasPostgres, PostgresServer } from '../services/postgres.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { Browser } from './browser.js'

const HAS_POSTGRES = await hasPostgres()
const USERS = 4
/** The pause between two visits of a user, so that the instances keep their leases on a busy machine. */
const PACE_MS = 400
const SECRET = 'the only secret of the app, at length'

/**
 * The shops by their folders. Each has the arguments of Node.js, because npm would not pass the signal on, and the file
 * that opens its region.
 */
const SHOPS = {
  'test/support/apps/hono-shop': { command: ['app.js'], file: 'app.js' },
  'examples/next': {
    command: ['node_modules/next/dist/bin/next', 'start', '--hostname', '127.0.0.1'],
    file: 'sessions.js',
  },
  'examples/sveltekit': { command: ['build'], file: 'src/hooks.server.js' },
}
type Folder = keyof typeof SHOPS

/** Sends the form of a shop's page that adds tea to the cart. */
const addTea = async (url: string, browser: Browser): Promise<Response> => {
  const page = await (await browser.request('GET', url)).text()
  const form = page.match(/<form.*?<\/form>/gs)!.find((form) => form.includes('Add Tea'))!
  const body = new FormData()
  for (const [, name, value = ''] of form.matchAll(/<input type="hidden" name="([^"]+)"(?: value="([^"]*)")?/g))
    body.set(name!, value.replaceAll('&quot;', '"'))
  const action = new URL(/ action="([^"]*)"/.exec(form)![1]!, url).href
  // Behind a proxy, SvelteKit assumes HTTPS.
  return browser.request('POST', action, body, {
    origin: url.replace('http', 'https'),
    'sec-fetch-site': 'same-origin',
  })
}

const startInstance = async (folder: Folder, project: string, DATABASE_URL: string) => {
  const PORT = String(await freePort())
  const settings = { APP_URL: 'https://shop.test', SOJOURN_SECRET: SECRET }
  const env = {
    ...settings,
    DATABASE_URL,
    PORT,
    HOST: '127.0.0.1',
    NODE_ENV: 'production',
    NEXT_TELEMETRY_DISABLED: '1',
  }
  const ownNode = join(project, 'node_modules/.bin/node')
  const child = spawn(existsSync(ownNode) ? ownNode : process.execPath, SHOPS[folder].command, { cwd: project, env })
  const said = outputOf(child)
  onTestFinished(() => void child.kill('SIGKILL'))
  const url = `http://127.0.0.1:${PORT}`
  const isHealthy = async () => {
    if (child.exitCode !== null) throw new Error(`the app ended: ${(await said.ended).stderr}`)
    return (await fetch(`${url}/health`).catch(() => undefined))?.ok
  }
  await until(isHealthy, 'the health check')
  return { url, child, said, requests: new Set<Promise<unknown>>() }
}

/** Begins a request whose body never comes, which keeps a server from closing as an event stream does. */
const openUpload = async (url: string) => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
  socket.write('GET /health HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n')
  await once(socket, 'data')
  return socket
}

const DRAINED = 'the region drains'
const CLOSED = 'the region has closed'

/** Returns the file that opens the shop's region, with a line of output for the start and the end of its stop. */
export const withCloseReport = (folder: Folder): Record<string, string> => {
  const { file } = SHOPS[folder]
  const code = readFileSync(join(ROOT, folder, file), 'utf8').replace('{ openRegion }', '{ openRegion as open }')
  const wrapper = `async function openRegion(options) {
    const region = await open(options)
    region.probes.onClose.push(() => console.log('${CLOSED}'))
    const { drain } = region
    region.drain = () => console.log('${DRAINED}') ?? drain.call(region)
    return region
  }`
  return { [file]: code + wrapper }
}

export const describeRestart = (folder: Folder, project: string | undefined): void => {
  it.skipIf(!project || !HAS_POSTGRES)(
    `[EXAMPLE-1] two instances of ${folder} restart under load without a failed request`,
    async () => {
      expect(existsSync(join(project!, 'data')), 'a region that the build has opened').toBe(false)
      await using postgres = await PostgresServer.start()
      const start = () => startInstance(folder, project!, postgres.url)
      const first = await Promise.all([start(), start()])
      const balanced = [...first]
      let [isRestarting, sentCount] = [true, 0]
      const shop = async () => {
        const browser = new Browser()
        for (let count = 0; isRestarting || count < 2; count++) {
          const { url, requests } = balanced[sentCount++ % balanced.length]!
          const visit = async () => {
            const added = await addTea(url, browser)
            expect(added.status, await added.text()).toBe(200)
            const cart = await (await browser.request('GET', url)).text()
            expect(cart).toContain(`>${count + 1} × Tea<`)
          }
          const visiting = visit()
          requests.add(visiting)
          await visiting.finally(() => requests.delete(visiting))
          await pause(PACE_MS)
        }
      }
      const restart = async () => {
        await until(() => sentCount > 2 * USERS, 'the load')
        for (const instance of first) {
          balanced.splice(balanced.indexOf(instance), 1)
          await Promise.all(instance.requests)
          const upload = await openUpload(instance.url)
          const { stdout: output } = instance.child
          const isDrained = new Promise((resolve) =>
            output.on('data', (text) => `${text}`.includes(DRAINED) && resolve(true)),
          )
          instance.child.kill('SIGTERM')
          await isDrained
          upload.destroy()
          const { stdout, stderr } = await instance.said.ended
          expect([stdout, stderr]).toEqual([
            expect.stringContaining(CLOSED),
            expect.not.stringMatching(/Error|SOJOURN_UNSAFE/),
          ])
          balanced.push(await start())
        }
      }
      await Promise.all([...Array.from({ length: USERS }, shop), restart().finally(() => (isRestarting = false))])
      expect(await (await fetch(`${balanced[0]!.url}/metrics`)).text()).toMatch(/^sojourn_ready\S* 1$/m)
      await using region = await openRegion({
        region: 'eu',
        location: postgres.url,
        secret: SECRET,
        processes: { host: '127.0.0.1' },
      })
      expect(region.roster.members, 'one member for each instance, and this one').toHaveLength(3)
    },
  )
}
