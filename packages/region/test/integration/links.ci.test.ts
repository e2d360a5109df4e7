/** Links between regions of several shards, whose processes share one address. */
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { sessionKey } from '@sojourn/core'
import { openRegion, type Region } from '@sojourn/region'
import { openReplica, type Replica, type ReplicaOptions, type ReplicaStatus } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { linked, type ManyProcesses, regionsOf, runs } from '#support/regions/processes.js'
import { openProxy } from '#support/regions/proxy.js'
import { SECRET } from '#support/regions/regions.js'
import { refuses, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const SHARDS = 4

/** One session in each shard, written at one process of a region. */
const writeAll = async (at: Region): Promise<readonly string[]> => {
  const ids = new Map<number, string>()
  while (ids.size < SHARDS) {
    const id = Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString('base64url')
    const shard = Number.parseInt(sessionKey(id)[0]!, 16) >> 2
    if (ids.has(shard)) continue
    await at.create({ shard }, { id })
    ids.set(shard, id)
  }
  return [...ids.values()]
}

const readAll = async (ids: readonly string[], at: ManyProcesses): Promise<void> => {
  for (const process of at.processes)
    for (const id of ids) await until(() => process.get(id), `a session in ${at.name}`)
}

describe('links of a region with several shards', () => {
  it('each shard links to the same shard of the peer, whichever of its processes is dialed', async () => {
    const { eu, us } = await regionsOf(opened, ['eu', 'us'], { shards: SHARDS })
    for (const region of [eu, eu, us, us]) await region.join()
    for (const region of [eu, us]) {
      await until(() => region.processes.every((process) => runs(process).length === SHARDS / 2), 'an even share')
      await linked(region, SHARDS)
    }
    await readAll(await writeAll(eu.processes[0]!), us)
    await readAll(await writeAll(us.processes[1]!), eu)
  })

  it('[CATCH-4] after a restart, the first calls in every process see the logins and logouts that the region missed', async () => {
    const { eu, us } = await regionsOf(opened, ['eu', 'us'], { shards: SHARDS, consistency: { timeout: '30s' } })
    const other = await eu.join()
    const before = await us.join()
    const ended = await writeAll(other)
    await readAll(ended, us)
    await us.leave(before)
    for (const id of ended) await other.end(id)
    const begun = await writeAll(other)
    const foundAtStart = async () => {
      const region = await us.join()
      const found = await Promise.all([...ended, ...begun].map((id) => region.get(id)))
      await until(() => region.isCaughtUp(), 'the region to catch up')
      return found.flatMap((session) => session?.id ?? [])
    }
    expect([await foundAtStart(), await foundAtStart()]).toEqual([begun, begun])
  })

  it('links reconnect when a process exits, and calls wait for them meanwhile', async () => {
    const { eu, us } = await regionsOf(opened, ['eu', 'us'], {
      shards: SHARDS,
      consistency: { read: 'majority', write: 'majority', timeout: '30s' },
    })
    for (const region of [eu, eu, us, us]) await region.join()
    for (const region of [eu, us]) await linked(region, SHARDS)
    const ids = await writeAll(eu.processes[0]!)
    const closing = eu.leave(eu.processes[0]!)
    for (const id of ids) {
      await eu.processes[0]!.get(id)
      await eu.processes[0]!.update(id, { seen: true })
    }
    await closing
    for (const id of ids) expect((await us.processes[1]!.get(id))!.data).toMatchObject({ seen: true })
    await linked(eu, SHARDS)
    await linked(us, SHARDS)
  })
})

/** The address of a replica that is opened later. */
const replicaOf = async (region: string) => {
  let replica: Replica | undefined
  const { url } = opened.add(await openProxy(() => replica?.address))
  const open = async (peers: NonNullable<ReplicaOptions['peers']>): Promise<Replica> => {
    replica = opened.add(
      await openReplica({ region, location: ':memory:', listen: { port: 0 }, secret: SECRET, peers }),
    )
    return replica
  }
  return { url, open }
}

describe('links between a region and a standalone replica', () => {
  it.each(['eu', 'us'])('a standalone replica links to a region of one shard when %s dials', async (dialer) => {
    const { eu } = await regionsOf(opened, ['eu'])
    const { url, open } = await replicaOf('us')
    const peers = { us: dialer === 'eu' ? url : null }
    for (const _ of [1, 2]) await eu.join({ peers })
    const replica = await open({ eu: dialer === 'us' ? eu.proxy.url : null })
    const [first, second] = eu.processes as [Region, Region]
    const { id } = await replica.create({ from: 'us' })
    expect((await until(() => second.get(id), 'the session in eu')).data).toEqual({ from: 'us' })
    await first.update(id, { seen: 'eu' })
    await until(async () => (await replica.get(id))?.data.seen, 'the change in us')
  })

  it.each(['eu', 'us'])(
    'a standalone replica cannot link to a region of several shards when %s dials',
    async (dialer) => {
      const { eu } = await regionsOf(opened, ['eu'], { shards: SHARDS })
      const { url, open } = await replicaOf('us')
      const replica = await open({ eu: dialer === 'us' ? eu.proxy.url : null })
      const faults: string[] = []
      replica.on('fault', ({ message }) => faults.push(message))
      const process = await eu.join({ peers: { us: dialer === 'eu' ? url : null } })
      process.on('fault', ({ message }) => faults.push(message))
      const [dialed, dialing] = dialer === 'us' ? [SHARDS, 1] : [1, SHARDS]
      const why = `the dialed region has ${dialed} shards, the dialing one ${dialing}. Set the same \`shards\``
      const errorOf = (status: ReplicaStatus) => Object.values(status.links)[0]!.lastError
      for (const status of [() => replica.status(), () => process.status().shards[0]!.replica!]) {
        // The first attempts may be made before the other side listens.
        const error = await until(
          () => errorOf(status())?.code === 'OPTIONS_DIFFER' && errorOf(status()),
          'the refusal',
        )
        expect(error.why).toBe(`OPTIONS_DIFFER: ${why}`)
      }
      await until(() => faults.includes(`OPTIONS_DIFFER: no link with "eu", because ${why}`), 'the fault')
    },
  )
})

/** Returns true if a connection to the port arrives at this process. */
const hasPort = async (process: Region, port: number): Promise<boolean> => {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  await Promise.race([once(socket, 'close'), once(socket, 'connect')]).catch(() => {})
  await process.create({})
  const { connections } = process.status().unauthenticated
  socket.destroy()
  return connections > 0
}

describe('processes that listen on the same port', () => {
  it('a process takes over the shared link port when the process that holds it closes', async () => {
    const { eu, us } = await regionsOf(opened, ['eu', 'us'])
    const port = await freePort()
    for (const _ of [1, 2]) await eu.join({ listen: { port }, peers: { us: null } })
    expect(eu.processes.map(({ address }) => address?.port)).toEqual([port, port])
    const at = await us.join({ peers: { eu: `ws://127.0.0.1:${port}` } })
    await linked(us, 1)
    await eu.leave(eu.processes[0]!)
    const { id } = await eu.processes[0]!.create({ from: 'eu' })
    expect((await until(() => at.get(id), 'the session')).data).toEqual({ from: 'eu' })
  })

  it('a process on standby leaves the port to the one that runs the shards, if that wants it', async () => {
    const { eu } = await regionsOf(opened, ['eu', 'us'], { shards: 1 })
    const port = await freePort()
    const options = { listen: { port }, peers: { us: null } }
    const accepts = (process: Region) => () => hasPort(process, port)
    const standby = await eu.join({ ...options, processes: { standby: true } })
    const elsewhere = await eu.join({ ...options, listen: { port: 0 } })
    await until(() => runs(elsewhere).length === 1, 'the handover')
    await until(accepts(standby), 'a connection to the process on standby')
    const owner = await eu.join(options)
    await eu.leave(elsewhere)
    await until(accepts(owner), 'a connection to the owner')
    await eu.leave(owner)
    await until(accepts(standby), 'the return of the port')
  })

  it('[PROC-2] a process that drains hands the port over with its shard, so that its close cuts no link', async () => {
    const { eu, us } = await regionsOf(opened, ['eu', 'us'], { shards: 1 })
    const port = await freePort()
    const options = { listen: { port }, peers: { us: null } }
    const stopping = await eu.join(options)
    const next = await eu.join(options)
    const peer = await us.join({ peers: { eu: `ws://127.0.0.1:${port}` } })
    await linked(us, 1)
    expect(runs(stopping)).toHaveLength(1)
    stopping.drain()
    await until(() => runs(next).length === 1, 'the handover')
    await until(() => hasPort(next, port), 'a connection to the next owner')
    const replicated = () => next.create({}, { write: 'all', timeout: '1m' })
    await replicated()
    const states: string[] = []
    for (const region of [next, peer]) region.on('link', ({ state }) => states.push(state))
    await eu.leave(stopping)
    await replicated()
    expect(states).not.toContain('down')
  })

  it('a process fails to start if another program has its link port, even while others run the region', async () => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const { eu } = await regionsOf(opened, ['eu'])
    await refuses(eu.join({ listen: { port } }), 'INVALID_OPTION', { option: 'listen' })
    await eu.join()
    await refuses(eu.join({ listen: { port } }), 'INVALID_OPTION', { option: 'listen' })
    server.close()
    expect((await eu.join({ listen: { port } })).address?.port).toBe(port)
  })
})

it.each([
  [426, /answers, but not with a WebSocket.*Upgrade/],
  [403, /answers, but not with a WebSocket.*must allow this region's address/],
  [502, /link is down|no link to/],
])('an empty region says why a proxy gives it no link: status %i', async (status, health) => {
  await using proxy = createHttpServer((_request, response) => response.writeHead(status).end()).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  const peers = { us: `ws://127.0.0.1:${(proxy.address() as AddressInfo).port}` }
  const links = { heartbeat: 100, timeout: 1_000 }
  await using eu = await openRegion({ region: 'eu', location: await temporary(), secret: SECRET, peers, links })
  eu.on('fault', () => {})
  const statuses = () => [...eu.replicas.values()].map((replica) => replica.status().links.us!)
  await until(() => statuses().every(({ standing, lastError }) => standing === 'alone' && lastError), 'the timeout')
  await until(() => health.test(JSON.stringify(eu.health())), `${health}`)
})

it('a region whose initial sync was interrupted stays unhealthy after a restart without its peer', async () => {
  const links = { heartbeat: 100, timeout: 1_000 }
  const options = { region: 'us', location: await temporary(), secret: SECRET, listen: { port: 0 }, links }
  const first = await openRegion({ ...options, peers: { eu: null } })
  await first.storage.notes!.write('filling', '1')
  await first.close()
  await using us = await openRegion({ ...options, peers: { eu: null } })
  const isAlone = () => [...us.replicas.values()].every((replica) => replica.status().links.eu!.standing === 'alone')
  await until(isAlone, 'the timeout')
  expect([us.health().isHealthy, await us.isCaughtUp()]).toEqual([false, false])
  const peers = { us: `ws://127.0.0.1:${us.address!.port}` }
  await using _eu = await openRegion({ ...options, region: 'eu', location: await temporary(), peers })
  await until(async () => us.health().isHealthy && !(await us.storage.notes!.read('filling')), 'the initial sync')
})
