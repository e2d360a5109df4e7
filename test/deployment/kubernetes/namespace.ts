/** A namespace for one test, in the cluster that the caller has named, with the images of this checkout. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { parseAllDocuments } from 'yaml'
import type { Manifest } from '#support/services/manifests.js'
import { ROOT, readSource } from '#support/sources.js'
import type { Report } from './load.js'

const { KUBE_CONTEXT, KUBECTL = 'kubectl', KUBE_BUILD = 'docker build -t', KUBE_IMAGES = '' } = process.env

export const hasCluster = Boolean(KUBE_CONTEXT)

const WAIT = ['--timeout', '5m']

/** Runs a program in the repository, and returns its output. @throws with its messages if it fails */
export const execute = async ([program, ...args]: readonly string[], input = '', env = {}): Promise<string> => {
  const child = spawn(program!, args, { cwd: ROOT, env: { ...process.env, ...env } })
  child.stdin.on('error', () => {}).end(input)
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  if (code !== 0)
    throw new Error(`${program} ${args.join(' ')} ended with ${code}:\n${(stdout + stderr).slice(-4_000)}`)
  return stdout
}

const BUILDS = {
  sojourn: ['--target', 'server'],
  'sojourn-shop': ['--target', 'shop'],
  'sojourn-app': ['--target', 'app'],
  'sojourn-postgres': ['--file', 'test/deployment/kubernetes/postgres.Dockerfile'],
}
const TAG = `test-${randomBytes(4).toString('hex')}`
const imageOf = (name: string): string => `${KUBE_IMAGES}${name}:${TAG}`

export const buildImages = async (): Promise<void> => {
  for (const [name, args] of Object.entries(BUILDS))
    await execute([...KUBE_BUILD.split(' '), imageOf(name), ...args, '.'])
}

const podOf = (name: string, labels: object, container: object, spec = {}): Manifest => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels },
  spec: { terminationGracePeriodSeconds: 0, containers: [{ name, ...container }], ...spec },
})

export const serviceOf = (name: string, selector: object, port: number, spec = {}): Manifest => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { selector, ports: [{ port }], ...spec },
})

export const configMapOf = (name: string, data: object): Manifest => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
})

export class Namespace {
  readonly name = `sojourn-test-${randomBytes(4).toString('hex')}`
  /** The command `kubectl` for this namespace. */
  readonly command = [...KUBECTL.split(' '), '--context', KUBE_CONTEXT!, '--namespace', this.name]

  /** Fails if the name is taken, so that no other namespace is ever deleted. */
  static async create(): Promise<Namespace> {
    const namespace = new Namespace()
    await namespace.kubectl('create', 'namespace', namespace.name)
    await namespace.kubectl('wait', '--for', 'create', 'serviceaccount/default', ...WAIT)
    return namespace
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kubectl('delete', 'namespace', this.name, ...WAIT)
  }

  kubectl(...args: string[]): Promise<string> {
    return execute([...this.command, ...args])
  }

  async apply(...items: Manifest[]): Promise<void> {
    await execute([...this.command, 'apply', '-f', '-'], JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
  }

  /**
   * Returns the manifests of a folder, with the test's images. Their containers share a process namespace, because
   * nothing inside a container can kill its first process.
   */
  async manifestsIn(folder: string): Promise<Manifest[]> {
    const manifests: Manifest[] = parseAllDocuments(await this.kubectl('kustomize', folder)).map((each) => each.toJS())
    for (const pod of manifests.flatMap(({ spec }) => (spec?.jobTemplate?.spec ?? spec)?.template?.spec ?? [])) {
      pod.shareProcessNamespace = true
      pod.containers[0].image = imageOf(pod.containers[0].image.split(':')[0])
    }
    return manifests
  }

  /** Returns the address of a new database. */
  async startPostgres(): Promise<string> {
    const container = {
      image: imageOf('sojourn-postgres'),
      readinessProbe: { tcpSocket: { port: 5432 }, periodSeconds: 1 },
    }
    await this.apply(
      podOf('postgres', { app: 'postgres' }, container),
      serviceOf('postgres', { app: 'postgres' }, 5432),
    )
    await this.kubectl('wait', '--for', 'condition=Ready', 'pod/postgres', ...WAIT)
    return 'postgres://postgres@postgres/postgres'
  }

  /** The pods of a workload, such as `deployment/app`, including those that are stopping. */
  async podsOf(workload: string): Promise<Manifest[]> {
    const selector = `app.kubernetes.io/name=${workload.split('/')[1]}`
    return JSON.parse(await this.kubectl('get', 'pods', '--selector', selector, '--output', 'json')).items
  }

  /** Waits until a workload has this many pods, which are all ready, and none is stopping. */
  async settled(workload: string, count: number): Promise<void> {
    const isReady = ({ metadata, status }: Manifest) =>
      !metadata.deletionTimestamp && status.containerStatuses?.[0].ready
    await this.kubectl('rollout', 'status', workload, ...WAIT)
    await this.untilPods(workload, (pods) => pods.length === count && pods.every(isReady))
  }

  async untilPods(workload: string, isDone: (pods: Manifest[]) => boolean): Promise<void> {
    for (const deadline = Date.now() + 300_000; !isDone(await this.podsOf(workload));) {
      if (Date.now() > deadline) throw new Error(`${workload} does not settle:\n${await this.kubectl('get', 'pods')}`)
      await new Promise((resolve) => setTimeout(resolve, 1_000))
    }
  }

  /** Asks as a drain does, so the disruption budget applies. */
  async evict(name: string): Promise<void> {
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name, namespace: this.name } }
    const path = `/api/v1/namespaces/${this.name}/pods/${name}/eviction`
    await execute([...this.command, 'create', '--raw', path, '-f', '-'], JSON.stringify(eviction))
  }

  /** Runs an ES module in the pod of the load, where `sojourn` is installed. */
  evaluate(source: string): Promise<string> {
    return execute([...this.command, 'exec', '-i', 'load', '--', 'node', '--input-type=module'], source)
  }

  /** Starts the load against a Service. */
  async startLoad(kind: 'shop' | 'app') {
    const container = {
      image: imageOf('sojourn-app'),
      command: ['sleep', 'infinity'],
      volumeMounts: [{ name: 'load', mountPath: '/load' }],
    }
    await this.apply(
      configMapOf('load', { 'load.mts': readSource('test/deployment/kubernetes/load.ts').text }),
      podOf('load', { 'sojourn.dev/client': 'true' }, container, {
        volumes: [{ name: 'load', configMap: { name: 'load' } }],
      }),
    )
    await this.kubectl('wait', '--for', 'condition=Ready', 'pod/load', ...WAIT)
    const [program, ...args] = [
      ...this.command,
      'exec',
      '-i',
      'load',
      '--',
      'node',
      '/load/load.mts',
      kind,
      `http://${kind}`,
    ]
    const child = spawn(program!, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
    return {
      /** Returns what has happened since the previous report, after waiting for this many further answers. */
      async report(moreAnswers = 200): Promise<Report> {
        const next = async (): Promise<Report> => {
          child.stdin.write('\n')
          return JSON.parse((await lines.next()).value!)
        }
        const all = await next()
        for (const goal = all.answered + moreAnswers; all.answered < goal && all.failures.length < 10_000;) {
          await new Promise((resolve) => setTimeout(resolve, 500))
          const { answered, failures, violations } = await next()
          all.answered += answered
          all.failures.push(...failures)
          all.violations.push(...violations)
        }
        return all
      },
      [Symbol.dispose]: () => void child.stdin.end(),
    }
  }
}

export type Load = Awaited<ReturnType<Namespace['startLoad']>>
