/** Three distant regions, each with the README's app: on Sojourn, on one Redis, and on Redis with replicas. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { logIn, startWorker } from '../app.js'
import type { AppStore } from '../app-process.js'
import { answered, type Browser, browse, flawless, type Load, type Traffic } from '../browser.js'
import { end } from '../child.js'
import { Network } from '../network.js'
import type { Run } from '../plan.js'
import { quantile, type Row, type Table } from '../results.js'
import { freePorts, RedisServer } from '../servers.js'
import { eachColumn, mapColumns } from '../turns.js'
import { until } from '../until.js'

const REGIONS = ['first', 'second', 'third'] as const
const ROUND_TRIP_MS = 80
/** The users of each group. With their pauses, they leave the cores mostly idle, so that latencies show the network. */
const USERS = 16
const MAX_PAUSE_MS = 200
/** Longer than the two seconds for which a change waits for a region that has fallen silent. */
const TIMEOUT_MS = 3_000

/** Returns the store of the app in each region. */
type Setup = (run: Run, network: Network) => Promise<AppStore[]>

const redis =
  (hasReplicas: boolean): Setup =>
  async (run, network) => {
    const name = hasReplicas ? 'replicated' : 'single'
    const primary = await RedisServer.start(run, name)
    const remote = REGIONS.slice(1).map(async (region): Promise<AppStore> => {
      const port = await network.route(region, 'first', primary.port)
      const replica = hasReplicas ? await RedisServer.start(run, `${name}-${region}`, port) : undefined
      return { kind: 'redis', port, replicaPort: replica?.port }
    })
    return [{ kind: 'redis', port: primary.port }, ...(await Promise.all(remote))]
  }

const sojourn =
  (write: 'linked' | 'majority', follow?: false): Setup =>
  async (run, network) => {
    const ports = await freePorts(REGIONS.length)
    const stores = REGIONS.map(async (region, index): Promise<AppStore> => {
      const peers: Record<string, string> = {}
      for (const [other, peer] of REGIONS.entries())
        if (peer !== region) peers[peer] = `ws://127.0.0.1:${await network.route(region, peer, ports[other]!)}`
      const links = { listen: { port: ports[index]! }, peers }
      const location = join(run.directory, `${follow ?? write}-${region}`)
      return { kind: 'session()', follow, options: { region, location, ...links, consistency: { write } } }
    })
    return Promise.all(stores)
  }

/** Users who write at these ports in turn. Their sessions have arrived in all regions. */
const usersAt = async (run: Run, ports: readonly number[], allPorts: readonly number[]): Promise<Load> => {
  const browsers = await logIn(run, USERS, ports, TIMEOUT_MS)
  for (const port of allPorts)
    await Promise.all(browsers.map((each) => until('a login to spread', () => each.read(port).catch(() => false))))
  return { browsers, ports, writes: 1 }
}

const MAX_LAG_MS = 4 * ROUND_TRIP_MS
const LAG_PRECISION_MS = 3

/**
 * How long after the answer to a write a request in another region must begin to see it. Found by bisection, because
 * polling would add the latency of the reads, which differs between the stores.
 */
const lagOf = async (browser: Browser, from: number, to: number): Promise<number> => {
  const isSeenAfter = async (ms: number) => {
    await browser.write(from)
    if (ms > 0) await pause(ms)
    return browser.read(to)
  }
  await pause(Math.random() * MAX_PAUSE_MS)
  if (await isSeenAfter(0)) return 0
  let [early, late] = [0, MAX_LAG_MS]
  while (late - early > LAG_PRECISION_MS) {
    const middle = (early + late) / 2
    if (await isSeenAfter(middle)) late = middle
    else early = middle
  }
  if (late === MAX_LAG_MS) return Number.POSITIVE_INFINITY
  return (early + late) / 2
}

/** The bytes between the first two regions for one write in the first. */
const bytesOfWrite = async (network: Network, load: Load, ms: number): Promise<number> => {
  await pause(2 * ROUND_TRIP_MS)
  const before = network.bytesBetween('first', 'second')
  const { latencies } = flawless(await browse(load, ms))
  await pause(2 * ROUND_TRIP_MS)
  return (network.bytesBetween('first', 'second') - before) / latencies.length
}

const measure = async (run: Run, setup: Setup) => {
  const { warmUpMs, sampleMs } = run.plan
  const network = new Network()
  run.defer(() => network.close())
  const workers = await Promise.all((await setup(run, network)).map((store) => startWorker(run, store)))
  await Promise.all(workers.map(({ child }) => child.call('linked')))
  const ports = workers.map(({ port }) => port)
  const [first, second] = ports as [number, number]
  const near = await usersAt(run, [first], ports)
  const far = await usersAt(run, [second], ports)
  const moving = await usersAt(run, [first, second], ports)
  const groups = [near, far, moving]
  // Without the delay, so that the compiler sees enough requests. Until it is done, it competes with them for the cores.
  await Promise.all(groups.map((load) => browse(load, 5 * warmUpMs).then(answered)))
  network.oneWayMs = ROUND_TRIP_MS / 2
  const sample = (load: Load, ms: number) => browse({ ...load, maxPauseMs: MAX_PAUSE_MS }, ms)
  const sampleAll = (ms: number) => Promise.all(groups.map((load) => sample(load, ms).then(answered)))

  const bytes = await bytesOfWrite(network, near, sampleMs / 8)
  // The processes first adapt to this slower pace. The sample is long, so that a stall of the machine cannot fill it.
  await sampleAll(sampleMs)
  const linked = await sampleAll(4 * sampleMs)
  const lags = await Promise.all(near.browsers.map((browser) => lagOf(browser, first, second)))
  network.cutOff = 'second'
  const cut = await Promise.all([near, far].map((load) => sample(load, sampleMs / 2)))
  await Promise.all(workers.map(({ child }) => end(child.process)))
  const [inFirst, inSecond, ofMoving] = linked as [Traffic, Traffic, Traffic]
  const [cutFirst, cutSecond] = cut as [Traffic, Traffic]
  return { inFirst, inSecond, ofMoving, bytes, lagMs: quantile(lags, 0.5), cutFirst, cutSecond }
}

type Figures = Awaited<ReturnType<typeof measure>>
type RowOf = readonly [name: string, unit: Row['unit'], value: (figures: Figures) => number | undefined]

const latencyRows = (title: string, traffic: (figures: Figures) => Traffic): RowOf[] => [
  [`${title}: median request`, 'ms', (figures) => quantile(traffic(figures).latencies, 0.5)],
  [`${title}: 99th percentile`, 'ms', (figures) => quantile(traffic(figures).latencies, 0.99)],
]

const meanMs = ({ latencies }: Traffic): number => latencies.reduce((sum, ms) => sum + ms, 0) / latencies.length
const staleShare = ({ stale, latencies }: Traffic): number => (100 * stale) / latencies.length
const failedShare = ({ failures, latencies }: Traffic): number =>
  (100 * failures.length) / (failures.length + latencies.length)

const ROWS: readonly RowOf[] = [
  ...latencyRows('first region', ({ inFirst }) => flawless(inFirst)),
  ...latencyRows('second region', ({ inSecond }) => inSecond),
  // With Redis, half of these requests are near and half are far, so their median would jump between the two.
  ['users who alternate regions: mean request', 'ms', ({ ofMoving }) => meanMs(ofMoving)],
  ['users who alternate regions: 99th percentile', 'ms', ({ ofMoving }) => quantile(ofMoving.latencies, 0.99)],
  ['second region: stale reads', '%', ({ inSecond }) => staleShare(inSecond)],
  ['users who alternate regions: stale reads', '%', ({ ofMoving }) => staleShare(ofMoving)],
  ['time until a user sees their write in another region', 'ms', ({ lagMs }) => lagMs],
  ['traffic on each link for a write in the first region', 'B', ({ bytes }) => bytes],
  ...latencyRows('first region, while the second is cut off', ({ cutFirst }) => cutFirst),
  ['first region, while the second is cut off: failed requests', '%', ({ cutFirst }) => failedShare(cutFirst)],
  ...latencyRows('second region, while it is cut off', ({ cutSecond }) => cutSecond),
  ['second region, while it is cut off: failed requests', '%', ({ cutSecond }) => failedShare(cutSecond)],
]

export const regions = async (run: Run): Promise<Table> => {
  const setups = {
    'one Redis': run.hasRedis && !run.isHeadlines ? redis(false) : undefined,
    'Redis with replicas': run.hasRedis ? redis(true) : undefined,
    Sojourn: sojourn('linked'),
    'Sojourn, `follow: false`': sojourn('linked', /* follow */ false),
    'Sojourn, majority writes': run.isHeadlines ? undefined : sojourn('majority'),
  }
  const figures = await eachColumn(setups, (setup, column) => {
    run.say(column)
    return measure(run, setup)
  })
  const rows = ROWS.map(([name, unit, value]) => ({ name, unit, values: mapColumns(figures, value) }))
  return { columns: Object.keys(setups), rows }
}
