/** The throughput of one, three and five linked regions at each consistency level, beside Redis with replicas. */
import { Cluster } from '../cluster.js'
import type { ClusterLoad } from '../cluster-process.js'
import { ROOT } from '../machine.js'
import type { Run } from '../plan.js'
import { BESIDE, quantile, type Row, type Table } from '../results.js'
import { type ByColumn, type Contender, eachColumn, mapColumns, takeTurns } from '../turns.js'

const LIBRARY = 'Automerge library'
const MEASURES = ['median', '99th percentile', 'replication lag', 'CPU at the origin', 'CPU at each peer'] as const
type Figures = Record<(typeof MEASURES)[number], number | undefined>

/** Returns the loads by their names. */
const loadsOf = (size: number): [string, ClusterLoad][] => {
  const levels = size === 1 ? { local: 1 } : { local: 1, majority: (size + 1) / 2, all: size }
  return (['reads', 'writes'] as const).flatMap((kind) =>
    Object.entries(levels).map(([level, regions]): [string, ClusterLoad] => [
      level === 'all' ? `all-region ${kind}` : `${level} ${kind}`,
      { kind, regions },
    ]),
  )
}

/** The median lag under a load. It has its own round, because the peers poll for it. */
const lagUnder = async (cluster: Cluster, load: ClusterLoad, ms: number): Promise<number | undefined> => {
  const lags: number[] = []
  const probe = async () => {
    for (const end = performance.now() + ms; performance.now() < end; ) lags.push(await cluster.probeLag(load.regions))
  }
  await Promise.all([cluster.run(load, ms), probe()])
  return quantile(lags, 0.5)
}

/** Warms a cluster up. Returns it as a contender, and a function for the other figures of its rounds. */
const prepare = async ({ plan }: Run, cluster: Cluster, load: ClusterLoad) => {
  const isReplicated = load.kind === 'writes' && cluster.children.length > 1
  // The local load comes first, and has warmed up most of a quorum's code.
  await cluster.run(load, load.regions === 1 ? plan.warmUpMs : plan.warmUpMs / 2)
  const lagMs = isReplicated ? await lagUnder(cluster, load, plan.sampleMs / 4) : undefined
  const cpuBefore = await cluster.cpuMs()
  const rounds: number[][] = []
  const contender: Contender = {
    processes: cluster.children,
    async play(ms) {
      const start = performance.now()
      rounds.push(await cluster.run(load, ms))
      // A round lasts until every peer has its writes, so that no store gains by leaving work for later.
      if (isReplicated) await cluster.probeLag(1)
      return { count: rounds.at(-1)!.length, ms: performance.now() - start }
    },
  }
  const figures = async (): Promise<Figures> => {
    const latencies = rounds.flat()
    const { origin, peer } = await cluster.cpuMs()
    return {
      median: quantile(latencies, 0.5),
      '99th percentile': quantile(latencies, 0.99),
      'replication lag': lagMs,
      'CPU at the origin': (origin - cpuBefore.origin) / latencies.length,
      'CPU at each peer': isReplicated || load.regions > 1 ? (peer - cpuBefore.peer) / latencies.length : undefined,
    }
  }
  return { contender, figures }
}

const measure = async (run: Run, name: string, clusters: ByColumn<Cluster>, load: ClusterLoad): Promise<Row[]> => {
  const prepared = await eachColumn(clusters, (each) => prepare(run, each, load))
  const contenders = mapColumns(prepared, ({ contender }) => contender)
  const { row } = await takeTurns(run, name, contenders, run.plan.appRoundMs)
  const figures = await eachColumn(prepared, (each) => each.figures())
  const rowOf = (of: keyof Figures): Row => ({
    name: `${name}: ${of}`,
    unit: 'ms',
    values: mapColumns(figures, (each) => each[of]),
  })
  return [{ ...row, name: `${name}: rate` }, ...MEASURES.map(rowOf)]
}

const rowsOfSize = async (run: Run, size: number): Promise<Row[]> => {
  const title = size === 1 ? '1 region' : `${size} regions`
  run.say(`${title}: creating sessions`)
  const clusters = {
    Redis: run.hasRedis ? await Cluster.ofRedis(run, size) : undefined,
    Sojourn: await Cluster.ofSojourn(run, size, ROOT),
    [BESIDE]: run.beside && size === 3 ? await Cluster.ofSojourn(run, size, run.beside) : undefined,
    [LIBRARY]: size === 1 ? await Cluster.ofAutomerge(run) : undefined,
  }
  const rows: Row[] = []
  for (const [name, load] of loadsOf(size)) {
    if (run.isHeadlines && name !== 'local writes' && name !== 'majority writes') continue
    // Redis has no quorum reads.
    const Redis = load.kind === 'reads' && load.regions > 1 ? undefined : clusters.Redis
    rows.push(...(await measure(run, `${title}, ${name}`, { ...clusters, Redis }, load)))
  }
  await eachColumn(clusters, (each) => each.close())
  return rows
}

export const cluster = async (run: Run): Promise<Table> => {
  const rows: Row[] = []
  for (const size of run.isHeadlines ? [3] : [1, 3, 5]) rows.push(...(await rowsOfSize(run, size)))
  return { columns: ['Redis', 'Sojourn', LIBRARY], rows, isByLoad: true }
}
