/** Follows "Use PostgreSQL" in docs/operations/databases.md, with its app and its commands. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { applyDiff, commandOf, snippetsOfPage } from '#support/pages/snippets.js'
import { output } from '#support/processes/program.js'
import { EVERYTHING } from '#support/runs.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT } from '#support/sources.js'
import { Instance, installApp, type Request } from '../../nemesis/src/app/instance.js'
import { pause } from '../../nemesis/src/pause.js'

const PAGE = 'docs/operations/databases.md'
const GUIDE = 'docs/operations/one-machine.md'
const BACKUP = 'docs/operations/backup.md'
const USERS = ['ada', 'bob', 'cy', 'dee', 'eve', 'fay']
/** The pause between two requests of a user, which limits the load. */
const PACE_MS = EVERYTHING ? 10 : 400

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')

/** Installs the app in a directory, and returns a way to run instances of it behind a simulated load balancer. */
const deploy = async (databaseUrl: string) => {
  const cwd = await mkdtemp(join(tmpdir(), 'sojourn-production-'))
  const app = installApp(cwd, false)
  const env = { DATABASE_URL: databaseUrl, SOJOURN_SECRET: randomBytes(32).toString('base64') }
  const instances: Instance[] = []
  const printed: string[] = []
  let sentCount = 0
  onTestFinished(async () => {
    await Promise.all(instances.map((instance) => instance.stop('SIGKILL')))
    await rm(cwd, { recursive: true, force: true })
  })
  return {
    cwd,
    env,
    printed,
    async start() {
      const instance = new Instance(app, env, (line) => printed.push(line))
      instances.push(instance)
      expect(await instance.ready(), printed.join('\n')).toBe(true)
      return instance
    },
    async send(request: Request) {
      const healthy = instances.filter(({ isHealthy }) => isHealthy)
      const response = await healthy[sentCount++ % healthy.length]!.send(request)
      expect(response.status, printed.join('\n')).toBe(200)
      return response
    },
    /** Runs this `sojourn` command of the manual, with the page's `--location`. */
    sojourn(command: string) {
      const page = command === 'status' ? GUIDE : BACKUP
      const line = commandOf(page, command).replace(/--location \S+/, /--location ".*?"/.exec(read(PAGE))![0])
      const PATH = `${join(cwd, 'node_modules/.bin')}:${process.env.PATH}`
      return output('sh', ['-c', line], { cwd, env: { ...env, PATH, SOJOURN_PROCESSES_HOST: '127.0.0.1' } })
    },
  }
}

it('[README-1] the production app with the changes for PostgreSQL is examples/production without its metrics', () => {
  const app = read('examples/production/app.js').replace(/^.*\bregister.*\n/gm, '')
  expect(applyDiff(snippetsOfPage(GUIDE)[0]!.code, snippetsOfPage(PAGE)[0]!.code)).toBe(
    app.slice(app.indexOf('import ')),
  )
})

it.skipIf(!(await hasPostgres()))(
  '[EXAMPLE-1] [PROC-2] two instances of the production example restart under load without a failed request, and serve a restored backup',
  async () => {
    await using postgres = await PostgresServer.start()
    const { cwd, env, printed, start, send, sojourn } = await deploy(postgres.url)
    const shown = async (request: Request) => JSON.parse((await send(request)).text)
    const first = await Promise.all([start(), start()])
    if (EVERYTHING) expect((await sojourn('status')).match(/^eu .*ready /gm)).toHaveLength(1 + first.length)

    let isRestarting = true
    const shop = async (user: string) => {
      const { cookie } = await send({ method: 'POST', path: '/login', body: { user } })
      const cart: string[] = []
      for (let item = 0; isRestarting; item++) {
        cart.push(`item-${item}`)
        expect(await shown({ method: 'POST', path: `/cart/item-${item}`, cookie })).toEqual({ user, cart })
        if (cart.length > 3)
          expect(await shown({ method: 'DELETE', path: `/cart/${cart.shift()}`, cookie })).toEqual({ user, cart })
        await pause(PACE_MS)
      }
      return { cookie, session: { user, cart } }
    }
    const second: Instance[] = []
    const restart = async () => {
      for (const instance of first) {
        expect(await instance.stop('SIGTERM')).toBe(0)
        second.push(await start())
      }
    }
    const [users] = await Promise.all([Promise.all(USERS.map(shop)), restart().finally(() => (isRestarting = false))])
    expect((await send({ method: 'GET', path: '/metrics' })).text).toMatch(/^sojourn_ready\S* 1$/m)

    const [before, after] = users
    const anonymous = { user: null, cart: [] }
    await send({ method: 'POST', path: '/logout', cookie: before!.cookie })
    const unsigned = after!.cookie!.split('!')[0]
    expect(await shown({ method: 'GET', path: '/', cookie: unsigned })).toEqual(anonymous)
    await sojourn('backup')
    await send({ method: 'POST', path: '/logout', cookie: after!.cookie })
    expect(await shown({ method: 'GET', path: '/', cookie: after!.cookie })).toEqual(anonymous)
    expect(await Promise.all(second.map((instance) => instance.stop('SIGTERM')))).toEqual([0, 0])
    env.DATABASE_URL += '?prefix=restored_'
    await output('sh', ['-c', 'cp eu-*.backup eu.backup'], { cwd })
    await sojourn('restore')
    await start()
    for (const user of users)
      expect(await shown({ method: 'GET', path: '/', cookie: user.cookie })).toEqual(
        user === before ? anonymous : user.session,
      )

    expect([...new Set(printed)]).toEqual([expect.stringContaining('the region "eu" is new')])
  },
)
