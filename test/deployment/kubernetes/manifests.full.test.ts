/** The manifests in `deploy` on a real cluster, under a checking load. README.md says how to name the cluster. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Manifest } from '#support/services/manifests.js'
import { readSource } from '#support/sources.js'
import { buildImages, configMapOf, execute, hasCluster, type Load, Namespace, serviceOf } from './namespace.js'

const HOUR_MS = 3_600_000
/** The users of the load, each with one request at a time. */
const USERS = 8

if (!hasCluster)
  process.stderr.write('Skipped: the tests on Kubernetes need a cluster. Name its context in KUBE_CONTEXT.\n')

let secrets = ''
const secretIn = (name: string) => readFileSync(join(secrets, name), 'utf8').trim()

/** Judges the requests during an event, and prints their numbers. */
const during = async (load: Load, event: string, cause: () => Promise<unknown>, isKill = false): Promise<void> => {
  await cause()
  const { answered, failures, violations } = await load.report()
  process.stderr.write(
    `${event}: ${answered} answered, ${failures.length} failed ${[...new Set(failures)].join('; ')}\n`,
  )
  expect.soft(violations, event).toEqual([])
  // The Service may send new connections to a killed pod, which refuses them.
  const failed = isKill ? failures.filter((why) => why !== 'ECONNREFUSED') : failures
  expect.soft(failed.slice(isKill ? USERS : 0), event).toEqual([])
}

/** Restarts a workload twice, evicts one of its pods, and kills one. */
const disturb = async (namespace: Namespace, load: Load, workload: string, count: number): Promise<void> => {
  const settled = () => namespace.settled(workload, count)
  const firstPod = async () => (await namespace.podsOf(workload))[0].metadata
  await during(load, `${workload}: two rolling updates`, async () => {
    for (const _ of [1, 2]) await namespace.kubectl('rollout', 'restart', workload).then(settled)
  })
  await during(load, `${workload}: an eviction`, async () => namespace.evict((await firstPod()).name).then(settled))
  const restarts = (pods: Manifest[]) =>
    pods.reduce((sum, pod) => sum + pod.status.containerStatuses[0].restartCount, 0)
  expect(restarts(await namespace.podsOf(workload)), 'crashes so far').toBe(0)
  const kill = async () => {
    // The shell ends with the container.
    await namespace.kubectl('exec', (await firstPod()).name, '--', 'sh', '-c', 'kill -9 -1').catch(() => {})
    await namespace.untilPods(workload, (pods) => restarts(pods) === 1).then(settled)
  }
  await during(load, `${workload}: kill -9`, kill, true)
}

/** Scales through the autoscaler if there is one, because it would undo anything else. */
const scale = async (namespace: Namespace, workload: string, count: number): Promise<void> => {
  const name = workload.split('/')[1]!
  const patch = JSON.stringify({ spec: { minReplicas: count, maxReplicas: count } })
  if (name === 'app') await namespace.kubectl('scale', workload, '--replicas', String(count))
  else await namespace.kubectl('patch', 'hpa', name, '--patch', patch)
  await namespace.settled(workload, count)
}

const scaleUpAndDown = (namespace: Namespace, load: Load, workload: string, count: number) =>
  during(load, `${workload}: from ${count} to ${count + 2} and back`, async () => {
    await scale(namespace, workload, count + 2)
    await scale(namespace, workload, count)
  })

const createSecret = (namespace: Namespace, name: string, files: Record<string, string>) => {
  const flags = Object.entries(files).map(([key, file]) => `--from-file=${key}=${join(secrets, file)}`)
  return namespace.kubectl('create', 'secret', 'generic', name, ...flags)
}

/** Applies the manifests of servers, with the shop as their client. */
const startServers = async (namespace: Namespace, folder: string, workload: string): Promise<Load> => {
  await createSecret(namespace, 'sojourn', { link_secret: 'link_secret', tokens: 'tokens.txt', location: 'location' })
  await createSecret(namespace, 'shop', { shop_token: 'shop_token', cookie_secret: 'cookie_secret' })
  const isShop = ({ metadata }: Manifest) => metadata.name === 'shop'
  const servers = (await namespace.manifestsIn(folder)).filter((each) => !isShop(each))
  await namespace.apply(...servers, ...(await namespace.manifestsIn('deploy/kubernetes')).filter(isShop))
  await namespace.settled(workload, 3)
  await namespace.settled('deployment/shop', 2)
  return namespace.startLoad('shop')
}

const APP_SECRET = randomBytes(32).toString('base64')

/** Deploys the app, or replaces it by a rolling update. @param options replace those that it gives `openRegion` */
const deployApp = async (namespace: Namespace, options?: object): Promise<void> => {
  const manifests = await namespace.manifestsIn('deploy/kubernetes-app')
  const specOf = (kind: string) => manifests.find((each) => each.kind === kind).spec
  const { template, selector } = specOf('Deployment')
  if (options) {
    const app = readSource('examples/production/app.js').text.replace(
      /processes: .*/,
      `$& ...${JSON.stringify(options)},`,
    )
    template.spec.volumes.push({ name: 'app', configMap: { name: 'app' } })
    template.spec.containers[0].volumeMounts.push({ name: 'app', mountPath: '/app/app.js', subPath: 'app.js' })
    manifests.unshift(configMapOf('app', { 'app.js': app }))
  }
  if (options && 'listen' in options) {
    specOf('NetworkPolicy').ingress.push({ ports: [{ port: 7400 }] })
    manifests.unshift(serviceOf('links', selector.matchLabels, 7400, { publishNotReadyAddresses: true }))
  }
  await namespace.apply(...manifests)
  await namespace.settled('deployment/app', 2)
}

/** Starts the app on a new database. */
const startApp = async (namespace: Namespace, options?: object): Promise<void> => {
  const literals = { secret: APP_SECRET, database_url: await namespace.startPostgres() }
  await namespace.apply({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'app' }, stringData: literals })
  await deployApp(namespace, options)
}

const statusOfApp = (namespace: Namespace, flags = ''): Promise<string> => {
  const command = `./node_modules/.bin/sojourn status --location "$DATABASE_URL" ${flags}`
  return namespace.kubectl('exec', 'deploy/app', '--', 'sh', '-c', command)
}

describe.runIf(hasCluster)('the manifests on Kubernetes', { timeout: HOUR_MS }, () => {
  beforeAll(async () => {
    secrets = mkdtempSync(join(tmpdir(), 'sojourn-kubernetes-'))
    writeFileSync(join(secrets, 'location'), 'postgres://postgres@postgres/postgres')
    await execute(['sh', 'deploy/make-secrets.sh', secrets])
    await buildImages()
  }, HOUR_MS)
  afterAll(() => rmSync(secrets, { recursive: true }))

  it('the app on PostgreSQL loses nothing, and fails requests only when a pod is killed', async () => {
    await using namespace = await Namespace.create()
    await startApp(namespace)
    using load = await namespace.startLoad('app')
    expect(await statusOfApp(namespace)).toMatch(/eu\s+ready/)
    await namespace.kubectl('create', 'job', 'backup', '--from=cronjob/app-backup')
    await namespace.kubectl('wait', 'job/backup', '--for=jsonpath={.status.ready}=1', '--timeout=10m')
    const size = await namespace.kubectl('exec', 'job/backup', '--', 'sh', '-c', 'wc -c </tmp/eu.backup')
    expect(Number(size)).toBeGreaterThan(0)
    await namespace.kubectl('delete', 'job', 'backup')
    await scaleUpAndDown(namespace, load, 'deployment/app', 2)
    await disturb(namespace, load, 'deployment/app', 2)
  })

  it('the app moves to servers and back, and loses nothing when they are replaced or killed', async () => {
    await using namespace = await Namespace.create()
    await startApp(namespace)
    using load = await namespace.startLoad('app')
    await during(load, 'a fleet: from embedded to servers', async () => {
      await namespace.apply(...(await namespace.manifestsIn('deploy/kubernetes-fleet')))
      await namespace.settled('deployment/sojourn', 2)
      await deployApp(namespace, { processes: { runsShards: false } })
    })
    const processes: { role?: string; shards: number[] }[] = JSON.parse(await statusOfApp(namespace, '--json')).regions
      .eu.servers
    expect(processes.filter(({ role }) => role === 'app').map(({ shards }) => shards)).toEqual([[], []])
    await disturb(namespace, load, 'deployment/sojourn', 2)
    await during(load, 'a fleet: back to embedded', async () => {
      await deployApp(namespace)
      await namespace.kubectl('delete', '--kustomize', 'deploy/kubernetes-fleet')
      await namespace.untilPods('deployment/sojourn', (pods) => pods.length === 0)
    })
  })

  it('a region of the app serves while the other is scaled to zero, and that one returns with all changes', async () => {
    await using eu = await Namespace.create()
    await using us = await Namespace.create()
    const linked = (region: string, peer: string, { name }: Namespace) => ({
      region,
      listen: { host: '0.0.0.0', port: 7400 },
      peers: { [peer]: `ws://links.${name}:7400` },
    })
    await Promise.all([startApp(eu, linked('eu', 'us', us)), startApp(us, linked('us', 'eu', eu))])
    using load = await eu.startLoad('app')
    const call = async ({ name }: Namespace, method: string, path: string, cookie = '') => {
      const headers = { cookie, 'sec-fetch-site': 'same-origin', 'content-type': 'application/json' }
      const init = { method, headers, ...(method === 'POST' && { body: '{"user":"ada"}' }) }
      const source = `const response = await fetch('http://app.${name}${path}', ${JSON.stringify(init)})
        console.log(JSON.stringify({ ...(await response.json()), cookie: response.headers.getSetCookie()[0]?.split(';')[0] }))`
      return JSON.parse(await eu.evaluate(source))
    }
    const [staying, leaving] = [await call(us, 'POST', '/login'), await call(us, 'POST', '/login')]
    await during(load, 'two regions: the other is scaled to zero, and returns', async () => {
      await scale(us, 'deployment/app', 0)
      expect(await call(eu, 'POST', '/cart/tea', staying.cookie)).toMatchObject({ user: 'ada' })
      await call(eu, 'POST', '/logout', leaving.cookie)
      await scale(us, 'deployment/app', 2)
      expect(await call(us, 'GET', '/', leaving.cookie)).toMatchObject({ user: null })
      expect(await call(us, 'GET', '/', staying.cookie)).toMatchObject({ user: 'ada', cart: ['tea'] })
    })
  })

  it('servers with volumes and the shop lose nothing, and fail requests only when a pod is killed', async () => {
    await using namespace = await Namespace.create()
    using load = await startServers(namespace, 'deploy/kubernetes', 'statefulset/sojourn')
    const scaleTo = (count: number, token = 'admin_token') =>
      execute(['sh', 'deploy/kubernetes/scale.sh', String(count), join(secrets, token)], '', {
        KUBECTL: namespace.command.join(' '),
      })
    await expect(scaleTo(4, 'shop_token')).rejects.toThrow(/scope/)
    expect(await namespace.podsOf('statefulset/sojourn')).toHaveLength(3)
    /** Evaluates an expression with a client of one server. */
    const at = (pod: number, expression: string) =>
      namespace.evaluate(`import { connect } from 'sojourn'
        const options = { token: '${secretIn('shop_token')}', connectTimeout: '10m', connection: { maxReconnectDelay: 50 } }
        const sessions = await connect({ url: 'ws://sojourn-${pod}.sojourn-peers:7401', ...options })
        process.stdout.write(String(${expression}))
        await sessions.close()`)
    const founders = async () => (await namespace.podsOf('statefulset/sojourn')).map(({ metadata }) => metadata.uid)
    const before = await founders()
    let id = ''
    await during(load, 'statefulset/sojourn: from 3 to 5 and back', async () => {
      await scaleTo(5)
      id = await at(4, "(await sessions.create({}, { write: 5, timeout: '10s' })).id")
      await scaleTo(3)
    })
    await during(load, 'statefulset/sojourn: a pod returns with an old volume', async () => {
      expect(await at(0, `await sessions.end('${id}', { write: 'all', timeout: '10s' })`)).toBe('true')
      const [firstRead] = await Promise.all([at(3, `await sessions.get('${id}', { read: 'local' })`), scaleTo(4)])
      expect(firstRead).toBe('undefined')
      await scaleTo(3)
    })
    expect(await founders()).toEqual(before)
    await disturb(namespace, load, 'statefulset/sojourn', 3)
    await scaleUpAndDown(namespace, load, 'deployment/shop', 2)
    await disturb(namespace, load, 'deployment/shop', 2)
  })

  it('servers on PostgreSQL lose nothing, and fail requests only when a pod is killed', async () => {
    await using namespace = await Namespace.create()
    await namespace.startPostgres()
    using load = await startServers(namespace, 'deploy/kubernetes-database', 'deployment/sojourn')
    await scaleUpAndDown(namespace, load, 'deployment/sojourn', 3)
    await disturb(namespace, load, 'deployment/sojourn', 3)
  })
})
