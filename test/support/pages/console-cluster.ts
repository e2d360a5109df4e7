/** Regions in processes of their own, for the console. Links and admin listeners are behind proxies. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Client, connect } from '@sojourn/client'
import { freePort } from '../free-port.js'
import { type ServerProcess, startServerProcess } from '../processes/sojourn-process.js'
import { openProxy, type TcpProxy } from '../regions/proxy.js'
import { SECRET } from '../regions/region.js'
import { TOKENS } from '../regions/servers.js'

export const REGIONS = ['eu', 'us', 'ap'] as const
/** `sa` is no member at first. */
type Name = (typeof REGIONS)[number] | 'sa'

const ENV = { SOJOURN_SECRET: SECRET, SOJOURN_TOKENS: `ops:admin:${TOKENS.admin} support:read:${TOKENS.read}` }

/** Eight days of invented figures, which end near `live` sessions. The last step is missing, as after a restart. */
const historyOf = (live: number, stepMs = 300_000) =>
  Array.from({ length: 8 * 288 + 6 }, (_, back) => {
    const level =
      0.75 +
      0.3 * Math.cos((back - 25) / 45.84) +
      (back > 288 ? 0.09 : 0.02) * Math.sin(back / 1.9) * Math.cos(back / 7.3)
    const share = (part: number) => Math.round(live * level * part)
    const figures = { live: share(1), created: share(0.3), ended: share(0.2), expired: share(0.1) }
    return [(Math.floor(Date.now() / stepMs) - back - 1) * stepMs, figures]
  })

export const openConsoleCluster = async (sessions: number) => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-console-'))
  const running = new Map<Name, { readonly server: ServerProcess; readonly client: Client }>()
  const proxies = new Map<string, TcpProxy>()
  // A new region is ready only once it has linked, so its port for links must be known before.
  const linkPorts = new Map<Name, number>()
  for (const name of [...REGIONS, 'sa'] as const)
    for (const listener of ['links', 'admin'] as const) {
      const target = () => {
        const port = listener === 'links' ? linkPorts.get(name) : running.get(name)?.server.ports.admin
        return port === undefined ? undefined : { host: '127.0.0.1', port }
      }
      proxies.set(`${name} ${listener}`, await openProxy(target))
    }
  const proxy = (name: Name, listener: 'links' | 'admin') => proxies.get(`${name} ${listener}`)!
  const admin = (name: Name) => proxy(name, 'admin').url.replace('ws', 'http')
  const start = async (region: Name) => {
    const others = (url: (name: Name) => string) =>
      Object.fromEntries(REGIONS.filter((name) => name !== region).map((name) => [name, url(name)]))
    linkPorts.set(region, await freePort())
    const settings = {
      region,
      data: join(directory, region),
      peers: others((name) => proxy(name, 'links').url),
      links: { port: linkPorts.get(region), timeout: '2m', maxReconnectDelay: '200ms' },
      clients: { port: 0 },
      admin: { port: 0, peers: others(admin) },
      console: { showData: ['/cart'] },
      events: { retainFor: '1h' },
      readyPeerWait: '100ms',
    }
    const file = join(directory, `${region}.yaml`)
    await writeFile(file, JSON.stringify(settings))
    const server = await startServerProcess(['--config', file], ENV)
    const client = await connect({ url: `ws://127.0.0.1:${server.ports.clients}`, token: TOKENS.admin, timeout: '1m' })
    running.set(region, { server, client })
  }
  const kill = async (name: Name) => {
    const { server, client } = running.get(name)!
    running.delete(name)
    linkPorts.delete(name)
    await client.close()
    server.kill('SIGKILL')
    await server.ended
  }
  const client = (name: Name) => running.get(name)!.client
  await mkdir(join(directory, 'eu'))
  await writeFile(join(directory, 'eu/history.json'), JSON.stringify(historyOf(sessions)))
  await Promise.all(REGIONS.map(start))
  for (let made = 0; made < sessions; made += 10)
    await Promise.all(Array.from({ length: 10 }, () => client('eu').create({})))
  return {
    proxy,
    admin,
    client,
    start,
    kill,
    async close() {
      await Promise.all([...running.keys()].map(kill))
      await Promise.all([...proxies.values()].map((each) => each.close()))
      await rm(directory, { recursive: true, force: true })
    },
  }
}
