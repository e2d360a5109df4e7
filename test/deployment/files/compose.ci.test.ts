/** The services, networks and secrets of docker-compose.yml. */
import { mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadConfig, settingsTable } from '@sojourn/server'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { output, run } from '#support/processes/program.js'
import { ROOT, readSource } from '#support/sources.js'

interface Service {
  readonly environment: { readonly [name: string]: string }
  readonly depends_on?: object
  readonly networks: readonly string[]
  readonly ports?: readonly string[]
  readonly profiles?: readonly string[]
  readonly volumes?: readonly string[]
}

const compose = parse(readSource('docker-compose.yml').text, { merge: true })
const scaled = parse(readSource('docker-compose.scale.yml').text, { merge: true })
const services = compose.services as { readonly [name: string]: Service }
const fourthServer: Service = parse(readSource('deploy/compose-fourth-region.yml').text).services['server-sa']
const REGIONS = ['eu', 'us', 'ap']

let secrets: string
const volumeOf = (kind = '') => join(secrets, '../volumes', kind)
const runSecretsService = () => output('sh', ['deploy/compose-secrets.sh', secrets, volumeOf()], { cwd: ROOT })
beforeAll(async () => {
  secrets = join(await mkdtemp(join(tmpdir(), 'sojourn-compose-')), 'secrets')
  await mkdir(secrets)
  await runSecretsService()
})
afterAll(() => rm(join(secrets, '..'), { recursive: true, force: true }))

const secret = async (name: string) => (await readFile(join(secrets, name), 'utf8')).trim()

/** The settings of a server, with the paths of the secrets on this machine. */
const settingsOf = (region: string) => {
  const { environment } = services[`server-${region}`]!
  const env = Object.fromEntries(
    Object.entries(environment).map(([name, value]) => [
      name,
      String(value)
        .replace(/\$\{\w+:-(\w*)\}/g, '$1')
        .replace('/run/secrets', volumeOf('server')),
    ]),
  )
  return loadConfig({ file: undefined, env: { ...env, SOJOURN_ADMIN_HOST: '0.0.0.0' }, flags: new Map() })
}

describe('[DEPLOY-2] docker-compose.yml', () => {
  it("leaves the write level to the server, because the previous release refuses this one's default", () => {
    for (const { environment } of [...REGIONS.map((region) => services[`server-${region}`]!), fourthServer])
      expect(environment.SOJOURN_CONSISTENCY_WRITE).toMatch(/^\$\{SOJOURN_CONSISTENCY_WRITE:-\}$/)
  })

  it('docker-compose.yml gives each server valid settings, with the other two as peers at existing names and ports', () => {
    for (const region of REGIONS) {
      const { settings } = settingsOf(region)
      expect(settings.region).toBe(region)
      const others = REGIONS.filter((other) => other !== region).sort()
      expect(Object.keys(settings.peers).sort()).toEqual(others)
      expect(Object.keys(settings.admin.peers).sort()).toEqual(others)
      for (const other of others) {
        const there = settingsOf(other).settings
        expect(settings.peers[other]).toBe(`ws://server-${other}:${there.links.port}`)
        expect(settings.admin.peers[other]).toBe(`http://server-${other}:${there.admin.port}`)
      }
      const urls = services[`shop-${region}`]!.environment.SHOP_SESSIONS!.split(',')
      expect(urls[0]).toBe(`ws://server-${region}:${settings.clients.port}`)
      expect([...urls].sort()).toEqual(REGIONS.map((each) => `ws://server-${each}:7401`).sort())
    }
  })

  it('docker-compose.yml sets only environment variables that are known settings', () => {
    const known = settingsTable()
    for (const region of REGIONS)
      for (const name of Object.keys(services[`server-${region}`]!.environment))
        if (name.startsWith('SOJOURN_')) expect(known, name).toContain(`\`${name}\``)
  })

  it('docker-compose.yml has a network per region and one between them, and publishes ports only on localhost', () => {
    for (const region of REGIONS) {
      expect(services[`server-${region}`]!.networks).toEqual([region, 'between'])
      expect(services[`server-${region}`]!.volumes).toEqual([
        `${region}-data:/var/lib/sojourn`,
        'server-secrets:/run/secrets:ro',
      ])
    }
    for (const { ports = [] } of Object.values(services))
      for (const port of ports) expect(port).toMatch(/^127\.0\.0\.1:/)
    for (const name of ['balancer', 'prometheus', 'grafana']) expect(services[name]!.profiles).toHaveLength(1)
  })

  it('each server publishes two ports on localhost, whose numbers are free ones unless .env sets them', () => {
    const servers = [...REGIONS.map((region) => services[`server-${region}`]!), fourthServer]
    const variables = readSource('deploy/compose-ports.env').text.match(/^\w+(?==)/gm)!
    expect(servers.flatMap(({ ports }) => ports)).toEqual(
      variables.map((name) => `127.0.0.1:\${${name}-}:${name.startsWith('CLIENTS') ? 7401 : 7402}`),
    )
  })

  it("the fourth region's server has the settings that the other three share", () => {
    expect(fourthServer).toMatchObject({ ...compose['x-server'], environment: compose['x-server-environment'] })
  })

  it('docker-compose.yml uses the private, untracked secret files that make-secrets.sh writes', async () => {
    const needed = scaled.secrets as { [name: string]: { file: string } }
    const files = Object.values(needed).map(({ file }) => file.replace(/^.*\//, ''))
    expect(await readdir(secrets)).toEqual(expect.arrayContaining(files))
    expect((await stat(secrets)).mode & 0o777).toBe(0o700)
    expect((await run('git', ['check-ignore', '-q', 'secrets/link_secret'], { cwd: ROOT })).code).not.toBe(1)
    // A second run keeps the existing secrets.
    const before = await secret('shop_token')
    await runSecretsService()
    expect(await secret('shop_token')).toBe(before)
  })

  it.each([
    ['server', ['admin_token', 'link_secret', 'tokens']],
    ['shop', ['cookie_secret', 'shop_token']],
    ['prometheus', ['metrics_token']],
    ['grafana', ['grafana_password']],
  ])('docker-compose.yml gives each %s only its own secrets, before it starts', async (kind, files) => {
    expect((await readdir(volumeOf(kind))).sort()).toEqual(files)
    expect(services.secrets!.volumes).toContain(`${kind}-secrets:/volumes/${kind}`)
    for (const [name, { volumes = [], depends_on }] of Object.entries(services)) {
      expect(volumes.includes(`${kind}-secrets:/run/secrets:ro`), name).toBe(name.startsWith(kind))
      if (name.startsWith(kind))
        expect(depends_on).toMatchObject({ secrets: { condition: 'service_completed_successfully' } })
    }
  })

  it('docker-compose.yml gives the servers only hashes of the tokens, each with its scope', async () => {
    const tokens = await secret('tokens.txt')
    for (const name of ['shop_token', 'admin_token', 'metrics_token']) expect(tokens).not.toContain(await secret(name))
    const entries = settingsOf('eu').readTokens()
    expect(entries.map(({ name, scope }) => `${name}:${scope}`)).toEqual([
      'shop:write',
      'operator:admin',
      'prometheus:read',
    ])
  })
})
