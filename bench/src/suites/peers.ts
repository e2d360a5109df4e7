/** Sojourn beside KeyDB and Cassandra, which also take writes in every region: under load, and in a partition. */
import { type ActiveStore, columnsOf, REGIONS } from '../active-store.js'
import { findCassandra } from '../cassandra.js'
import { Cluster } from '../cluster.js'
import { type Levels, measureLoad } from '../cluster-loads.js'
import type { ClusterLoad } from '../cluster-process.js'
import { findKeyDb } from '../keydb.js'
import { ROOT } from '../machine.js'
import { Network } from '../network.js'
import { type Damage, partition } from '../partition.js'
import type { Run } from '../plan.js'
import type { Row, Table, Values } from '../results.js'
import { showTable } from '../table.js'
import { type ByColumn, eachColumn, mapColumns, present } from '../turns.js'
import { SHORT_WARM_UP, warmUp } from '../warm-up.js'

const COLUMNS = ['Sojourn', ...columnsOf('KeyDB'), ...columnsOf('Cassandra')]

const LEVELS: { readonly [kind in ClusterLoad['kind']]: Levels } = {
  reads: { local: 1, majority: 2 },
  requests: { local: 1 },
  writes: { local: 1, majority: 2 },
}
const KINDS = Object.keys(LEVELS) as ClusterLoad['kind'][]
const LOADS = KINDS.flatMap((kind) => Object.values(LEVELS[kind]).map((regions) => ({ kind, regions })))

/** The most sessions of a cluster behind proxies. */
const PROXIED_SESSIONS = 1_000
const MEMORY_SAMPLE_MS = 250

const SOJOURN: ActiveStore = {
  name: 'Sojourn',
  warmUp: SHORT_WARM_UP,
  start: async (run, network) => ({ Sojourn: await Cluster.ofSojourn(run, REGIONS, ROOT, network) }),
}

/** Says how to get those that are missing. Cassandra is first, so that the others do not cool down while it warms up. */
const findPeers = async (run: Run): Promise<ActiveStore[]> => {
  const found: ActiveStore[] = []
  for (const find of [findCassandra, findKeyDb]) {
    try {
      found.push(await find(run))
    } catch (error) {
      const { message } = error as Error
      if (run.isSaved) throw new Error(`--save: the pages show both peers. ${message}`)
      run.say(`skipped: ${message}`)
      run.note(`Skipped: ${message}`)
    }
  }
  return found
}

/** Runs a step, and stops what it has started, however it ends. */
const withOwnProcesses = async (run: Run, step: (run: Run) => Promise<void>): Promise<void> => {
  const stops: (() => unknown)[] = []
  const stopAll = async () => {
    for (let stop = stops.pop(); stop; stop = stops.pop()) await stop()
  }
  run.defer(stopAll)
  await step({ ...run, defer: (stop) => void stops.push(stop) }).finally(stopAll)
}

const bytesOfWrite = async ({ plan }: Run, cluster: Cluster, network: Network): Promise<number> => {
  await cluster.checkPeers()
  const before = network.totalBytes
  const { length } = await cluster.run({ kind: 'writes', regions: 1 }, plan.warmUpMs)
  await cluster.probeLag(1)
  const bytes = network.totalBytes - before
  await cluster.checkPeers()
  return bytes / length
}

type Step = (run: Run, stores: readonly ActiveStore[], keep: (rows: readonly Row[]) => void) => Promise<void>

/** Proxies count the bytes and make the partition. They cost CPU time, so the rates are measured in other clusters. */
const measureLinks: Step = async (run, stores, keep) => {
  const plan = { ...run.plan, sessions: Math.min(run.plan.sessions, PROXIED_SESSIONS) }
  const clusters: ByColumn<Cluster> = {}
  const bytes: Values = {}
  const networks: Network[] = []
  for (const store of stores) {
    run.say(`${store.name}: starting behind proxies`)
    const network = new Network()
    run.defer(() => network.close())
    networks.push(network)
    const started = await store.start({ ...run, plan }, network)
    Object.assign(clusters, started)
    Object.assign(bytes, await eachColumn(started, (cluster) => bytesOfWrite(run, cluster, network)))
  }
  keep([{ name: 'traffic of a write, to both peers together', unit: 'B', values: bytes }])
  run.say('a partition')
  const damage = await partition(run, clusters, networks)
  const names = Object.keys(damage.Sojourn!) as (keyof Damage)[]
  keep(names.map((name) => ({ name: `partition: ${name}`, unit: '%', values: mapColumns(damage, (of) => of[name]) })))
}

/** Starts to sample the memory. Returns a function for the rows of its peaks. */
const watchMemory = (run: Run, clusters: ByColumn<Cluster>): (() => Row[]) => {
  const peaks = mapColumns(clusters, () => ({ origin: 0, peer: 0 }))
  const sampling = setInterval(() => {
    for (const [column, cluster] of present(clusters)) {
      const [peak, now] = [peaks[column]!, cluster.memoryBytes()]
      peaks[column] = { origin: Math.max(peak.origin, now.origin), peer: Math.max(peak.peer, now.peer) }
    }
  }, MEMORY_SAMPLE_MS)
  run.defer(() => clearInterval(sampling))
  return () => [
    { name: 'peak memory of the origin', unit: 'B', values: mapColumns(peaks, ({ origin }) => origin) },
    { name: 'peak memory of each peer', unit: 'B', values: mapColumns(peaks, ({ peer }) => peer) },
  ]
}

const measureLoads: Step = async (run, stores, keep) => {
  const clusters: ByColumn<Cluster> = {}
  for (const store of stores) {
    run.say(`${store.name}: starting, and creating sessions`)
    const started = await store.start(run)
    Object.assign(clusters, started)
    const own = present(started).map(([, cluster]) => cluster)
    run.note(await warmUp(run, store, own, LOADS))
  }
  const memoryRows = watchMemory(run, clusters)
  for (const kind of KINDS) keep(await measureLoad(run, `${REGIONS} regions`, clusters, kind, LEVELS[kind]))
  keep(memoryRows())
}

export const peers = async (run: Run): Promise<Table> => {
  if (process.platform !== 'linux') throw new Error('it needs Linux')
  const found = await findPeers(run)
  if (found.length === 0) return { columns: COLUMNS, rows: [] }
  for (const { description } of found) run.note(description!)
  const rows: Row[] = []
  const failures: string[] = []
  // The suite is long, so it shows each figure when it has it, and a step that fails leaves the others' rows.
  const keep = (measured: readonly Row[]) => {
    const filled = measured.filter(({ values }) => present(values).length > 0)
    rows.push(...filled)
    run.say(`\n${showTable({ columns: COLUMNS, rows: filled })}`)
  }
  for (const step of [measureLinks, measureLoads])
    await withOwnProcesses(run, (its) => step(its, [...found, SOJOURN], keep)).catch((error: Error) => {
      failures.push(error.message)
      run.say(`a step has failed: ${error.message}`)
      run.note('A step has failed, so rows are missing.')
    })
  return { columns: COLUMNS, rows, failures }
}
