/** The app of the manual in three containers that share a PostgreSQL database. */
import { afterAll, describe, expect, it } from 'vitest'
import { Visitor } from '#support/adapters/workers.js'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { output, run } from '#support/processes/program.js'
import { eventually, POSTGRES_IMAGE, portOf, whyNoCluster, whyNoDatabase } from '#support/services/cluster.js'
import { ROOT } from '#support/sources.js'

const without = (await whyNoCluster()) ?? (await whyNoDatabase())
if (without !== undefined) process.stderr.write(`SKIPPED: the app of the manual in containers, because ${without}\n`)

const NODE_IMAGE = process.env.NODE_IMAGE ?? 'node:26-bookworm-slim'
const NETWORK = `sojourn-app-${process.pid}`

const app = snippetsOfPage('README.md')
  .find(({ mark }) => mark === 'run: app')!
  .code.replace("'./data/eu'", "'postgres://shop:tea@database/shop', secret: 'the secret of all three containers'")

describe.skipIf(without !== undefined)("the manual's app in containers", () => {
  const containers: string[] = []
  const start = async (...args: readonly string[]) => {
    const container = await output('docker', ['run', '--detach', '--network', NETWORK, ...args])
    containers.push(container)
    return container
  }
  const startApp = async () => {
    const options = ['--publish', '127.0.0.1::3000', '--volume', `${ROOT}:/app:ro`, '--workdir', '/app/demo']
    const container = await start(...options, NODE_IMAGE, 'node', '--input-type=module', '--eval', app)
    const url = `http://127.0.0.1:${await portOf(container, 3000)}`
    await eventually(() => new Visitor().ask(url), `the app at ${url}`)
    return { container, url }
  }
  afterAll(async () => {
    await run('docker', ['rm', '--force', '--volumes', ...containers])
    await run('docker', ['network', 'rm', NETWORK])
  })

  it("[PROC-1] [PROC-2] the manual's app counts correctly and logs nobody out while its containers are killed one by one", async () => {
    await output('docker', ['network', 'create', NETWORK])
    const login = ['--env', 'POSTGRES_USER=shop', '--env', 'POSTGRES_PASSWORD=tea']
    const database = await start('--network-alias', 'database', ...login, POSTGRES_IMAGE)
    await eventually(() => output('docker', ['exec', database, 'pg_isready', '--host=127.0.0.1']), 'the database')
    const apps = await Promise.all([startApp(), startApp(), startApp()])
    const visitors = Array.from({ length: 12 }, () => new Visitor())
    await Promise.all(visitors.map((visitor, at) => visitor.ask(apps[at % 3]!.url)))

    for (let round = 1; round <= 3; round++) {
      await Promise.all(visitors.flatMap((visitor) => apps.map(({ url }) => visitor.ask(url))))
      await output('docker', ['kill', apps.shift()!.container])
      const answers = await Promise.all(visitors.map((visitor) => visitor.ask(apps[0]!.url)))
      expect(answers.map(({ body }) => body)).toEqual(visitors.map(() => ({ views: 1 + 4 * round })))
      apps.push(await startApp())
    }
  })
})
