/** Runs the app in two workers, and replaces one that crashes. */
import cluster from 'node:cluster'
import { fileURLToPath } from 'node:url'

cluster.setupPrimary({ exec: fileURLToPath(new URL('app.js', import.meta.url)) })

// A worker that cannot start is not replaced, because the next one would fail, too.
const fork = () => {
  const worker = cluster.fork()
  worker.once('message', () => worker.once('exit', () => worker.exitedAfterDisconnect || fork()))
}
fork()
fork()

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => {
    for (const worker of Object.values(cluster.workers)) worker.process.kill('SIGTERM')
  })
