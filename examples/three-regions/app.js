/** Three regions in one process, for a first look. Each has a store, a shop, and links to the other two. */
import { once } from 'node:events'
import { openRegion } from 'sojourn'
import { createShop } from './shop.js'

const REGIONS = ['eu', 'us', 'ap']
// All regions need the same secret, and it must outlast a restart: the keys of the cookies follow from it.
const secret = process.env.SOJOURN_SECRET

const open = (region) => {
  // The addresses are known only once all three listen.
  const peers = Object.fromEntries(REGIONS.filter((other) => other !== region).map((other) => [other, null]))
  return openRegion({ region, location: `./data/${region}`, listen: { port: 0 }, peers, secret })
}
const regions = await Promise.all(REGIONS.map(open))
for (const sessions of regions)
  for (const { region, address } of regions)
    if (region !== sessions.region) sessions.addPeer(region, `ws://127.0.0.1:${address.port}`)

// A browser sends the cookie of localhost to every port, as it would send that of your domain to every region.
const firstPort = Number(process.env.PORT ?? 3001)
const urls = new Map()
const servers = []
for (const [index, sessions] of regions.entries()) {
  const server = createShop(sessions, urls).listen(firstPort && firstPort + index)
  await once(server, 'listening')
  servers.push(server)
  urls.set(sessions.region, `http://localhost:${server.address().port}`)
}
for (const [region, url] of urls) console.log(region, url)

const stop = async () => {
  for (const sessions of regions) sessions.drain()
  // Proxies keep using their connections until a response closes them.
  for (const server of servers)
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  // Finish pending requests first, then close the regions.
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))))
  for (const sessions of regions) await sessions.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
