/** The log of the soak: faults and failures as they happen, a line of figures each minute, and a closing table. */

import type { Instance } from '../app/instance.js'
import type { Regions } from '../app/regions.js'
import type { EndedRequest, Observer } from '../app/shop.js'
import { Trends } from '../app/trends.js'
import { sql } from '../database.js'
import { countIn, MB, percentile, sum } from '../numbers.js'
import { REGIONS } from '../wires.js'
import { LASTING, type Phase } from './fleet.js'

/** Of violations, and of the instances' output. Further lines of a minute are left out. */
const MAX_LINES_A_MINUTE = 200

const SIZES = `select (select sum(pg_total_relation_size(relid)) from pg_stat_user_tables)::float8 as tables,
  (select sum(size) from pg_ls_waldir())::float8 as wal`

const listOf = (counts: ReadonlyMap<string, number>) => [...counts].map(([key, times]) => `${times} × ${key}`).sort()

/** The sessions and remembered logouts that the metrics of these instances count. */
const recordsIn = async (instances: readonly (Instance | undefined)[]): Promise<number> => {
  const countOf = async (instance: Instance | undefined) => {
    const { text } = await instance!.send({ method: 'GET', path: '/metrics' })
    const lines = text.matchAll(/^sojourn_(?:sessions|tombstones)(?:\{.*\})? (\d+)$/gm)
    return sum([...lines].map(([, value]) => Number(value)))
  }
  return Promise.all(instances.map(countOf)).then(sum, () => Number.NaN)
}

export class Report implements Observer {
  violations = 0
  /** The current fault, by which failures are counted. */
  phase: Phase = 'calm'
  readonly #start = performance.now()
  readonly #trends = new Trends()
  readonly #failures = new Map<string, number>()
  readonly #cpuMs = new WeakMap<Instance, number>()
  #answers = 0
  #minute = Report.#newMinute()

  static #newMinute() {
    const latencies = { read: [] as number[], write: [] as number[] }
    return { start: performance.now(), lines: 0, latencies, failures: new Map<string, number>() }
  }

  #print(text: string): void {
    const elapsed = new Date(performance.now() - this.#start).toISOString().slice(11, 19)
    process.stdout.write(`${elapsed} ${text}\n`)
  }

  readonly log = (text: string): void => {
    if (this.#minute.lines++ < MAX_LINES_A_MINUTE) this.#print(`  ${text}`)
  }

  readonly violated = (text: string): void => {
    this.violations++
    this.log(`VIOLATION ${text}`)
  }

  ended({ region, method, path, status, sentAt, endedAt }: EndedRequest): void {
    if (status === 200) {
      this.#answers++
      this.#minute.latencies[method === 'GET' ? 'read' : 'write'].push(endedAt - sentAt)
    } else if (status === 503 || typeof status === 'string') {
      countIn(this.#failures, `${status} during ${this.phase}`)
      countIn(this.#minute.failures, `${status} in ${region} during ${this.phase}`)
    } else this.violated(`${method} ${path} in ${region} has status ${status}`)
  }

  /** Measures, and prints the line of the minute that has passed. */
  async sample(regions: Regions, databaseUrl: string): Promise<void> {
    const { start, latencies, failures } = this.#minute
    this.#minute = Report.#newMinute()
    const elapsedMs = this.#minute.start - start
    const add = this.#trends.add.bind(this.#trends)
    const lasting = LASTING.map((name) => regions.instance(name))
    const usages = await Promise.all(lasting.map((instance) => instance?.measure()))
    for (const { memory } of usages.filter((usage) => usage !== undefined))
      if (memory.heldBytes > memory.budgetBytes)
        this.violated(`an instance exceeds its budget, and holds ${JSON.stringify(memory)}`)
    const each = (figure: string, of: (usage: NonNullable<(typeof usages)[number]>, at: number) => number) =>
      usages.map((usage, at) => add(`${figure} of ${LASTING[at]}`, usage && of(usage, at))).join('/')
    const cpuShare = ({ cpuMs }: { readonly cpuMs: number }, at: number) => {
      const before = this.#cpuMs.get(lasting[at]!) ?? 0
      this.#cpuMs.set(lasting[at]!, cpuMs)
      return (100 * (cpuMs - before)) / elapsedMs
    }
    const latency = (kind: 'read' | 'write') =>
      [50, 99].map((rank) => add(`${kind} p${rank} ms`, percentile(latencies[kind], rank / 100))).join('/')
    const { tables, wal } = await sql(databaseUrl, SIZES).catch(() => ({ tables: Number.NaN, wal: Number.NaN }))
    const records = await recordsIn([regions.instance('ap1'), regions.instance('ap2')])
    const figures = [
      `${latencies.read.length + latencies.write.length} answers, ${sum(failures.values())} unknown`,
      `read ${latency('read')} ms, write ${latency('write')} ms`,
      `heap ${each('heap MB', ({ heapBytes }) => heapBytes / MB)} MB`,
      `held ${each('held MB', ({ memory }) => memory.heldBytes / MB)} MB`,
      `rss ${each('rss MB', ({ rssBytes }) => rssBytes / MB)} MB`,
      `fds ${each('descriptors', ({ descriptors }) => descriptors)}`,
      `cpu ${each('cpu %', cpuShare)} %`,
      `${add('records of a region', records)} records`,
      `tables ${add('tables MB', tables / MB)} MB, WAL ${add('WAL MB', wal / MB)} MB`,
      `${this.violations} violations`,
    ]
    this.#print(figures.join(' | '))
    if (failures.size > 0) this.#print(`  unknown: ${listOf(failures).join(', ')}`)
  }

  legend(): string {
    return `Latencies are p50/p99. Heap, held, rss, fds and cpu are those of ${LASTING.join('/')}, which never stop. Tables are those of all ${REGIONS.length} regions.`
  }

  summary(): string {
    const unknown = `${sum(this.#failures.values())} requests with an unknown outcome`
    const totals = `${this.#answers} answers checked, ${this.violations} violations, ${unknown}`
    return ['', this.#trends.table(), '', totals, ...listOf(this.#failures).map((line) => `  ${line}`), ''].join('\n')
  }
}
