/** A server whose process may open only 1,024 files. */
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

if (process.platform === 'linux')
  it('[HOST-5] idle strangers on several listeners leave files for the store, and a pool of 500 still fills', async () => {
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

    for (const port of [server.ports.clients!, redisPort])
      for (const from of ['127.0.0.2', '127.0.0.3']) onTestFinished((await openIdle({ port, count: 400, from })).end)
    const says = `POST /calls/count HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${TOKEN}\r\nContent-Length: 0\r\n\r\n`
    const pool = await openIdle({ port: server.ports.clients!, count: 500, says })
    onTestFinished(pool.end)

    await (await connectApp()).create({ user: 'ada' })
    expect(pool.open).toBe(500)
    expect((await readdir(`/proc/${server.pid}/fd`)).length).toBeLessThan(900)
  })
