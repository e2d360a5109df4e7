// The primary of node:cluster, as in its manual: the workers run an unchanged app, and are replaced when they end.
import cluster from 'node:cluster'
import { fileURLToPath } from 'node:url'

const [app, count] = process.argv.slice(2)
cluster.setupPrimary({
  exec: app,
  args: [],
  execArgv: ['--import', fileURLToPath(new URL('worker-hooks.mjs', import.meta.url))],
})
cluster.on('listening', ({ process: { pid } }, { port }) => process.send({ pid, port }))
cluster.on('exit', ({ process: { pid } }, code, signal) => {
  process.send({ pid, ended: signal ?? code })
  cluster.fork()
})
for (let n = 0; n < Number(count); n++) cluster.fork()
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
