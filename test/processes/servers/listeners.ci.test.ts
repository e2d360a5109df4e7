/** Behavior that all listeners share: ports, keep-alive, pings and probes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { CLIENT_PROTOCOL, LINK_PROTOCOL } from '@sojourn/wire'
import { afterEach, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { outputOf } from '#support/processes/child-output.js'
import { openServers, type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const undo: (() => unknown)[] = []
afterEach(async () => {
  for (const each of undo.splice(0).reverse()) await each()
})

const start = async (flags = {}): Promise<Server> => {
  const server = await startServer('eu', ':memory:', { flags })
  undo.push(() => server.stop())
  return server
}

const keptAlive = (): Agent => {
  const agent = new Agent({ keepAlive: true })
  undo.push(() => agent.destroy())
  return agent
}

const ask = async (server: Server, path: string, agent: Agent, token?: string): Promise<IncomingMessage> => {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const asked = request(`${server.url('admin')}${path}`, { agent, headers }).end()
  const [answer] = (await once(asked, 'response')) as [IncomingMessage]
  answer.resume()
  await once(answer, 'end')
  return answer
}

describe('listeners', () => {
  it('a listener does not share its port with another worker of node:cluster', async () => {
    const { ended } = outputOf(spawn(process.execPath, [join(ROOT, 'test/support/processes/port-sharers.mjs')]))
    const { stdout, stderr } = await ended
    expect(stderr).toBe('')
    expect(JSON.parse(stdout)).toEqual([{ host: '127.0.0.1', port: expect.any(Number) }, { refused: 'EADDRINUSE' }])
  })

  it('an HTTP listener keeps an idle connection open longer than load balancers do', async () => {
    const answer = await ask(await start(), '/livez', keptAlive())
    const seconds = Number(/^timeout=(\d+)$/.exec(String(answer.headers['keep-alive']))?.[1])
    expect(seconds).toBeGreaterThan(600)
  })

  it('a full HTTP listener closes its oldest idle authenticated connection', async () => {
    const server = await start({ 'admin.limits.maxConnections': '2' })
    const agents = Array.from({ length: 4 }, keptAlive)
    for (const agent of agents) expect((await ask(server, '/status', agent, TOKENS.read)).statusCode).toBe(200)
    const open = () => agents.map((agent) => Object.keys(agent.freeSockets).length)
    await until(() => open().join() === '0,0,1,1', 'the two that were used longest ago to be closed')
  })

  it('a WebSocket listener closes the connection after answering a plain HTTP request', async () => {
    await using servers = await openServers(['eu'])
    for (const listener of ['links', 'clients'] as const) {
      const asked = request(servers.get('eu').url(listener, 'http'), { agent: keptAlive() }).end()
      const [answer] = (await once(asked, 'response')) as [IncomingMessage]
      expect([answer.statusCode, answer.headers.connection]).toEqual([426, 'close'])
      answer.resume()
    }
  })

  it.each([
    ['links', LINK_PROTOCOL],
    ['clients', CLIENT_PROTOCOL],
  ] as const)('the listener for %s answers WebSocket pings, at least the latest one', async (listener, protocol) => {
    await using servers = await openServers(['eu'])
    const socket = new WebSocket(servers.get('eu').url(listener), protocol)
    await once(socket, 'open')
    const pongs: string[] = []
    socket.on('pong', (payload: Buffer) => pongs.push(payload.toString()))
    for (const payload of ['first', 'second', 'third']) socket.ping(payload)
    await until(() => pongs.includes('third'), 'the pong')
    expect(pongs[0]).toBe('first')
    socket.ping('fourth')
    await until(() => pongs.at(-1) === 'fourth', 'the next one')
    socket.terminate()
  })
})

describe('health probes', () => {
  it.each(['GET', 'HEAD', 'OPTIONS'])('the health endpoint answers a %s request with status 200', async (method) => {
    const server = await start()
    await until(() => server.status().ready, 'readiness')
    for (const path of ['/livez', '/readyz']) expect((await server.ask(path, { method })).status, path).toBe(200)
    expect((await server.ask('/status', { method: 'OPTIONS', token: TOKENS.read })).status).toBe(404)
  })
})
