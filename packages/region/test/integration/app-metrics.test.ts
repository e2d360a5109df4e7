/** The metrics of a region in the registry of an app. */
import { join } from 'node:path'
import { AggregatorRegistry, Gauge, Registry } from 'prom-client'
import { openRegion, type RegionOptions } from 'sojourn'
import { registerMetrics } from 'sojourn/metrics'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { readSource } from '#support/sources.js'

const opened = new Opened()
afterEach(() => opened.close().then(closeOpened))

const measured = async (options: Partial<RegionOptions> = {}, registry: Registry = new Registry()) => {
  const sessions = opened.add(await openRegion({ region: 'eu', location: ':memory:', ...options }))
  registerMetrics(sessions, registry)
  return { sessions, registry }
}

const linesOf = async (registry: Registry) => (await registry.metrics()).split('\n')

describe('a registry of @prometheus-io/client', () => {
  it('@prometheus-io/client reports the same series as prom-client, also for OpenMetrics and several workers', async () => {
    const client = await import('@prometheus-io/client')
    const { sessions, registry: former } = await measured()
    const [plain, open] = [new client.Registry(), new client.Registry(client.Registry.OPENMETRICS_CONTENT_TYPE)]
    for (const registry of [plain, open]) registerMetrics(sessions, registry)
    await sessions.create({})
    const seriesOf = async (registry: { metrics(): Promise<string> }) =>
      (await registry.metrics()).replace(/ \S+$/gm, '').split('\n').sort()
    expect(await seriesOf(plain)).toEqual(await seriesOf(former))
    expect(await open.metrics()).toContain('sojourn_sessions_created_total{origin="local",region="eu"} 1')
    const both = client.AggregatorRegistry.aggregate([await plain.getMetricsAsJSON(), await plain.getMetricsAsJSON()])
    expect(await seriesOf(both)).toEqual(await seriesOf(former))
    expect((await both.metrics()).split('\n')).toEqual(
      expect.arrayContaining(['sojourn_sessions{state="live",region="eu"} 2', 'sojourn_ready{region="eu"} 1']),
    )
  })

  it('@prometheus-io/client keeps the counters of a worker that has shut down, but not its gauges', async () => {
    const registry = new (await import('@prometheus-io/client')).Registry()
    registerMetrics((await measured()).sessions, registry)
    // The worker's last message to the primary.
    const kept = await registry.getMetricsAsJSON('sum')
    expect(new Set(kept.map(({ type }) => type))).toEqual(new Set(['counter', 'histogram']))
  })
})

describe('the metrics of an app', () => {
  it("an app's metrics count its calls, sessions and writes, without making reads asynchronous", async () => {
    const { sessions, registry } = await measured()
    const { id } = await sessions.create({})
    expect(sessions.getNow(id)).toMatchObject({ id })
    await sessions.update('unknown', {}).catch(() => {})
    await sessions.get(id, { read: 'chosen by a caller' as never }).catch(() => {})
    const lines = await linesOf(registry)
    for (const line of [
      'sojourn_request_seconds_count{operation="get",level="local",outcome="ok",region="eu"} 1',
      'sojourn_request_seconds_bucket{le="+Inf",operation="create",level="local",outcome="ok",region="eu"} 1',
      'sojourn_request_seconds_count{operation="get",level="other",outcome="INVALID_OPTION",region="eu"} 1',
      'sojourn_errors_total{operation="update",code="SESSION_NOT_FOUND",region="eu"} 1',
      'sojourn_sessions{state="live",region="eu"} 1',
      'sojourn_sessions_created_total{origin="local",region="eu"} 1',
      'sojourn_ready{region="eu"} 1',
    ])
      expect(lines).toContain(line)
    expect(lines).toContainEqual(expect.stringMatching(/^sojourn_storage_write_seconds_count\{what="append".* [1-9]/))
  })

  it('an app has every metric that the dashboard and the alerts use, except those documented as server-only', async () => {
    const { registry } = await measured()
    const stated = /Only servers have ([^\n]*?)\.\s/.exec(readSource('docs/operations/monitoring.md').text)![1]!
    const prefixes = [...stated.matchAll(/`(\w+)…`/g)].map(([, prefix]) => `sojourn_${prefix}`)
    const isStated = (name: string) => prefixes.some((prefix) => name.startsWith(prefix))
    const files = ['alerts.yml', 'grafana/dashboards/sojourn.json']
    const used = files.flatMap((file) => readSource(`deploy/observability/${file}`).text.match(/sojourn_\w+/g)!)
    const names = registry.getMetricsAsArray().map(({ name }) => name)
    const missing = used.filter((name) => !names.includes(name.replace(/_(bucket|count)$/, '')))
    expect(used.length).toBeGreaterThan(80)
    expect(missing.filter((name) => !isStated(name))).toEqual([])
    expect(names.filter(isStated)).toEqual([])
  })

  it('the metrics show the live and the dead bytes of large sessions', async () => {
    const { sessions, registry } = await measured({ location: join(await temporary(), 'eu') })
    const { id } = await sessions.create({ token: 'x'.repeat(4_000) })
    const { store } = sessions.replicas.get(0)!.runtime
    await store.checkpoint()
    await sessions.update(id, { token: 'y'.repeat(2_000) })
    await store.checkpoint()
    expect(await linesOf(registry)).toEqual(
      expect.arrayContaining([
        expect.stringMatching(/^sojourn_body_bytes\{state="live",region="eu"\} 2\d{3}$/),
        expect.stringMatching(/^sojourn_body_bytes\{state="dead",region="eu"\} 4\d{3}$/),
      ]),
    )
  })

  it('the metrics of several workers add up, except for gauges that describe a state', async () => {
    const location = join(await temporary(), 'eu')
    const workers = [await measured({ location }), await measured({ location })]
    for (const { sessions } of workers) await sessions.create({})
    const all = await Promise.all(workers.map(({ registry }) => registry.getMetricsAsJSON()))
    expect(await linesOf(AggregatorRegistry.aggregate(all))).toEqual(
      expect.arrayContaining([
        'sojourn_request_seconds_count{operation="create",level="local",outcome="ok",region="eu"} 2',
        'sojourn_sessions{state="live",region="eu"} 2',
        'sojourn_shards{region="eu"} 1',
        'sojourn_ready{region="eu"} 1',
        'sojourn_clock_trusted{region="eu"} 1',
      ]),
    )
  })

  it("two regions share a registry, also for OpenMetrics, and a region's metrics disappear when it closes", async () => {
    const registry = new Registry()
    registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE as never)
    const eu = await measured({}, registry)
    await registry.metrics()
    await measured({ region: 'us' }, registry)
    const regions = async () =>
      (await linesOf(registry)).flatMap((line) => /^sojourn_commits_total\{region="(\w+)/.exec(line)?.[1] ?? [])
    expect(await regions()).toEqual(['eu', 'us'])
    await eu.sessions.close()
    expect(await regions()).toEqual(['us'])
  })

  it('registerMetrics refuses a promise, a module instead of a registry, and a metric name that is in use', async () => {
    const { sessions } = await measured()
    const registry = new Registry()
    expect(() => registerMetrics(Promise.resolve(sessions) as never, registry)).toThrow('await openRegion')
    expect(() => registerMetrics(sessions, { register: registry } as never)).toThrow('a Registry of prom-client')
    new Gauge({ name: 'sojourn_sessions', help: 'mine', registers: [registry] })
    expect(() => registerMetrics(sessions, registry)).toThrow('another metric named sojourn_sessions')
    expect(registry.getMetricsAsArray()).toHaveLength(1)
  })
})
