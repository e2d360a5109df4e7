/** The Kubernetes manifests are valid, and agree with the server's settings. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadConfig } from '@sojourn/server'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { output } from '#support/processes/program.js'
import { openServers } from '#support/regions/servers.js'
import { type Manifest, manifestsIn, unknownNames } from '#support/services/manifests.js'
import { filesBelow, readSource } from '#support/sources.js'

const FOLDER = 'deploy/kubernetes'

const { manifests, resources, find } = manifestsIn(FOLDER)
const server = find('StatefulSet', 'sojourn')
const [container] = server.spec.template.spec.containers
const config = find('ConfigMap', 'sojourn').data as { readonly 'sojourn.yaml': string; readonly 'start.sh': string }

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-kubernetes-'))
})
afterEach(() => rm(directory, { recursive: true, force: true }))

describe('[DEPLOY-1] the Kubernetes manifests', () => {
  it.each(manifests.map((manifest) => [`${manifest.kind} ${manifest.metadata.name}`, manifest] as const))(
    'the manifests match the Kubernetes schemas: %s',
    (_, manifest) => {
      expect(unknownNames(manifest)).toEqual([])
      // The check itself works: it finds these mistakes.
      const wrong = structuredClone(manifest)
      wrong.metadata.labels = { a: 1 }
      expect(() => unknownNames(wrong)).toThrow()
    },
  )

  it('the manifest validator detects misspelled fields', () => {
    const wrong = structuredClone(server)
    wrong.spec.template.spec.containers[0].livenesProbe = {}
    wrong.spec.replicaz = 3
    expect(unknownNames(wrong)).toEqual(['spec.template.spec.containers.0.livenesProbe', 'spec.replicaz'])
  })

  it('the Kubernetes manifests are all listed in kustomization.yaml', () => {
    const files = filesBelow(FOLDER, '.yaml').map((path) => path.replace(`${FOLDER}/`, ''))
    expect(files.sort()).toEqual([...resources, 'kustomization.yaml'].sort())
  })

  it('the services, the disruption budget and the autoscaler select existing pods, ports and workloads', () => {
    const workloads = manifests.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment')
    for (const { spec } of workloads) expect(spec.template.metadata.labels).toMatchObject(spec.selector.matchLabels)
    const selected = (labels: Record<string, string>) =>
      workloads.filter(({ spec }) =>
        Object.entries(labels).every(([name, value]) => spec.template.metadata.labels[name] === value),
      )
    for (const service of manifests.filter(({ kind }) => kind === 'Service')) {
      const [workload, ...more] = selected(service.spec.selector)
      expect(more).toEqual([])
      const ports = workload.spec.template.spec.containers[0].ports.map(({ name }: { name: string }) => name)
      for (const { targetPort } of service.spec.ports) expect(ports).toContain(targetPort)
    }
    expect(selected(find('PodDisruptionBudget', 'sojourn').spec.selector.matchLabels)).toEqual([server])
    for (const { labelSelector } of server.spec.template.spec.topologySpreadConstraints)
      expect(selected(labelSelector.matchLabels)).toEqual([server])
    const target = find('HorizontalPodAutoscaler', 'shop').spec.scaleTargetRef
    expect(find(target.kind, target.name).apiVersion).toBe(target.apiVersion)
    // Scaling by CPU needs a CPU request.
    expect(find(target.kind, target.name).spec.template.spec.containers[0].resources.requests.cpu).toBeDefined()
    const headless = find('Service', server.spec.serviceName)
    expect(headless.spec).toMatchObject({ clusterIP: 'None', publishNotReadyAddresses: true })
    expect(container.env).toContainEqual({ name: 'PEER_SERVICE', value: headless.metadata.name })
    expect(container.env).toContainEqual({ name: 'REPLICAS', value: String(server.spec.replicas) })
  })

  it('the network policy selects the servers, and opens only existing ports to existing pods', () => {
    const { podSelector, policyTypes, ingress, egress } = find('NetworkPolicy', 'sojourn').spec
    expect(policyTypes).toEqual(['Ingress', 'Egress'])
    const workloads = manifests.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment')
    const selected = ({ matchLabels }: { matchLabels: Record<string, string> }) =>
      workloads.filter(({ spec }) =>
        Object.entries(matchLabels).every(([name, value]) => spec.template.metadata.labels[name] === value),
      )
    expect(selected(podSelector)).toEqual([server])
    const names = container.ports.map(({ name }: Manifest) => name)
    const open = new Map<string, string[]>()
    for (const { from, ports } of ingress) {
      // A rule without a source or without ports would allow everything.
      expect(from).toHaveLength(1)
      const [{ podSelector: pods, namespaceSelector }] = from
      const who = pods
        ? selected(pods).map(({ metadata }: Manifest) => metadata.name)
        : Object.values(namespaceSelector.matchLabels)
      expect(who).toHaveLength(1)
      for (const { port, protocol } of ports) {
        expect(protocol).toBe('TCP')
        expect(names).toContain(port)
        open.set(port, [...(open.get(port) ?? []), who[0]])
      }
    }
    expect(Object.fromEntries(open)).toEqual({
      peers: ['sojourn'],
      admin: ['sojourn', 'monitoring'],
      clients: ['shop'],
    })
    const [peers, dns] = egress
    // DNS may run on the node or in any namespace.
    expect(dns.to).toBeUndefined()
    expect(dns.ports.map(({ port }: Manifest) => port)).toEqual([53, 53, 5353, 5353])
    expect(selected(peers.to[0].podSelector)).toEqual([server])
    expect(peers.ports.map(({ port }: Manifest) => port)).toEqual(['peers', 'admin'])
  })

  it('the Kubernetes manifests match the Prometheus job that scrapes them', () => {
    const { scrape_configs } = parse(readSource('deploy/observability/prometheus-kubernetes.yml').text)
    const [{ job_name, authorization, relabel_configs }] = scrape_configs
    expect([job_name, authorization.type]).toEqual(['sojourn', 'Bearer'])
    const { labels } = server.spec.template.metadata
    const name = labels['app.kubernetes.io/name']
    const port = container.ports.find(({ containerPort }: Manifest) => containerPort === 7402).name
    expect(relabel_configs[0].regex).toBe(`${name};${port}`)
  })

  it('the Kubernetes manifests mount only existing volumes, and contain no secret', () => {
    for (const { spec } of manifests.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment')) {
      const { volumes, containers } = spec.template.spec
      const there = [...volumes, ...(spec.volumeClaimTemplates ?? []).map(({ metadata }: Manifest) => metadata)]
      expect(containers[0].volumeMounts.map(({ name }: Manifest) => name).sort()).toEqual(
        there.map(({ name }: Manifest) => name).sort(),
      )
      for (const volume of volumes) if (volume.configMap) find('ConfigMap', volume.configMap.name)
    }
    expect(manifests.filter(({ kind }) => kind === 'Secret')).toEqual([])
    const readme = readSource(`${FOLDER}/README.md`).text
    for (const name of ['sojourn', 'shop']) expect(readme).toContain(`kubectl create secret generic ${name} `)
  })

  it('the Kubernetes manifests give the server valid settings, with the ports that the manifests declare', async () => {
    const secrets = join(directory, 'secrets')
    await output('sh', ['deploy/make-secrets.sh', secrets])
    const mounted = config['sojourn.yaml']
      .replace('/etc/sojourn/secrets/link_secret', join(secrets, 'link_secret'))
      .replace('/etc/sojourn/secrets/tokens', join(secrets, 'tokens.txt'))
    expect(mounted).not.toContain('/etc/')
    const file = join(directory, 'sojourn.yaml')
    await writeFile(file, mounted)
    const { settings } = loadConfig({ file, env: { SOJOURN_REGION: 'sojourn-0' }, flags: new Map() })
    const port = (name: string) => container.ports.find((each: Manifest) => each.name === name).containerPort
    expect(settings.links.port).toBe(port('peers'))
    expect(settings.clients.port).toBe(port('clients'))
    expect(settings.admin.port).toBe(port('admin'))
    expect(settings.data).toBe(container.volumeMounts.find(({ name }: Manifest) => name === 'data').mountPath)
    const grace = server.spec.template.spec.terminationGracePeriodSeconds
    expect(settings.shutdownTimeout).toBeLessThan(grace * 1_000)
    expect(container.resources.limits.memory).toBe(container.resources.requests.memory)
  })

  it('the Kubernetes manifests give each pod its region and its peers', async () => {
    await writeFile(join(directory, 'start.sh'), config['start.sh'])
    await writeFile(join(directory, 'sojourn'), '#!/bin/sh\necho "$@"\nenv | grep ^SOJOURN_ | sort\n', { mode: 0o755 })
    const env = {
      PATH: `${directory}:${process.env.PATH}`,
      HOSTNAME: 'sojourn-1',
      ...Object.fromEntries(container.env.map(({ name, value }: Manifest) => [name, value])),
    }
    expect((await output('sh', [join(directory, 'start.sh')], { env })).split('\n')).toEqual([
      'serve --config /etc/sojourn/config/sojourn.yaml',
      'SOJOURN_ADMIN_PEERS=sojourn-0=http://sojourn-0.sojourn-peers:7402,sojourn-2=http://sojourn-2.sojourn-peers:7402',
      'SOJOURN_PEERS=sojourn-0=ws://sojourn-0.sojourn-peers:7400,sojourn-2=ws://sojourn-2.sojourn-peers:7400',
      'SOJOURN_REGION=sojourn-1',
    ])
    // A pod that is added later knows all before it, while the first ones keep their settings.
    const added = await output('sh', [join(directory, 'start.sh')], { env: { ...env, HOSTNAME: 'sojourn-4' } })
    expect(/^SOJOURN_PEERS=(.*)$/m.exec(added)![1]!.match(/\d(?==)/g)).toEqual(['0', '1', '2', '3'])
    const mounts = container.volumeMounts.map(({ mountPath }: Manifest) => mountPath)
    for (const path of [container.command[1], '/etc/sojourn/config/sojourn.yaml'])
      expect(
        mounts.some((mount: string) => path.startsWith(`${mount}/`) && config[path.split('/').at(-1) as never]),
      ).toBe(true)
  })

  it('the Kubernetes probes use paths that a server answers without a token', async () => {
    await using servers = await openServers(['eu'])
    for (const probe of ['startupProbe', 'livenessProbe', 'readinessProbe']) {
      const { path, port } = container[probe].httpGet
      expect(port).toBe('admin')
      expect((await servers.get('eu').ask(path)).status, path).toBe(200)
    }
  })
})

describe('[DEPLOY-1] the Kubernetes manifests of the app', () => {
  const app = manifestsIn('deploy/kubernetes-app')

  it("the app's manifests match the Kubernetes schemas, and select its pods", () => {
    const { labels } = app.find('Deployment', 'app').spec.template.metadata
    expect(app.resources).toHaveLength(filesBelow('deploy/kubernetes-app', '.yaml').length - 1)
    for (const manifest of app.manifests) {
      const selector = manifest.spec.selector ?? manifest.spec.podSelector
      expect(unknownNames(manifest)).toEqual([])
      if (manifest.kind !== 'CronJob') expect(selector.matchLabels ?? selector).toEqual(labels)
    }
  })

  it("the backup runs in its own pod, with the app's image and secrets, and may call the app's pods", () => {
    const [appPod, backupPod] = [app.find('Deployment', 'app'), app.find('CronJob', 'app-backup').spec.jobTemplate].map(
      ({ spec }) => spec.template,
    )
    const [{ image, env }, backup] = [appPod.spec.containers[0], backupPod.spec.containers[0]]
    expect([backup.image, backup.env]).toEqual([image, env.filter(({ valueFrom }: Manifest) => valueFrom)])
    expect(backupPod.metadata.labels).not.toMatchObject(app.find('Service', 'app').spec.selector)
    const [callers] = app.find('NetworkPolicy', 'app').spec.ingress
    expect(callers.from).toContainEqual({ podSelector: { matchLabels: backupPod.metadata.labels } })
  })
})

describe("[DEPLOY-1] the Kubernetes manifests of the app's servers", () => {
  const app = manifestsIn('deploy/kubernetes-app')
  const fleet = manifestsIn('deploy/kubernetes-fleet')
  const appPod = app.find('Deployment', 'app').spec.template
  const serverPod = fleet.find('Deployment', 'sojourn').spec.template
  const [{ image, env, ports, command, volumeMounts }] = serverPod.spec.containers

  it("the servers' manifests match the Kubernetes schemas, and let servers and app call each other", () => {
    expect(fleet.resources).toHaveLength(filesBelow('deploy/kubernetes-fleet', '.yaml').length - 1)
    for (const manifest of fleet.manifests) expect(unknownNames(manifest)).toEqual([])
    for (const { selector } of fleet.manifests.flatMap(({ spec }) => (spec?.selector ? spec : [])))
      expect(selector.matchLabels ?? selector).toEqual(serverPod.metadata.labels)
    for (const [policy, caller, callee] of [
      ['sojourn', appPod, serverPod],
      ['app-from-sojourn', serverPod, appPod],
    ]) {
      const { podSelector, ingress } = fleet.find('NetworkPolicy', policy).spec
      expect(podSelector.matchLabels).toEqual(callee.metadata.labels)
      expect(ingress[0].from).toContainEqual({ podSelector: { matchLabels: caller.metadata.labels } })
    }
  })

  it("the servers have the app's image and secrets, and valid settings for a second region", async () => {
    const [appContainer] = appPod.spec.containers
    const sourceOf = (variables: Manifest[], wanted: string) => variables.find(({ name }) => name === wanted).valueFrom
    expect(image).toBe(appContainer.image)
    expect(sourceOf(env, 'SOJOURN_LOCATION')).toEqual(sourceOf(appContainer.env, 'DATABASE_URL'))
    expect(sourceOf(env, 'SOJOURN_SECRET')).toEqual(sourceOf(appContainer.env, 'SOJOURN_SECRET'))
    expect(command.at(-1)).toBe(`${volumeMounts[0].mountPath}/sojourn.yaml`)
    const file = join(directory, 'sojourn.yaml')
    await writeFile(file, fleet.find('ConfigMap', 'sojourn').data['sojourn.yaml'].replace(/^# (?=\w+:)/gm, ''))
    const { settings } = loadConfig({ file, env: { SOJOURN_SECRET: 'the secret of this test' }, flags: new Map() })
    expect(ports).toEqual(
      (['links', 'admin', 'processes'] as const).map((name) => ({ name, containerPort: settings[name].port })),
    )
    expect(settings.shutdownTimeout).toBeLessThan(serverPod.spec.terminationGracePeriodSeconds * 1_000)
  })
})
