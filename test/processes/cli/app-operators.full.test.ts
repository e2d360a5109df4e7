/** The operator commands and metrics for a region that is embedded in an app, run as separate processes. */
import { execFileSync, spawn } from 'node:child_process'
import { chmodSync, chownSync, lstatSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { openRegion } from '@sojourn/region'
import { afterEach, expect, it, onTestFinished } from 'vitest'
import { outputOf, wholeLines } from '#support/processes/child-output.js'
import { sojourn, startServerProcess, startSojourn } from '#support/processes/sojourn-process.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const asRoot = it.runIf(process.getuid?.() === 0)
const NOBODY = 65_534
const LOST_ID = `${'a'.repeat(22)}.${'b'.repeat(22)}`

const stoppedApp = async () => {
  const folder = await temporary()
  const options = { region: 'eu', location: join(folder, 'eu'), shards: 2 }
  await using app = await openRegion(options)
  return { folder, options, location: options.location, id: (await app.create({})).id }
}

it('the workers of node:cluster report joint metrics, and log only once that their region is new', async () => {
  const location = join(await temporary(), 'eu')
  const app = spawn(process.execPath, [join(ROOT, 'test/support/processes/metered-cluster.mjs'), location], { env: {} })
  const { stdout, stderr } = await outputOf(app).ended
  expect(stderr).toBe(`sojourn: the region "eu" is new, and starts empty in ${location}\n`)
  expect(stdout.split('\n')).toEqual(
    expect.arrayContaining([
      'sojourn_request_seconds_count{operation="create",level="local",outcome="ok",region="eu"} 2',
      'sojourn_sessions{state="live",region="eu"} 2',
      'sojourn_ready{region="eu"} 1',
    ]),
  )
})

it("the link from `sojourn console` signs in only once, and an app that starts takes over the command's shards", async () => {
  const { options, location, id } = await stoppedApp()
  const command = startSojourn(['console', '--location', location])
  onTestFinished(() => command.kill('SIGKILL'))
  const link = new URL(await until(() => wholeLines(command.stdout)[0], 'the link'))
  expect(link.hostname).toBe('127.0.0.1')
  const authorization = `Bearer ${link.hash.split('=')[1]}`
  const ask = (path: string, headers: object, method = 'POST') =>
    fetch(new URL(path, link), { method, headers: { 'sec-fetch-site': 'same-origin', ...headers } })
  expect((await ask('/status', { authorization }, 'GET')).status).toBe(404)
  expect((await ask('api/history', { authorization }, 'GET')).status).toBe(401)
  expect((await ask('api/sign-in', { authorization: 'Bearer a-code-that-was-mistyped' })).status).toBe(401)
  const cookie = (await ask('api/sign-in', { authorization })).headers.get('set-cookie')!.split(';')[0]!
  expect((await ask('api/sign-in', { authorization })).status).toBe(401)
  expect((await ask('api/history', { cookie }, 'GET')).status).toBe(200)

  await using app = await openRegion(options)
  expect(app.replicas.size).toBe(2)
  expect(await app.get(id)).toBeDefined()
  command.kill('SIGINT')
  expect(await command.ended).toMatchObject({ code: 130 })
  expect(readdirSync(join(location, 'processes')).filter((name) => name.endsWith('.sock'))).toHaveLength(1)
})

const ownersIn = (path: string) =>
  readdirSync(path, { recursive: true, encoding: 'utf8' }).map((name) => lstatSync(join(path, name)).uid)

asRoot("a backup run by root leaves no root-owned files in the app's directory", async () => {
  const { folder, location } = await stoppedApp()
  execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, location])
  const backups = join(folder, 'backups')
  mkdirSync(backups, { mode: 0o700 })
  const backUp = () => sojourn(['backup', join(backups, 'eu.backup'), '--location', location])
  expect(await backUp()).toMatchObject({ code: 3, stderr: expect.stringContaining("as the app's user") })
  chmodSync(folder, 0o755)
  expect(await backUp()).toMatchObject({ code: 0, stderr: '' })
  expect(new Set(ownersIn(location))).toEqual(new Set([NOBODY]))
  expect(ownersIn(backups)).toEqual([0])
})

asRoot('a restore run by root reads a root-owned file, and writes as the owner of the volume', async () => {
  const { folder, location } = await stoppedApp()
  const [file, volume] = [join(await temporary(), 'eu.backup'), join(folder, 'volume')]
  expect(await sojourn(['backup', file, '--location', location])).toMatchObject({ code: 0 })
  chmodSync(folder, 0o755)
  mkdirSync(volume)
  chownSync(volume, NOBODY, NOBODY)
  for (const place of [
    ['--location', volume],
    ['--data', join(volume, 'new', 'data')],
  ])
    expect(await sojourn(['restore', file, ...place])).toMatchObject({ code: 0, stderr: '' })
  expect(new Set(ownersIn(volume))).toEqual(new Set([NOBODY]))
})

asRoot('root can import a root-owned file, and is told why a root-owned sink cannot be written', async () => {
  const [folder, own] = [await temporary(), await temporary()]
  const location = join(folder, 'eu')
  await (await openRegion({ region: 'eu', location, events: { retainFor: '1h' } })).close()
  execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, folder])
  const file = join(own, 'in.jsonl')
  writeFileSync(file, JSON.stringify({ id: 'a'.repeat(32), data: {} }))
  const run = (...args: string[]) => sojourn([...args, '--location', location])
  const imported = await run('import', 'jsonl', file, '--json')
  expect(JSON.parse(imported.stdout)).toMatchObject({ imported: 1 })
  const { stderr } = await run('events', 'replay', '--from', '1h', '--sink', `file:${join(own, 'events.ndjson')}`)
  expect(stderr).toContain(`acts as the user ${NOBODY}`)
})

it('a server logs that it starts empty, and writes the warning about unknown cookies as a line of its log', async () => {
  const flags = ['--region', 'eu', '--data', await temporary(), '--admin-port', '0', '--clients-port', '0']
  const server = await startServerProcess([...flags, '--clients-dangerously-allow-anyone'], {})
  onTestFinished(() => server.kill('SIGKILL'))
  await using client = await connect({ url: `ws://127.0.0.1:${server.ports.clients}` })
  await client.get(LOST_ID)
  await until(() => server.stdout.includes('movedFrom'), 'the warning')
  server.kill('SIGTERM')
  const { stdout, stderr } = await server.ended
  expect(stderr).toBe('')
  expect(wholeLines(stdout).map((line) => JSON.parse(line))).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ level: 'info', msg: expect.stringContaining('starts empty') }),
      expect.objectContaining({ level: 'warn', type: 'SojournWarning', code: 'SOJOURN_UNKNOWN_COOKIES' }),
    ]),
  )
})
