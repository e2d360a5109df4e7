/** Regions whose processes share a PostgreSQL database. */
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { EventSink } from '@sojourn/core/internal'
import { openRegion, type RegionOptions, settleMove } from '@sojourn/region'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { overheard } from '#support/hostile/wire-tap.js'
import { runSnippet, snippetsOf } from '#support/pages/snippets.js'
import { sojourn } from '#support/processes/sojourn-process.js'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { FROM_SECRET, LONG_SECRET, OTHER_SECRET } from '#support/regions/from-secret.js'
import { openProxy } from '#support/regions/proxy.js'
import { EVERYTHING } from '#support/runs.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const isInstalled = await hasPostgres()
const SECRET = 'a secret of the tests'

describe.runIf(isInstalled)('a region in PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await PostgresServer.start()
    await server.execute("create role app login password 'password'", 'create database shop owner app')
  })
  afterAll(() => server?.[Symbol.asyncDispose]())

  const location = (prefix: string) => server.at({ search: `?prefix=${prefix}_` })
  const open = (prefix: string) =>
    openRegion({ region: 'eu', location: location(prefix), secret: SECRET, processes: { host: '127.0.0.1' } })

  it('a region moves from a directory into PostgreSQL and out again while it serves writes', async () => {
    const root = await mkdtemp(join(tmpdir(), 'sojourn-moves-'))
    onTestFinished(() => rm(root, { recursive: true, force: true }))
    const common = { region: 'eu', secret: SECRET, processes: { host: '127.0.0.1' } }
    const [first, database, last] = [join(root, 'first'), location('moving'), join(root, 'last')]
    let region = await openRegion({ ...common, location: first })
    onTestFinished(() => region.close())
    const ids = await Promise.all(Array.from({ length: 20 }, async () => (await region.create({ n: 0 })).id))
    let rounds = 0
    for (const options of [
      { location: database, movedFrom: first, shards: EVERYTHING ? 2 : 4 },
      ...(EVERYTHING ? [{ location: database, shards: 4 }] : []),
      { location: last, movedFrom: database },
    ]) {
      const old = region
      region = await openRegion({ ...common, ...options })
      const closing = old.close()
      for (; region.status().move?.state !== 'done'; rounds++) {
        await Promise.all(ids.map((id) => region.increment(id, '/n', 1)))
        if (region.move?.keptUntil) await settleMove(database, 'release')
      }
      await closing
      expect(JSON.stringify(region.status())).not.toContain('password')
    }
    for (const id of ids) expect((await region.get(id))?.data.n).toBe(rounds)
    expect(region.status().shards).toHaveLength(4)
    await expect(open('moving')).rejects.toThrow(`the region has moved to ${last}`)
  })

  it('a move into PostgreSQL can be undone only when no process runs at the new location', async () => {
    const root = await mkdtemp(join(tmpdir(), 'sojourn-moves-'))
    onTestFinished(() => rm(root, { recursive: true, force: true }))
    const before = { region: 'eu', location: root, secret: SECRET, processes: { host: '127.0.0.1' } }
    const old = await openRegion(before)
    const { id } = await old.create({ n: 1 })
    await old.close()
    const moved = await openRegion({ ...before, location: location('undone'), movedFrom: root })
    await until(() => moved.move?.keptUntil, 'the switch')
    await expect(settleMove(location('undone'), 'undo', root)).rejects.toThrow('the region is running')
    await moved.close()
    await settleMove(location('undone'), 'undo', root)
    await using again = await openRegion(before)
    expect((await again.get(id))?.data).toEqual({ n: 1 })
    await expect(open('undone')).rejects.toThrow(`the region has moved to ${root}`)
  })

  it('an undo takes back only the last step, and only if the command names it', async () => {
    const root = await mkdtemp(join(tmpdir(), 'sojourn-moves-'))
    onTestFinished(() => rm(root, { recursive: true, force: true }))
    const before = { region: 'eu', location: root, secret: SECRET, processes: { host: '127.0.0.1' } }
    const database = location('steps')
    const moving = { location: database, movedFrom: root }
    for (const options of [{ shards: 1 }, { shards: 2 }, { ...moving, shards: 2 }, { ...moving, shards: 4 }]) {
      await using region = await openRegion({ ...before, ...options })
      const hasArrived = () => !region.move || region.move.keptUntil || region.move.state === 'done'
      await until(() => region.status().shards.length === options.shards && hasArrived(), 'the switch')
      await region.create({})
    }
    await expect(settleMove(database, 'undo', root)).rejects.toThrow('has been split since')
    await settleMove(database, 'undo')
    await expect(settleMove(database, 'undo')).rejects.toThrow('no split is left to undo')
    await settleMove(database, 'undo', root)
    await expect(settleMove(database, 'undo', root)).rejects.toThrow(`the region has moved to ${root}`)
    await expect(settleMove(location('gone'), 'undo', root)).rejects.toThrow('nothing to undo')
    await using again = await openRegion(before)
    expect(await again.count()).toBe(2)
  })

  it('[PACK-5] the example in the README of the PostgreSQL package runs', async () => {
    const [snippet] = snippetsOf(readFileSync(join(ROOT, 'packages/engines/README.md'), 'utf8'))
    await using running = await runSnippet(snippet!, { ports: { 5432: server.port }, env: { SOJOURN_SECRET: SECRET } })
    expect({ code: await running.ended(), output: running.output() }).toEqual({ code: 0, output: "{ user: 'ada' }\n" })
  })

  it('[EVENT-1] the next shard owner delivers pending events from an encrypted journal in PostgreSQL', async () => {
    const delivered = new Map<string, string>()
    const member = async (send: EventSink['send']) => {
      const region = await openRegion({
        ...{ region: 'eu', location: location('events'), secret: SECRET, shards: 2 },
        processes: { host: '127.0.0.1', lease: '1m' },
        encryption: { keys: { a: Buffer.alloc(32, 'a key').toString('base64') }, active: 'a' },
        events: [{ name: 'audit', open: async () => {}, close: async () => {}, send }],
      })
      return region.on('fault', () => {})
    }
    await using first = await member(() => Promise.reject(new Error('the broker is down')))
    const subjects = ['ada', 'bob', 'eve']
    for (const subject of subjects) await first.end((await first.create({}, { subject })).id)
    await using next = await member(async (events) => {
      for (const { id, type, data } of events) delivered.set(id, `${data.subject} ${type}`)
    })
    await first.close()
    expect(await next.count()).toBe(0)
    await until(() => delivered.size >= 6, 'the events')
    expect([...delivered.values()].sort()).toEqual(
      subjects.flatMap((name) => [`${name} sojourn.session.created`, `${name} sojourn.session.ended`]),
    )
  })

  it('a region in PostgreSQL replays all events from a time before its first start, even after a checkpoint', async () => {
    const options = {
      region: 'eu',
      location: location('replay'),
      secret: SECRET,
      shards: 1,
      events: { retainFor: '1h' },
    }
    const open = () => openRegion({ ...options, processes: { host: '127.0.0.1', lease: '1m' } } as RegionOptions)
    await using first = await open()
    await first.create({})
    await first.close()
    await using next = await open()
    const { events } = await next.replicas.get(0)!.runtime.outbox.read({ time: 1 })
    expect(events.map(({ event }) => event.type)).toEqual(['sojourn.session.created'])
  })

  it('a region in PostgreSQL encrypts calls between its processes with the certificate that its links use', async () => {
    await using certificates = await CertificateDirectory.open()
    const tls = await certificates.issue('eu', { hosts: ['eu.sessions.example.net'] })
    const member = (options: Partial<RegionOptions>) =>
      openRegion({
        ...{ region: 'eu', location: location('tls'), secret: SECRET, shards: 1 },
        processes: { host: '127.0.0.1', timeout: '10s' },
        ...options,
      })
    await using owner = await member({ tls: { ...tls, requireClientCertificate: true } })
    await using other = await member({ tls: { ...tls, requireClientCertificate: true } })
    const { id } = await owner.create({ by: 'the owner' })
    expect(other.status().shards[0]!.replica).toBeUndefined()
    expect((await other.update(id, { seen: true })).data).toEqual({ by: 'the owner', seen: true })
    await using plain = await member({ processes: { host: '127.0.0.1', timeout: '500ms' } })
    await expect(plain.get(id)).rejects.toMatchObject({ code: expect.stringMatching(/UNAVAILABLE|TIMEOUT/) })
  })

  it('a region in PostgreSQL encrypts the calls of its processes and commands with keys from its secrets', async () => {
    const member = (options: Partial<RegionOptions>) =>
      openRegion({
        ...{ region: 'eu', location: location('keys'), shards: 1, subjectKey: LONG_SECRET, ...FROM_SECRET },
        processes: { host: '127.0.0.1', timeout: '10s' },
        ...options,
      })
    await using owner = await member({ acceptedSecret: OTHER_SECRET })
    await using rotated = await member({ secret: OTHER_SECRET, acceptedSecret: LONG_SECRET })
    const { id } = await owner.create({ by: 'the owner' })
    expect(rotated.status().shards[0]!.replica).toBeUndefined()
    expect((await rotated.update(id, { seen: true })).data).toEqual({ by: 'the owner', seen: true })

    const status = (secret: string) =>
      sojourn(['status', '--location', location('keys'), '--tls-from-secret'], {
        SOJOURN_SECRET: secret,
        SOJOURN_PROCESSES_HOST: '127.0.0.1',
      })
    expect(await status(LONG_SECRET)).toMatchObject({ code: 0, stderr: '' })
    expect((await status(`not ${LONG_SECRET}`)).stderr).toContain('the app has another secret')

    const impatient = { host: '127.0.0.1', timeout: '500ms' } as const
    await using plain = await member({ tls: false, acceptedSecret: OTHER_SECRET, processes: impatient })
    await expect(plain.get(id)).rejects.toMatchObject({ code: expect.stringMatching(/UNAVAILABLE|TIMEOUT/) })
  })

  it('[TLS-8] the processes of a region in PostgreSQL call other machines with TLS, without an option', async () => {
    const port = await freePort()
    const proxy = await openProxy({ host: '127.0.0.1', port })
    onTestFinished(() => proxy.close())
    const recorded = proxy.record()
    const options = { region: 'eu', location: location('default'), secret: SECRET, shards: 1 }
    // This address leads to this machine, but is no name for it.
    const advertise = `0.0.0.0:${new URL(proxy.url).port}`
    await using owner = await openRegion({ ...options, processes: { host: '127.0.0.1', port, advertise } })
    await using other = await openRegion({ ...options, processes: { host: '127.0.0.1' } })
    const { id } = await owner.create({ text: 'the marker' })
    expect((await other.get(id))?.data).toEqual({ text: 'the marker' })
    const bytes = overheard(recorded())
    expect(bytes.length).toBeGreaterThan(500)
    expect(bytes.includes('the marker')).toBe(false)
  })

  it('a region in PostgreSQL names the address of a process that cannot be reached', async () => {
    const options = { region: 'eu', location: location('far'), secret: SECRET, shards: 1 }
    // Another program listens there.
    const advertise = `127.0.0.1:${server.port}`
    await using owner = await openRegion({ ...options, processes: { host: '127.0.0.1', advertise, lease: '1m' } })
    await using other = await openRegion({ ...options, processes: { host: '127.0.0.1', timeout: '1s', lease: '1m' } })
    const { id } = await owner.create({})
    await expect(other.get(id)).rejects.toThrow(new RegExp(`${advertise} runs shard 0.*processes.advertise`))
  })

  it('a region in PostgreSQL keeps its sessions when processes join, leave and crash', async () => {
    const crashing = `
      import { openRegion } from 'sojourn/region'
      const options = { region: 'eu', secret: '${SECRET}', processes: { host: '127.0.0.1' } }
      const sessions = await openRegion({ ...options, location: '${location('crash').replace(`:${server.port}/`, ':5432/')}' })
      const { id } = await sessions.create({ by: 'the one that crashed' })
      console.log(id)
      setInterval(() => {}, 1_000)`
    await using first = await runSnippet({ code: crashing }, { ports: { 5432: server.port } })
    const id = await until(() => /^\S+(?=\n)/.exec(first.output())?.[0], first.output)
    await first[Symbol.asyncDispose]()
    await using second = await open('crash')
    const read = () => second.get(id).catch(() => undefined)
    expect((await until(read, 'the session of the crashed process')).data).toEqual({ by: 'the one that crashed' })
  })
})
