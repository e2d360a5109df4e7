/** Servers of one region in processes of their own, of which one is stopped and one is killed under load. */
import { connect } from '@sojourn/client'
import { isSojournError } from '@sojourn/core'
import { expect, onTestFinished } from 'vitest'
import { TOKENS } from '../regions/servers.js'
import { until } from '../until.js'
import { type ServerProcess, sojourn, startServerProcess } from './sojourn-process.js'

const ENV = {
  SOJOURN_SECRET: 'the secret of all servers of the region',
  SOJOURN_TOKENS: `shop:write:${TOKENS.write} ops:admin:${TOKENS.admin}`,
}

interface ServerShown {
  readonly host: string
  readonly shards: readonly number[]
}

const serversShownBy = async ({ ports }: ServerProcess): Promise<readonly ServerShown[]> => {
  const args = ['status', '--admin', `http://127.0.0.1:${ports.admin}`, '--json']
  const { stdout } = await sojourn(args, { SOJOURN_TOKEN: TOKENS.admin })
  return JSON.parse(stdout).regions.eu.servers ?? []
}

/** Starts three servers, and returns them when they share the shards, the one with the fewest first. */
const openServers = async (shards: number, args: readonly string[], env: NodeJS.ProcessEnv) => {
  const all = ['--region', 'eu', '--shards', String(shards), '--admin-port', '0', '--clients-port', '0', ...args]
  const start = () => startServerProcess(all, { ...ENV, ...env })
  const servers = [await start(), await start(), await start()]
  onTestFinished(async () => {
    for (const server of servers) server.kill('SIGKILL')
    await Promise.all(servers.map(({ ended }) => ended))
  })
  const shown = await until(async () => {
    const found = await serversShownBy(servers[0]!)
    const counts = found.map((server) => server.shards.length)
    const isSpread = Math.max(...counts) <= Math.ceil(shards / 3)
    return found.length === 3 && isSpread && counts.reduce((sum, count) => sum + count) === shards && found
  }, 'the shards to be spread')
  const runs = ({ pid }: ServerProcess) => shown.find(({ host }) => host.endsWith(`(${pid})`))!.shards.length
  return servers.toSorted((a, b) => runs(a) - runs(b)) as [ServerProcess, ServerProcess, ServerProcess]
}

/**
 * Stops one of three servers and kills another, while visitors change their sessions. Nobody may be logged out, and no
 * call may fail but those that were on their way to the killed server.
 * @param args where the servers keep the region
 */
export const stopAndKill = async (
  shards: number,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<void> => {
  const servers = await openServers(shards, args, env)
  const [third, first, second] = servers
  const urls = servers.map(({ ports }) => `ws://127.0.0.1:${ports.clients}`)
  const clients = await Promise.all(
    [urls, urls.toReversed()].map((each) => connect({ urls: each, token: TOKENS.write, timeout: '30s' })),
  )
  onTestFinished(async () => {
    await Promise.all(clients.map((client) => client.close()))
  })
  const ids = await Promise.all(
    Array.from({ length: 24 }, async (_, n) => (await clients[n % 2]!.create({ n }, { subject: 'ada' })).id),
  )
  let [isOver, made] = [false, 0]
  const failed: unknown[] = []
  const visitors = ids.map(async (id, n) => {
    while (!isOver) {
      try {
        const session = await clients[made % 2]!.update(id, { seen: ++made })
        expect(session.data).toMatchObject({ n })
      } catch (error) {
        failed.push(error)
      }
    }
  })
  const goOn = async () => {
    const then = made
    await until(() => made > then + 200, 'more calls')
  }
  await goOn()
  second.kill('SIGTERM')
  expect((await second.ended).code).toBe(0)
  await goOn()
  expect(failed).toEqual([])

  // A call that was on its way to a killed server may have been made.
  first.kill('SIGKILL')
  await first.ended
  await goOn()
  isOver = true
  await Promise.all(visitors)
  expect(failed.filter((error) => !isSojournError(error, 'CONNECTION_LOST'))).toEqual([])
  for (const [n, id] of ids.entries()) expect((await clients[0]!.get(id))?.data).toMatchObject({ n })
  expect(await serversShownBy(third)).toEqual([])
}
