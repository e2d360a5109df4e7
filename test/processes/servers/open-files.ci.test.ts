/** A server whose process may open only 1,024 files. */
import { statSync } from 'node:fs'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { openIdle } from '#support/hostile/idle.js'
import { output } from '#support/processes/program.js'
import { startServerProcess } from '#support/processes/sojourn-process.js'

const TOKEN = 'a-client-token-of-the-tests'
const CALL = `POST /calls/count HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${TOKEN}\r\nContent-Length: 0\r\n\r\n`

const startServer = async () => {
  const data = await mkdtemp(join(tmpdir(), 'sojourn-files-'))
  const redisPort = await freePort()
  const server = await startServerProcess(
    ['--region', 'eu', '--data', data, '--clients-port', '0', '--admin-port', '0', '--redis-port', `${redisPort}`],
    { SOJOURN_TOKENS: `app:write:${TOKEN}`, SOJOURN_REDIS_LIMITS_MAX_SILENCE_MS: '600000' },
  )
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await server.ended
    await rm(data, { recursive: true })
  })
  await output('prlimit', ['--pid', String(server.pid), '--nofile=1024:1024'])
  const connectApp = async () => {
    const app = await connect({ url: `ws://127.0.0.1:${server.ports.clients}`, token: TOKEN, timeout: '1m' })
    onTestFinished(() => app.close())
    return app
  }

  const openConnections = async (options: Parameters<typeof openIdle>[0]) => {
    const connections = await openIdle(options)
    onTestFinished(connections.end)
    return connections
  }
  return { pid: server.pid, port: server.ports.clients!, redisPort, connectApp, openConnections }
}

if (process.platform === 'linux') {
  it('idle strangers on several listeners leave files for the store, and a pool of 500 still fills', async () => {
    const { pid, port, redisPort, connectApp, openConnections } = await startServer()
    for (const each of [port, redisPort])
      for (const from of ['127.0.0.2', '127.0.0.3']) await openConnections({ port: each, count: 400, from })
    const pool = await openConnections({ port, count: 500, says: CALL })

    await (await connectApp()).create({ user: 'ada' })
    expect(pool.open).toBe(500)
    expect((await readdir(`/proc/${pid}/fd`)).length).toBeLessThan(980)
  })

  // Before Linux 6.2, this size is 0.
  it.skipIf(statSync('/proc/self/fd').size === 0)('a burst loses no connection while files are free', async () => {
    const { port, redisPort, connectApp, openConnections } = await startServer()
    await openConnections({ port, count: 500, says: CALL })
    const burst = await openConnections({ port: redisPort, count: 350 })

    await (await connectApp()).create({ user: 'ada' })
    expect(burst.open).toBe(350)
  })
}
