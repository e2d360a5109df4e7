/** Workers that run no shard, beside a process that runs them all. */
import { writeFile } from 'node:fs/promises'
import { Agent } from 'node:http'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { snippetsOfPage } from '../pages/snippets.js'
import { until } from '../until.js'
import { Visitor } from './workers.js'

const CALLER = `const sessions = await openRegion({ region: 'eu', location: './data/store', processes: { runsShards: false } })
`

/** The primary of node:cluster as the owner. */
const PRIMARY = `import cluster from 'node:cluster'
import { once } from 'node:events'
import { openRegion } from 'sojourn'

const WORKERS = 3
const sessions = await openRegion({ region: 'eu', location: './data/store' })
let isStopping = false

const startWorker = () => isStopping || cluster.fork()
cluster.setupPrimary({ exec: 'app.mjs' })
for (let count = 0; count < WORKERS; count++) startWorker()

// The pause keeps a worker that fails at its start from filling a core.
cluster.on('exit', () => setTimeout(startWorker, 1000))

const stopWorker = async (worker) => {
  if (worker.isDead()) return
  worker.process.kill('SIGTERM')
  // An open stream would keep it alive.
  setTimeout(() => worker.process.kill('SIGKILL'), 20_000).unref()
  await once(worker, 'exit')
}

const stop = async () => {
  if (isStopping) return
  isStopping = true
  // If the next primary has started, it takes the shards now. Otherwise, this one keeps them for its workers.
  sessions.drain()
  await Promise.all(Object.values(cluster.workers).map(stopWorker))
  await sessions.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, stop)
`

/** A server as the owner. It keeps its shards in the subfolder `store` of `--data`, which the workers open. */
const ECOSYSTEM = `module.exports = {
  apps: [
    { name: 'sessions', script: 'node_modules/.bin/sojourn', args: 'serve --region eu --data ./data' },
    { name: 'app', script: 'app.mjs', exec_mode: 'cluster', instances: 4 },
  ],
}
`

const STOP = snippetsOfPage('docs/operations/one-machine.md').find(({ code }) => code.includes('node:cluster'))!.code

/** Writes the README's app as such a worker, with the manual's stop for workers, and the files of both owners. */
export const writeCallerApp = async (directory: string): Promise<void> => {
  const app = snippetsOfPage('README.md')
    .find(({ mark }) => mark === 'run: app')!
    .code.replace(/^.*openRegion\(.*\n/m, () => CALLER)
    .replace(/^app\.listen\(.*\n/m, () => STOP)
  await writeFile(join(directory, 'app.mjs'), app)
  await writeFile(join(directory, 'primary.mjs'), PRIMARY)
  await writeFile(join(directory, 'ecosystem.config.cjs'), ECOSYSTEM)
}

/** Freezes each worker in turn, and counts a view at the next one meanwhile. */
export const expectFrozenWorkerDelaysNobody = async (url: string, workerCount: number): Promise<void> => {
  const visitor = new Visitor()
  // An open connection to each worker, because a new one might be given to the frozen one.
  const agentsByPid = new Map<number, Agent>()
  await until(async () => {
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => agent.destroy())
    const answer = await visitor.ask(url, 'GET', agent).catch(() => undefined)
    if (answer) agentsByPid.set(answer.pid, agent)
    return agentsByPid.size === workerCount
  }, 'all workers')
  const [pids, before] = [[...agentsByPid.keys()], visitor.views]
  for (const [index, pid] of pids.entries()) {
    process.kill(pid, 'SIGSTOP')
    const agent = agentsByPid.get(pids[(index + 1) % pids.length]!)
    const { body } = await visitor.ask(url, 'GET', agent).finally(() => process.kill(pid, 'SIGCONT'))
    expect(body).toEqual({ views: before + index + 1 })
  }
}
