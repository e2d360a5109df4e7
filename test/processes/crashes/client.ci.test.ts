/** A client whose server is killed while requests are in flight. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core/internal'
import { afterEach, expect, it } from 'vitest'
import { type ServerProcess, startServerProcess } from '#support/processes/sojourn-process.js'
import { openProxy } from '#support/regions/proxy.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const TOKEN = 'a-client-token-of-the-tests'
const opened = new Opened()
afterEach(() => opened.close())

it('[NET-3] after kill -9 of the server, no write fails, and each counts once', async () => {
  const data = await mkdtemp(join(tmpdir(), 'sojourn-kill-'))
  opened.add({ close: () => rm(data, { recursive: true, force: true }) })
  let server: ServerProcess | undefined
  const start = async () => {
    const args = ['--region', 'eu', '--data', data, '--clients-port', '0', '--admin-port', '0']
    const child = await startServerProcess(args, { SOJOURN_TOKENS: `app:write:${TOKEN}` })
    opened.add({
      close: () => {
        child.kill('SIGKILL')
        return child.ended
      },
    })
    server = child
  }
  const proxy = opened.add(await openProxy(() => server && { host: '127.0.0.1', port: server.ports.clients! }))
  await start()
  // The client's clock stops while the next server starts, which can take long on a busy machine. All other time counts.
  let stoppedAt: number | undefined
  let stoppedMs = 0
  const clock = { ...systemClock, monotonic: () => (stoppedAt ?? systemClock.monotonic()) - stoppedMs }
  const client = await opened.connect({ url: proxy.url, token: TOKEN, whenUnavailable: 'wait', ports: { clock } })
  const { id } = await client.create({ n: 0 })
  let acknowledged = 0
  let isOver = false
  const caller = async () => {
    while (!isOver) {
      await client.increment(id, '/n')
      acknowledged++
    }
  }
  const callers = Promise.all(Array.from({ length: 8 }, caller))
  await until(() => acknowledged > 200, 'some increments')
  const victim = server!
  victim.kill('SIGKILL')
  stoppedAt = systemClock.monotonic()
  await victim.ended
  await start()
  stoppedMs = systemClock.monotonic() - stoppedAt
  stoppedAt = undefined
  const before = acknowledged
  await Promise.race([callers, until(() => acknowledged > before + 200, 'some more, from the next server')])
  isOver = true
  await callers
  const { n } = (await client.get(id))!.data
  expect(client.status().totals.repeated).toBeGreaterThan(0)
  expect(n).toBe(acknowledged)
})
