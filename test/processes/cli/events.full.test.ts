/** The event stream, `sojourn events tail` and `sojourn events replay`, on a region of two servers. */
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import type { CloudEvent } from '@sojourn/core'
import { expect, it, onTestFinished } from 'vitest'
import { wholeLines } from '#support/processes/child-output.js'
import { sojourn, startSojourn } from '#support/processes/sojourn-process.js'
import { type Flags, type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const open = async (flagsIn: (directory: string) => Flags) => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-events-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  const start = async () => {
    const flags = { shards: '4', 'clients.port': '0', ...flagsIn(directory) }
    const server = await startServer('eu', join(directory, 'data'), { flags })
    onTestFinished(async () => void (await server.stop()))
    await until(() => server.status().listeners.clients, 'clients to be let in')
    return server
  }
  const server = await start()
  const client = await connect({ url: server.url('clients'), token: TOKENS.write })
  onTestFinished(() => client.close())
  const create = (count: number) =>
    Promise.all(Array.from({ length: count }, async (_, n) => (await client.create({ n }, { subject: 'ada' })).handle))
  return {
    directory,
    start,
    server,
    client,
    create,
    env: { SOJOURN_TOKEN: TOKENS.admin, SOJOURN_ADMIN_URL: server.url('admin') },
  }
}

/** Opens the stream, and returns a function that reads some events and closes it. */
const stream = async (server: Server, headers = {}) => {
  const { body } = await fetch(`${server.url('admin')}/events`, {
    headers: { authorization: `Bearer ${TOKENS.admin}`, ...headers },
  })
  const chunks = body!.pipeThrough(new TextDecoderStream())
  return async (count: number) => {
    let text = ''
    const messages = () => [...text.matchAll(/id: (.+)\ndata: (.+)\n/g)].slice(0, count)
    for await (const chunk of chunks) {
      text += chunk
      if (messages().length === count) break
    }
    return messages().map(([, id, data]) => ({ id: id!, handle: (JSON.parse(data!) as CloudEvent).subject }))
  }
}

const idsIn = (text: string): string[] =>
  wholeLines(text)
    .map((line) => (JSON.parse(line) as CloudEvent).id)
    .sort()

it('the event stream needs no settings, starts with new events, and requires an admin token', async () => {
  const { server, create } = await open(() => ({}))
  await create(3)
  const read = await stream(server)
  const [handle] = await create(1)
  expect(await read(1)).toMatchObject([{ handle }])
  expect((await server.ask('/events', { token: TOKENS.read })).status).toBe(403)
  for (const query of ['from=yesterday', 'types=endet'])
    expect((await server.ask(`/events?${query}`, { token: TOKENS.admin })).status).toBe(400)
})

it('the event stream resumes at Last-Event-ID without gaps or duplicates, on another server and while shards move', async () => {
  const { server, start, create } = await open(() => ({ 'events.retainFor': '1h' }))
  const read = await stream(server)
  const handles = await create(20)
  const first = await read(7)
  const readOn = await stream(await start(), { 'last-event-id': first.at(-1)!.id })
  handles.push(...(await create(10)))
  expect([...first, ...(await readOn(23))].map(({ handle }) => handle).sort()).toEqual(handles.sort())
})

it('a replay keeps the event ids, whether it goes to a configured sink, another sink or the terminal', async () => {
  const { directory, client, create, env } = await open((at) => ({
    'events.sinks': `file:${at}/own.ndjson`,
    'events.data': 'all',
  }))
  const idsOf = async (name: string) => idsIn(await readFile(join(directory, name), 'utf8').catch(() => ''))
  for (let round = 0; round < 9; round++) await create(500)
  await client.create({ large: '\n'.repeat(60_000) }, { subject: 'eve\u001b[2J' })
  await until(async () => (await idsOf('own.ndjson')).length === 4_501, 'the first delivery')
  const ids = await idsOf('own.ndjson')
  const replay = (...args: string[]) => sojourn(['events', 'replay', '--from', '1h', ...args], env)
  expect(idsIn((await replay()).stdout)).toEqual(ids)
  for (const sink of ['file', `file:${directory}/other.ndjson`])
    expect(await replay('--sink', sink)).toMatchObject({ code: 0, stdout: 'replayed 4501 events\n' })
  expect(await idsOf('other.ndjson')).toEqual(ids)
  expect(await idsOf('own.ndjson')).toEqual([...ids, ...ids].sort())
  expect((await replay('--sink', 'kafka')).stderr).toMatch(/"kafka" is not a sink .* has "file"/)

  const tail = startSojourn(['events', 'tail', '--from', 'start', '--types', 'created'], env)
  onTestFinished(() => tail.kill('SIGKILL'))
  await until(() => wholeLines(tail.stdout).length === ids.length, 'the tail')
  expect(tail.stdout).toMatch(/Z {2}created {3}[0-9a-f]{32} {2}eve\?\[2J/)
})
