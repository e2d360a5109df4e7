/** Measures clusters under one kind of load: their rates, latencies, replication lag and CPU time. */
import type { Cluster } from './cluster.js'
import type { ClusterLoad } from './cluster-process.js'
import type { Run } from './plan.js'
import { quantile, type Row } from './results.js'
import { type ByColumn, type Contender, eachColumn, mapColumns, present, takeLongTurns, takeTurns } from './turns.js'

const MEASURES = ['median', '99th percentile', 'replication lag', 'CPU at the origin', 'CPU at each peer'] as const
type Figures = Record<(typeof MEASURES)[number], number | undefined>

type CpuTimes = Awaited<ReturnType<Cluster['cpuMs']>>

/** The sizes of quorums, by the names of their levels. */
export type Levels = Readonly<Record<string, number>>

/** The median lag under a load. It has its own round, because the peers poll for it. */
const lagUnder = async (cluster: Cluster, load: ClusterLoad, ms: number): Promise<number | undefined> => {
  const lags: number[] = []
  const probe = async () => {
    for (const end = performance.now() + ms; performance.now() < end;) lags.push(await cluster.probeLag(load.regions))
  }
  await Promise.all([cluster.run(load, ms), probe()])
  return quantile(lags, 0.5)
}

/** The CPU time that a number of operations have taken. */
class CpuTally {
  readonly #ms = { origin: 0, peer: 0 }
  #count = 0

  add(before: CpuTimes, after: CpuTimes, count: number): void {
    this.#ms.origin += after.origin - before.origin
    this.#ms.peer += after.peer - before.peer
    this.#count += count
  }

  meanAt(place: keyof CpuTimes): number {
    return this.#ms[place] / this.#count
  }
}

/**
 * Warms a cluster up. Returns it as a contender, and a function for the other figures of its rounds.
 * @param deferredCpu the cluster's work after its turns, which all its levels share
 */
const prepare = async ({ plan, isHeadlines }: Run, cluster: Cluster, load: ClusterLoad, deferredCpu: CpuTally) => {
  const isReplicated = load.kind !== 'reads' && cluster.hasPeers
  await cluster.run(load, plan.warmUpMs)
  const lagMs = isReplicated && !isHeadlines ? await lagUnder(cluster, load, plan.sampleMs / 4) : undefined
  // The CPU time is summed by round, because other loads use the cluster in between.
  const cpu = new CpuTally()
  let cpuAfterPlay: CpuTimes
  const rounds: number[][] = []
  const contender: Contender = {
    processes: cluster.processes,
    callers: cluster.regions.slice(0, 1),
    store: cluster,
    async afterRound() {
      deferredCpu.add(cpuAfterPlay, await cluster.cpuMs(), rounds.at(-1)!.length)
    },
    async play(ms) {
      const cpuBefore = await cluster.cpuMs()
      const start = performance.now()
      rounds.push(await cluster.run(load, ms))
      // A round lasts until every peer has its writes, so that no store gains by leaving work for later.
      if (isReplicated) await cluster.probeLag(1)
      const round = { count: rounds.at(-1)!.length, ms: performance.now() - start }
      cpuAfterPlay = await cluster.cpuMs()
      cpu.add(cpuBefore, cpuAfterPlay, round.count)
      return round
    },
  }
  const figures = (): Figures => {
    const latencies = rounds.flat()
    const cpuAt = (place: keyof CpuTimes) => cpu.meanAt(place) + deferredCpu.meanAt(place)
    return {
      median: quantile(latencies, 0.5),
      '99th percentile': quantile(latencies, 0.99),
      'replication lag': lagMs,
      'CPU at the origin': cpuAt('origin'),
      'CPU at each peer': isReplicated || load.regions > 1 ? cpuAt('peer') : undefined,
    }
  }
  return { contender, figures }
}

/** All levels and stores take turns together, so that the levels can be compared with each other, too. */
export const measureLoad = async (
  run: Run,
  title: string,
  clusters: ByColumn<Cluster>,
  kind: ClusterLoad['kind'],
  levels: Levels,
): Promise<Row[]> => {
  const name = `${title}, ${kind}`
  run.say(`${name}: warming up`)
  const deferredCpu = mapColumns(clusters, () => new CpuTally())
  const prepared = await eachColumn(levels, (regions, level) => {
    const stores = present(clusters).filter(([, cluster]) => cluster.supports({ kind, regions }))
    return eachColumn(Object.fromEntries(stores), async (each, store) => ({
      key: `${level} ${store}`,
      ...(await prepare(run, each, { kind, regions }, deferredCpu[store]!)),
    }))
  })
  const all = Object.values(prepared).flatMap((stores) => Object.values(stores))
  const contenders = Object.fromEntries(all.map(({ key, contender }) => [key, contender]))
  const { row } =
    kind === 'reads'
      ? await takeTurns(run, name, contenders, run.plan.appRoundMs)
      : await takeLongTurns(run, name, contenders)
  if (kind !== 'reads') await eachColumn(clusters, (cluster) => cluster.checkPeers())
  return Object.entries(prepared).flatMap(([level, stores]): Row[] => {
    const load = `${title}, ${level} ${kind}`
    const values = mapColumns(stores, ({ key }) => row.values[key])
    const rounds = mapColumns(stores, ({ key }) => row.rounds![key]!)
    const allocatedBytes = mapColumns(stores, ({ key }) => row.allocatedBytes?.[key])
    const figures = mapColumns(stores, (each) => each.figures())
    return [
      { name: `${load}: rate`, unit: '/s', values, rounds, allocatedBytes },
      ...MEASURES.map(
        (of): Row => ({ name: `${load}: ${of}`, unit: 'ms', values: mapColumns(figures, (each) => each[of]) }),
      ),
    ]
  })
}
