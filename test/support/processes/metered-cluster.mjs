/** An app of two workers, whose primary prints their metrics. The argument is its directory. */
import cluster from 'node:cluster'
import { once } from 'node:events'
import { AggregatorRegistry, register } from 'prom-client'
import { openRegion } from '../../../packages/sojourn/dist/index.js'
import { registerMetrics } from '../../../packages/sojourn/dist/metrics.js'

const aggregator = new AggregatorRegistry()
if (cluster.isPrimary) {
  const workers = [cluster.fork(), cluster.fork()]
  await Promise.all(workers.map((worker) => once(worker, 'message')))
  console.log(await aggregator.clusterMetrics())
  for (const worker of workers) worker.kill()
} else {
  const sessions = await openRegion({ region: 'eu', location: process.argv[2] })
  registerMetrics(sessions, register)
  await sessions.create({})
  process.send('ready')
}
