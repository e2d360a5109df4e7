// Two workers of node:cluster listen on one port, one after the other. Prints the outcome of each.
import cluster from 'node:cluster'
import { createServer } from 'node:http'
import { listenOn } from '@sojourn/net'

if (cluster.isPrimary) {
  const listens = (port) =>
    new Promise((resolve) => cluster.fork({ SHARED_PORT: port }).once('message', (message) => resolve(message)))
  const first = await listens(0)
  console.log(JSON.stringify([first, await listens(first.port)]))
  for (const worker of Object.values(cluster.workers)) worker.process.kill()
} else {
  const at = { name: 'links', option: 'links.port', host: '127.0.0.1', port: Number(process.env.SHARED_PORT) }
  const heard = await listenOn(createServer(), at).catch(({ cause }) => ({ refused: cause.code }))
  process.send(heard)
}
