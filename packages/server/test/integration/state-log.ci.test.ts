/** The log lines that a server writes about its shards and links. */
import type { AdminStatus } from '@sojourn/wire'
import { expect, it, onTestFinished } from 'vitest'
import { openServers, type Server, startServer } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const linesOf = (server: Server, pattern: RegExp) =>
  server.log.map((line) => JSON.parse(line)).filter(({ msg }) => pattern.test(msg))

const logged = (server: Server, pattern: RegExp) =>
  until(() => linesOf(server, pattern).length > 0, `a line with ${pattern}`)

it('a server logs each shard that it gives up or takes over, and that its other links are still up', async () => {
  const flags = { shards: '2' }
  await using servers = await openServers(['eu', 'us'], { options: { flags } })
  const first = servers.get('eu')
  const peers = `us=${servers.link('us').url}`
  const second = await startServer('eu', first.data, { flags: { ...flags, peers, 'links.port': '0' } })
  onTestFinished(async () => void (await second.stop()))
  await logged(first, /shard given up/)
  expect(linesOf(first, /^link (up|down)/).at(-1)).toMatchObject({ msg: 'link up', peer: 'us' })
  const owners = async () => {
    const { servers = [] } = (await (await first.ask('/status')).json()) as AdminStatus
    return servers.filter(({ shards }) => shards.length > 0).length
  }
  await until(async () => (await owners()) === 2, 'the second owner')
  await owners()
  await second.stop()
  await logged(first, /shard taken over/)
  const [{ shard }, ...later] = linesOf(first, /^shard/)
  expect(later).toMatchObject([{ msg: 'shard taken over', shard, from: expect.any(String) }])
})
