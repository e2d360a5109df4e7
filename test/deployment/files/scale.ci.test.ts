/** The files that run a region on several servers with a database. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadConfig, settingsTable } from '@sojourn/server'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { output } from '#support/processes/program.js'
import { openServers } from '#support/regions/servers.js'
import { type Manifest, manifestsIn, unknownNames } from '#support/services/manifests.js'
import { filesBelow, ROOT, readSource } from '#support/sources.js'

let secrets: string
beforeAll(async () => {
  secrets = join(await mkdtemp(join(tmpdir(), 'sojourn-scale-')), 'secrets')
  await output('sh', ['deploy/make-secrets.sh', secrets], { cwd: ROOT })
})
afterAll(() => rm(join(secrets, '..'), { recursive: true, force: true }))

describe('[DEPLOY-2] docker-compose.scale.yml', () => {
  const { services, ...compose } = parse(readSource('docker-compose.scale.yml').text, { merge: true })
  const settingsOf = (region: string) => {
    const env = Object.fromEntries(
      Object.entries(services[`server-${region}`].environment).map(([name, value]) => [
        name,
        String(value).replace('/run/secrets/tokens', `${secrets}/tokens.txt`).replace('/run/secrets', secrets),
      ]),
    )
    return loadConfig({ file: undefined, env: { ...env, SOJOURN_ADMIN_HOST: '0.0.0.0' }, flags: new Map() })
  }

  it.each([
    ['eu', 'us'],
    ['us', 'eu'],
  ])("the three servers of %s share their region's database, and link to the servers of %s", async (region, other) => {
    const { settings, location } = settingsOf(region)
    const server = services[`server-${region}`]
    expect(server.deploy.replicas).toBe(3)
    expect(settings.region).toBe(region)
    expect(settings.peers).toEqual({ [other]: `ws://server-${other}:${settings.links.port}` })
    expect(settings.admin.peers).toEqual({ [other]: `http://server-${other}:${settings.admin.port}` })
    const [user, password, host] = /^postgres:\/\/(\w+):(\w+)@(\w+)\/\w+$/.exec(String(location))!.slice(1)
    const database = services[`database-${region}`]
    expect(user).toBe(database.environment.POSTGRES_USER)
    expect(password).toBe((await readFile(join(secrets, 'database_password'), 'utf8')).trim())
    expect(database.networks).toEqual({ [region]: { aliases: [host] } })
    expect(server.networks).toContain(region)
    expect(Object.keys(server.depends_on)).toEqual([`database-${region}`])
    expect(services[`shop-${region}`].environment.SHOP_SESSIONS).toBe(
      `ws://server-${region}:${settings.clients.port},ws://server-${other}:${settings.clients.port}`,
    )
  })

  it('docker-compose.scale.yml names only existing settings, secrets, networks and volumes, and only local ports', () => {
    const known = settingsTable()
    for (const { environment, secrets: needed, networks, volumes = [], ports = [] } of Object.values<Manifest>(
      services,
    )) {
      for (const name of Object.keys(environment))
        if (name.startsWith('SOJOURN_')) expect(known).toContain(`\`${name}\``)
      for (const name of needed) expect(Object.keys(compose.secrets)).toContain(name)
      for (const name of Array.isArray(networks) ? networks : Object.keys(networks))
        expect(Object.keys(compose.networks)).toContain(name)
      for (const volume of volumes) expect(Object.keys(compose.volumes)).toContain(volume.split(':')[0])
      for (const port of ports) expect(port).toMatch(/^127\.0\.0\.1:/)
    }
  })
})

describe('[DEPLOY-1] the Kubernetes manifests with a database', () => {
  const folder = 'deploy/kubernetes-database'
  const { manifests, resources, find } = manifestsIn(folder)
  const deployment = find('Deployment', 'sojourn')
  const pod = deployment.spec.template
  const [container] = pod.spec.containers
  const ports = Object.fromEntries(container.ports.map(({ name, containerPort }: Manifest) => [name, containerPort]))

  it.each(manifests.map((manifest) => [`${manifest.kind} ${manifest.metadata.name}`, manifest] as const))(
    'the manifests for a database match the Kubernetes schemas: %s',
    (_, manifest) => expect(unknownNames(manifest)).toEqual([]),
  )

  it('the manifests for a database are all listed in kustomization.yaml, and select existing pods and ports', () => {
    const files = filesBelow(folder, '.yaml').map((path) => path.replace(`${folder}/`, ''))
    expect(files.sort()).toEqual([...resources, 'kustomization.yaml'].sort())
    const { labels } = pod.metadata
    for (const { kind, spec } of manifests) {
      if (kind === 'Service') {
        expect(labels).toMatchObject(spec.selector)
        for (const { targetPort } of spec.ports) expect(Object.keys(ports)).toContain(targetPort)
      }
      if (kind === 'NetworkPolicy') {
        expect(labels).toMatchObject(spec.podSelector.matchLabels)
        const open = spec.ingress.flatMap((rule: Manifest) => rule.ports.map(({ port }: Manifest) => port))
        expect(open.sort()).toEqual(Object.keys(ports).sort())
      }
      if (kind === 'PodDisruptionBudget' || kind === 'Deployment')
        expect(labels).toMatchObject(spec.selector.matchLabels)
    }
  })

  it('the external service exposes only the port for peers', () => {
    expect(find('Service', 'sojourn-peers').spec.ports).toMatchObject([{ targetPort: 'peers' }])
  })

  it('the autoscaler scales the pods by CPU, up to the number of shards', () => {
    const { scaleTargetRef, minReplicas, maxReplicas } = find('HorizontalPodAutoscaler', 'sojourn').spec
    expect(find(scaleTargetRef.kind, scaleTargetRef.name)).toBe(deployment)
    // A number of replicas would undo the scaler's at each `kubectl apply`.
    expect(deployment.spec.replicas).toBeUndefined()
    expect(container.resources.requests.cpu).toBeDefined()
    expect(minReplicas).toBeGreaterThanOrEqual(2)
    expect(maxReplicas).toBe(16)
  })

  it('the manifests for a database give the server valid settings, with the ports that they declare', async () => {
    const file = join(secrets, '..', 'sojourn.yaml')
    const text: string = find('ConfigMap', 'sojourn').data['sojourn.yaml']
    await writeFile(
      file,
      text.replace('/etc/sojourn/secrets/tokens', `${secrets}/tokens.txt`).replaceAll('/etc/sojourn/secrets', secrets),
    )
    expect(container.args).toEqual(['serve', '--config', '/etc/sojourn/config/sojourn.yaml'])
    const env = Object.fromEntries(container.env.map(({ name }: Manifest) => [name, '10.0.0.7']))
    const { settings, location } = loadConfig({ file, env, flags: new Map() })
    const { links, clients, admin, processes, shutdownTimeout } = settings
    expect(ports).toEqual({ peers: links.port, clients: clients.port, admin: admin.port, processes: processes.port })
    expect(processes.host).toBe('10.0.0.7')
    expect(location).toMatch(/^postgres:/)
    expect(shutdownTimeout).toBeLessThan(pod.spec.terminationGracePeriodSeconds * 1_000)
    expect(container.resources.limits.memory).toBe(container.resources.requests.memory)
  })

  it('the probes in the manifests for a database use paths that a server answers without a token', async () => {
    await using servers = await openServers(['eu'])
    for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe']) {
      const { path, port } = container[probe].httpGet
      expect(port).toBe('admin')
      expect((await servers.get('eu').ask(path)).status, path).toBe(200)
    }
  })
})
