/**
 * Follows "Add a second region" in docs/operations/databases.md, with its app and its configuration of nginx. Only the
 * names, addresses and paths are replaced, by those of this machine.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { codeUnder, DATABASES, withoutShards, yamlOfServers } from '#support/pages/fleet.js'
import { applyDiff, commandOf, emptyDirectory } from '#support/pages/snippets.js'
import { has, output, run } from '#support/processes/program.js'
import { CertificateDirectory, type TlsPaths } from '#support/regions/certificates.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { readSource } from '#support/sources.js'
import { until } from '#support/until.js'

const REGIONS = ['eu', 'us'] as const
/** The test starts about twenty programs, which takes minutes on a busy machine. */
const TIMEOUT_MS = 900_000
type RegionName = (typeof REGIONS)[number]

/** Shell functions that send a request for the shop to one region, with the same cookies. */
const FUNCTIONS = String.raw`ask() { curl -sS -b cookies -c cookies -H 'Sec-Fetch-Site: same-origin' -w '\n' "$@"; }
eu() { ask --connect-to ::eu.shop.example:443 "$@"; }
us() { ask --connect-to ::us.shop.example:443 "$@"; }
`

const TRANSCRIPTS = {
  'in both regions': `$ eu https://shop.example/login --json '{"user":"ada"}'
{"user":"ada","cart":[]}
$ us https://shop.example/cart/tea -X POST
{"user":"ada","cart":["tea"]}
$ eu https://shop.example/cart/honey -X POST
{"user":"ada","cart":["tea","honey"]}
$ us https://shop.example/
{"user":"ada","cart":["tea","honey"]}
`,
  'after a failover': `$ us https://shop.example/cart/milk -X POST
{"user":"ada","cart":["tea","honey","milk"]}
`,
  'after a return': `$ eu https://shop.example/
{"user":"ada","cart":["tea","honey","milk"]}
`,
}

const PRODUCTION_APP = readSource('examples/production/app.js').text
const APP = applyDiff(PRODUCTION_APP, codeUnder('Add a second region', 'diff'))

const canRun =
  (await hasPostgres()) &&
  (await has('nginx', ['-v'], 'the test of the second region')) &&
  (await has('curl', ['--version'], 'the test of the second region'))

/** The ports of a region: that of its proxy, and two for each instance. */
interface Ports {
  readonly proxy: number
  readonly instances: readonly { readonly http: number; readonly links: number }[]
}

const freePorts = async (): Promise<Ports> => {
  const instance = async () => ({ http: await freePort(), links: await freePort() })
  return { proxy: await freePort(), instances: [await instance(), await instance()] }
}

const startDatabase = async (): Promise<string> => {
  const postgres = await PostgresServer.start()
  onTestFinished(() => postgres[Symbol.asyncDispose]())
  return postgres.url
}

/** Both regions of the page, in one directory. */
class Shop {
  /** The output of all instances. */
  printed = ''
  readonly databaseUrls: Record<RegionName, string>
  readonly #cwd: string
  readonly #ports: Record<RegionName, Ports>
  readonly #tls: TlsPaths
  readonly #secret = randomBytes(32).toString('base64')
  readonly #children = new Map<string, ChildProcess>()

  constructor(cwd: string, ports: Record<RegionName, Ports>, tls: TlsPaths, databaseUrls: Record<RegionName, string>) {
    this.#cwd = cwd
    this.#ports = ports
    this.#tls = tls
    this.databaseUrls = databaseUrls
  }

  /** Replaces the names of the page. It fails if one is left, so that no request leaves this machine. */
  #local(text: string): string {
    const proxyPorts = JSON.stringify({ eu: this.#ports.eu.proxy, us: this.#ports.us.proxy })
    const local = text
      .replace(/\$\{other\}\.shop\.example:443/, () => `127.0.0.1:\${${proxyPorts}[other]}`)
      .replace(/(eu|us)\.shop\.example:443/g, (_, region: RegionName) => `127.0.0.1:${this.#ports[region].proxy}`)
      .replace('eu.shop.example', '127.0.0.1')
      .replaceAll('shop.example', 'localhost')
    expect(local).not.toMatch(/\.example\b|\b(?!127\.)\d+\.\d+\.\d+\.\d+|listen 443|\/etc\//)
    return local
  }

  #envOf(region: RegionName) {
    return {
      PATH: `${join(this.#cwd, 'node_modules/.bin')}:${process.env.PATH}`,
      NODE_ENV: 'production',
      NODE_EXTRA_CA_CERTS: this.#tls.caFile,
      DATABASE_URL: this.databaseUrls[region],
      SOJOURN_SECRET: this.#secret,
      REGION: region,
      HOST: '127.0.0.1',
    }
  }

  async install(): Promise<void> {
    await writeFile(join(this.#cwd, 'before.mjs'), PRODUCTION_APP)
    await writeFile(join(this.#cwd, 'app.mjs'), this.#local(APP))
    const withoutLinks = APP.replace(/^ {2}(listen|peers):.*\n/gm, '')
    await writeFile(join(this.#cwd, 'fleet.mjs'), this.#local(withoutShards(withoutLinks)))
  }

  async startProxy(region: RegionName, tls = this.#tls): Promise<void> {
    const { proxy, instances } = this.#ports[region]
    const site = readSource('examples/production/nginx.conf')
      .text.replace(/10\.1\.0\.1([12]):(3000|7400)/g, (_, number: string, port: string) => {
        const { http, links } = instances[Number(number) - 1]!
        return `127.0.0.1:${port === '3000' ? http : links}`
      })
      .replace('listen 443', `listen 127.0.0.1:${proxy}`)
      .replace('203.0.113.0/24', '127.0.0.1')
      .replace('/etc/nginx/tls/shop.crt', tls.certFile)
      .replace('/etc/nginx/tls/shop.key', tls.keyFile)
    const directory = join(this.#cwd, region)
    await mkdir(directory, { recursive: true })
    const places = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
    await writeFile(
      join(directory, 'nginx.conf'),
      `daemon off; master_process off; pid pid; error_log stderr; events {}
      http { access_log off; ${places.join(' ')}\n${this.#local(site)}\n}`,
    )
    const args = ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr']
    await output('nginx', ['-t', ...args])
    this.#children.set(`proxy of ${region}`, spawn('nginx', args, { stdio: 'ignore' }))
  }

  /** Starts an instance, and waits until it is healthy. */
  async start(region: RegionName, index: number, file = 'app.mjs', moreEnv = {}): Promise<void> {
    const { http, links } = this.#ports[region].instances[index]!
    const env = { ...this.#envOf(region), PORT: String(http), LINKS_PORT: String(links), ...moreEnv }
    const child = spawn(process.execPath, [file], { cwd: this.#cwd, env })
    this.#children.set(`${region} ${index}`, child)
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (this.printed += chunk))
    await this.#poll(async () => {
      expect(child.exitCode, this.printed).toBeNull()
      return (await fetch(`http://127.0.0.1:${http}/health`).catch(() => undefined))?.ok
    }, `${region} to be healthy`)
  }

  /** Starts the two servers of "Add servers" at the ports of the links, and then an instance that uses them. */
  async startFleet(region: RegionName): Promise<void> {
    const names = { eu: region, us: region === 'eu' ? 'us' : 'eu' }
    const yaml = `${yamlOfServers('Add servers')}\n${yamlOfServers('Add a second region')}`.replace(
      /\b(eu|us)\b/g,
      (name) => names[name as RegionName],
    )
    const env = { ...this.#envOf(region), SOJOURN_LOCATION: this.databaseUrls[region] }
    for (const { links } of this.#ports[region].instances) {
      const local = this.#local(yaml.replace('0.0.0.0, port: 7400', `127.0.0.1, port: ${links}`))
      await writeFile(join(this.#cwd, `${links}.yaml`), local)
      const args = ['serve', '--config', `${links}.yaml`, '--admin-port', '0', '--processes-host', '127.0.0.1']
      const child = spawn('sojourn', args, { cwd: this.#cwd, env })
      this.#children.set(`${region} server ${links}`, child)
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (this.printed += chunk))
    }
    await this.start(region, 0, 'fleet.mjs')
    await this.awaitHealth(region)
  }

  /** Kills the instances and servers of a region. */
  async crash(region: RegionName): Promise<void> {
    const names = [...this.#children.keys()].filter((name) => name.startsWith(region))
    await Promise.all(names.map((name) => this.stop(name, 'SIGKILL')))
  }

  /** Starts both instances, and waits for the health check at the proxy, and for a live link. */
  async startRegion(region: RegionName): Promise<void> {
    await Promise.all([this.start(region, 0), this.start(region, 1)])
    await this.awaitHealth(region)
    await this.awaitLink(region)
  }

  async awaitHealth(region: RegionName): Promise<void> {
    const check = () => this.type(`${region} https://shop.example/health`).catch(() => '')
    await this.#poll(async () => (await check()) === 'OK', `the proxy of ${region}`)
  }

  async awaitLink(region: RegionName): Promise<void> {
    const command = commandOf(DATABASES, 'status')
    const expected = new RegExp(`^${region} +ready [^]*^${region} → \\w+ +live `, 'm')
    const status = () => run('sh', ['-c', command], { cwd: this.#cwd, env: this.#envOf(region) })
    await this.#poll(async () => expected.test((await status()).stdout), `the link of ${region}`)
  }

  /** Pauses between the attempts, which start programs. */
  async #poll(condition: () => Promise<unknown>, what: string): Promise<void> {
    const attempt = async () => (await condition()) || new Promise((resolve) => setTimeout(resolve, 200))
    await until(attempt, () => `${what}. The instances said: ${this.printed}`)
  }

  /** Restarts the instances one at a time, while a logged-in user shops. Returns the wrong answers. */
  async roll(region: RegionName): Promise<string[]> {
    const wrong: string[] = []
    for (const index of [0, 1]) {
      let isOver = false
      const restarting = this.stop(`${region} ${index}`, 'SIGTERM').then(() => this.start(region, index))
      const shop = async () => {
        while (!isOver) {
          const page = await this.type(`${region} --insecure https://shop.example/cart/tea -X POST`).catch(String)
          if (!page.startsWith('{"user":"ada"')) wrong.push(page)
          await this.type(`${region} --insecure https://shop.example/cart/tea -X DELETE`)
        }
      }
      await Promise.all([restarting.finally(() => (isOver = true)), shop()])
    }
    return wrong
  }

  /** Waits until the status of a region shows this text. */
  async awaitStatus(region: RegionName, expected: RegExp): Promise<void> {
    const args = ['status', '--location', this.databaseUrls[region]]
    const status = () => run('sojourn', args, { cwd: this.#cwd, env: this.#envOf(region) })
    await this.#poll(async () => expected.test((await status()).stdout), `${expected} in ${region}`)
  }

  /** Resolves with the exit code. */
  async stop(name: string, signal: NodeJS.Signals): Promise<number | null> {
    const child = this.#children.get(name)!
    this.#children.delete(name)
    if (child.kill(signal)) await once(child, 'close')
    return child.exitCode
  }

  /** Runs a command in the shell of a user who has defined `FUNCTIONS`. Each user has their own cookies. */
  async type(command: string, user = 'ada'): Promise<string> {
    const cwd = join(this.#cwd, user)
    await mkdir(cwd, { recursive: true })
    const env = { CURL_CA_BUNDLE: this.#tls.caFile, NO_PROXY: '*', no_proxy: '*' }
    return output('sh', ['-ec', this.#local(FUNCTIONS + command)], { cwd, env })
  }

  /** Types the commands of a transcript. Each must print the line below it. */
  async play(name: keyof typeof TRANSCRIPTS): Promise<void> {
    const steps = [...TRANSCRIPTS[name].matchAll(/^\$ (.*)\n(.*)$/gm)]
    expect(steps).not.toEqual([])
    for (const [, command, printed] of steps) expect(await this.type(command!), command).toBe(printed)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children.keys()].map((name) => this.stop(name, 'SIGKILL')))
    await rm(this.#cwd, { recursive: true, force: true })
  }
}

const openShop = async (certificates: CertificateDirectory): Promise<Shop> => {
  const [eu, us] = await Promise.all([startDatabase(), startDatabase()])
  const ports = { eu: await freePorts(), us: await freePorts() }
  const shop = new Shop(await emptyDirectory(), ports, await certificates.issue('shop'), { eu, us })
  onTestFinished(() => shop.close())
  await shop.install()
  return shop
}

it.skipIf(!canRun)(
  '[README-1] a second region joins the production app through nginx, serves its users after a crash, and fills it again',
  async () => {
    await using certificates = await CertificateDirectory.open()
    const shop = await openShop(certificates)
    const userAt = async (region: RegionName, user: string, path = '') =>
      JSON.parse(await shop.type(`${region} https://shop.example/${path}`, user)).user

    // Two users log in while the production app runs alone.
    for (const region of REGIONS) await shop.startProxy(region)
    await Promise.all([shop.start('eu', 0, 'before.mjs'), shop.start('eu', 1, 'before.mjs')])
    await shop.awaitHealth('eu')
    for (const user of ['bob', 'cy']) expect(await userAt('eu', user, `login --json '{"user":"${user}"}'`)).toBe(user)

    for (const index of [0, 1]) {
      expect(await shop.stop(`eu ${index}`, 'SIGTERM')).toBe(0)
      await shop.start('eu', index)
      expect(await userAt('eu', 'bob')).toBe('bob')
    }
    await shop.startRegion('us')
    await shop.awaitLink('eu')
    expect(await userAt('us', 'bob')).toBe('bob')
    await shop.play('in both regions')
    for (const path of ['metrics', 'Metrics/'])
      expect(await shop.type(`eu https://shop.example/${path}`)).toContain('403 Forbidden')

    await shop.crash('eu')
    await shop.play('after a failover')
    // Cy logs out, but the cookie of the login is kept, as a thief would keep it.
    await shop.type('cp cookies stolen; us https://shop.example/logout -X POST; mv stolen cookies', 'cy')

    const expectReturn = async () => {
      await shop.startRegion('eu')
      await shop.play('after a return')
      expect([await userAt('eu', 'bob'), await userAt('eu', 'cy')]).toEqual(['bob', null])
    }
    await expectReturn()
    // The same with an empty database.
    await shop.crash('eu')
    shop.databaseUrls.eu += '?prefix=empty_'
    await expectReturn()

    expect(shop.printed).not.toContain('SOJOURN_UNSAFE')
  },
  TIMEOUT_MS,
)

it.skipIf(!canRun)(
  'the servers of two regions link through nginx, and a crashed region returns without its servers',
  async () => {
    await using certificates = await CertificateDirectory.open()
    const shop = await openShop(certificates)
    for (const region of REGIONS) await shop.startProxy(region)
    // Both regions are new, so each waits for the other.
    await Promise.all(REGIONS.map((region) => shop.startFleet(region)))
    for (const region of REGIONS) await shop.awaitLink(region)
    await shop.play('in both regions')
    await shop.crash('eu')
    await shop.play('after a failover')
    await shop.startRegion('eu')
    await shop.play('after a return')
    expect(shop.printed).not.toMatch(/SOJOURN_UNSAFE|OPTIONS_DIFFER/)
  },
  TIMEOUT_MS,
)

it.skipIf(!canRun)(
  '[HEALTH-2] no request fails in a rolling deploy beside a wrong secret, a wrong clock or expired certificates',
  async () => {
    await using certificates = await CertificateDirectory.open()
    const shop = await openShop(certificates)
    for (const region of REGIONS) await shop.startProxy(region)
    await Promise.all([shop.startRegion('eu'), shop.start('us', 0)])
    await shop.play('in both regions')
    const restartUs = (env = {}) => shop.stop('us 0', 'SIGTERM').then(() => shop.start('us', 0, 'app.mjs', env))
    const slowClock = encodeURIComponent('const { now } = Date; Date.now = () => now() - 8000')
    const faults = {
      LINK_SECRET: () => restartUs({ SOJOURN_SECRET: randomBytes(32).toString('base64') }),
      LINK_SKEW: () => restartUs({ NODE_OPTIONS: `--import=data:text/javascript,${slowClock}` }),
      async LINK_TLS() {
        const expired = await certificates.issue('expired', { days: -1 })
        for (const region of REGIONS) {
          await shop.stop(`proxy of ${region}`, 'SIGTERM')
          await shop.startProxy(region, expired)
        }
        await restartUs()
      },
    }
    for (const [code, cause] of Object.entries(faults)) {
      await cause()
      await shop.awaitStatus('eu', new RegExp(code))
      expect(await shop.roll('eu'), code).toEqual([])
    }
  },
  TIMEOUT_MS,
)
