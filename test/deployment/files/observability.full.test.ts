/** The dashboard, the alerts and the manual agree with the server's metrics. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { has, output, run } from '#support/processes/program.js'
import { openServers, type Servers, TOKENS } from '#support/regions/servers.js'
import { ROOT, readSource } from '#support/sources.js'
import { until } from '#support/until.js'

const without = 'what Prometheus would be given was not given to it'
const isThere = (await has('promtool', ['--version'], without)) && (await has('prometheus', ['--version'], without))

const FOLDER = 'deploy/observability'

interface Panel {
  readonly title: string
  readonly targets?: readonly { readonly expr: string }[]
}
const dashboard = JSON.parse(readSource(`${FOLDER}/grafana/dashboards/sojourn.json`).text)
const shown = (dashboard.panels as Panel[]).flatMap(({ title, targets = [] }) =>
  targets.map(({ expr }) => [title, expr] as const),
)
const alerts = (
  parse(readSource(`${FOLDER}/alerts.yml`).text).groups[0].rules as { alert: string; expr: string }[]
).map(({ alert, expr }) => [alert, expr] as const)

let servers: Servers<'eu' | 'us'>
beforeAll(async () => {
  servers = await openServers(['eu', 'us'], { options: { flags: { 'events.sinks': 'stdout' } } })
})
afterAll(() => servers[Symbol.asyncDispose]())

/** The names of the metrics in /metrics, for histograms with their suffixes. */
const exposed = async (): Promise<Set<string>> => {
  const text = await (await servers.get('eu').ask('/metrics', { token: TOKENS.read })).text()
  const names = new Set<string>()
  for (const [, name, type] of text.matchAll(/^# TYPE (\w+) (\w+)$/gm)) {
    names.add(name!)
    if (type === 'histogram') for (const ending of ['bucket', 'count', 'sum']) names.add(`${name}_${ending}`)
  }
  return names
}

describe('[DEPLOY-4] monitoring', () => {
  it('the dashboard and the alerts use only metrics that a server reports', async () => {
    const names = await exposed()
    // Prometheus adds this one itself.
    names.add('up')
    for (const [title, expr] of [...shown, ...alerts]) {
      const asked = expr.match(/\b(up|(sojourn|process|nodejs)_\w+)\b/g)!
      expect(asked.length, title).toBeGreaterThan(0)
      expect(
        asked.filter((name) => !names.has(name)),
        title,
      ).toEqual([])
    }
    expect(shown.length).toBeGreaterThan(30)
  })

  it("a server's counters start at zero, so that an alert sees the first failure", async () => {
    const text = await (await servers.get('eu').ask('/metrics', { token: TOKENS.read })).text()
    const samples = text.split('\n').filter((line) => !line.startsWith('#'))
    const missing = [...text.matchAll(/^# TYPE (sojourn_\w+) counter$/gm)].filter(
      ([, name]) => !samples.some((line) => line.startsWith(`${name}{`)),
    )
    expect(missing.map(([, name]) => name)).toEqual([])
    for (const first of [
      'sojourn_errors_total{operation="get",code="STORE_FAILED",region="eu"} 0',
      'sojourn_quorum_unmet_total{kind="write",region="eu"} 0',
      'sojourn_storage_write_failures_total{what="append",region="eu"} 0',
      'sojourn_refused_total{code="LINK_SECRET",region="eu"} 0',
      'sojourn_client_refused_total{code="TOKEN_REFUSED",region="eu"} 0',
      'sojourn_link_failures_total{peer="us",reason="tls",region="eu"} 0',
      'sojourn_reloads_total{file="links",outcome="INVALID_OPTION",region="eu"} 0',
      'sojourn_repairs_total{cause="digest",region="eu"} 0',
    ])
      expect(samples).toContain(first)
  })

  it('the dashboard has no fixed query ranges, so it follows the scrape interval', () => {
    for (const [title, expr] of shown) expect(expr, title).not.toMatch(/\[\d+\w\]/)
  })

  it('the monitoring page names every alert, and only metrics that a server reports', async () => {
    const page = readSource('docs/operations/monitoring.md').text
    const named = [...page.matchAll(/`(sojourn_[a-z_]+)/g)].map(([, name]) => name!)
    const names = await exposed()
    expect(named).toContain('sojourn_request_seconds')
    expect(named.filter((name) => !names.has(name))).toEqual([])
    for (const [alert] of alerts) expect(page, alert).toContain(`\`${alert}\``)
  })

  it('the monitoring page lists the labels of each metric correctly', async () => {
    const text = await (await servers.get('eu').ask('/metrics', { token: TOKENS.read })).text()
    const wrong = [
      ...readSource('docs/operations/monitoring.md').text.matchAll(/`(sojourn_\w+)(?:\{([\w,]+)\})?`/g),
    ].filter(([, name, labels = '']) => {
      const sample = text.match(new RegExp(`^${name}(?:_count)?\\{(.*)\\} `, 'm'))?.[1]
      const has = [...(sample ?? '').matchAll(/(\w+)="/g)].map(([, label]) => label!)
      return sample !== undefined && has.filter((label) => label !== 'region').join() !== labels
    })
    expect(wrong.map(([documented]) => documented)).toEqual([])
  })

  it("the dashboard's panels do not overlap, and use the provisioned data source", () => {
    const { datasources } = parse(readSource(`${FOLDER}/grafana/provisioning/datasources/prometheus.yml`).text)
    const { providers } = parse(readSource(`${FOLDER}/grafana/provisioning/dashboards/sojourn.yml`).text)
    const { grafana, prometheus } = parse(readSource('docker-compose.yml').text, { merge: true }).services
    expect(grafana.volumes).toContain(`./${FOLDER}/grafana/dashboards:${providers[0].options.path}:ro`)
    expect(new URL(datasources[0].url).hostname).toBe('prometheus')
    expect(prometheus.networks.some((name: string) => grafana.networks.includes(name))).toBe(true)
    const ids = new Set<number>()
    const cells = new Set<string>()
    for (const { id, gridPos, datasource, title } of dashboard.panels) {
      expect(ids.has(id), title).toBe(false)
      ids.add(id)
      if (datasource) expect(datasource.uid).toBe(datasources[0].uid)
      expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24)
      for (let x = gridPos.x; x < gridPos.x + gridPos.w; x++)
        for (let y = gridPos.y; y < gridPos.y + gridPos.h; y++) {
          expect(cells.has(`${x},${y}`), title).toBe(false)
          cells.add(`${x},${y}`)
        }
    }
  })
})

describe.skipIf(!isThere)(`[DEPLOY-4] Prometheus${isThere ? '' : ' (skipped: no prometheus or no promtool)'}`, () => {
  let directory: string
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'sojourn-prometheus-'))
    await cp(join(ROOT, FOLDER), directory, { recursive: true })
    const token = join(directory, 'metrics_token')
    await writeFile(token, `${TOKENS.read}\n`)
    const config = (await readFile(join(directory, 'prometheus.yml'), 'utf8'))
      .replace('/run/secrets/metrics_token', token)
      .replace('scrape_interval: 5s', 'scrape_interval: 2s')
    const at = (region: 'eu' | 'us') => new URL(servers.get(region).url('admin')).host
    await writeFile(
      join(directory, 'prometheus.yml'),
      // The third address has no metrics.
      config
        .replace('server-eu:7402', at('eu'))
        .replace('server-us:7402', at('us'))
        .replace('server-ap:7402', new URL(servers.get('us').url('links')).host),
    )
  })
  afterEach(() => rm(directory, { recursive: true, force: true }))

  it.for(['prometheus.yml', 'prometheus-kubernetes.yml'])(
    'Prometheus accepts the shipped configuration file %s',
    async (name, { skip }) => {
      const file = join(directory, name)
      const config = await readFile(file, 'utf8')
      await writeFile(file, config.replace('/run/secrets/metrics_token', join(directory, 'metrics_token')))
      const { code, stderr } = await run('promtool', ['check', 'config', file])
      skip(
        stderr.includes('kubernetes_sd_configs not found in type config.ScrapeConfig'),
        "Debian's build lacks Kubernetes",
      )
      expect(code, stderr).toBe(0)
    },
  )

  it('Prometheus accepts the alert rules, which fire when they should', async () => {
    expect(await output('promtool', ['check', 'rules', join(directory, 'alerts.yml')])).toContain('SUCCESS')
    for (const file of ['alerts.test.yml', 'alerts-events.test.yml'])
      expect(await output('promtool', ['test', 'rules', join(directory, file)])).toContain('SUCCESS')
  })

  it('Prometheus scrapes the servers with its token, and answers every query of the dashboard', async () => {
    const probe = createServer().listen(0, '127.0.0.1')
    await once(probe, 'listening')
    const { port } = probe.address() as AddressInfo
    probe.close()
    await once(probe, 'close')
    const prometheus = spawn(
      'prometheus',
      [
        `--config.file=${join(directory, 'prometheus.yml')}`,
        `--storage.tsdb.path=${join(directory, 'data')}`,
        `--web.listen-address=127.0.0.1:${port}`,
      ],
      { stdio: 'ignore' },
    )
    try {
      const ask = async (expr: string) => {
        const query = new URLSearchParams({ query: expr })
        const response = await fetch(`http://127.0.0.1:${port}/api/v1/query?${query}`).catch(() => undefined)
        // It listens before it can answer.
        if (response === undefined || response.status === 503) return undefined
        return (await response.json()) as { status: string; data: { result: { value: [0, string] }[] } }
      }
      const value = async (expr: string) => (await ask(expr))?.data?.result[0]?.value[1]
      await until(async () => (await value('up{region="eu"} + on() up{region="us"}')) === '2', 'both to be scraped')
      await until(async () => (await value('up{region="ap"}')) === '0', 'the third one to be missed')
      for (const [title, expr] of [...shown, ...alerts])
        expect(await ask(expr.replaceAll('$region', '.*').replaceAll('$__rate_interval', '1m')), title).toMatchObject({
          status: 'success',
        })
      // On a busy machine, any scrape may time out.
      await until(async () => (await value('sojourn_link_live{region="eu", peer="us"}')) === '1', 'the link')
      await until(async () => (await value('sum(sojourn_ready{region=~".*"})')) === '2', 'both to be ready')
    } finally {
      prometheus.kill('SIGTERM')
      await once(prometheus, 'close')
    }
  })
})
