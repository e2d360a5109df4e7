/** The settings of a server: their sources, validation messages, secrets and tokens. */
import { hash } from 'node:crypto'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isSojournError } from '@sojourn/core/internal'
import { parseTokens, Tokens } from '@sojourn/gateway'
import { loadConfig, settingsTable } from '@sojourn/server'
import { SETTINGS, unknownVariables } from '@sojourn/server/parts'
import { afterAll, describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'

const directory = mkdtempSync(join(tmpdir(), 'sojourn-settings-'))
afterAll(() => rmSync(directory, { recursive: true }))

let files = 0
const file = (text: string): string => {
  const path = join(directory, `file-${++files}`)
  writeFileSync(path, text)
  return path
}

interface Given {
  readonly yaml?: string
  readonly env?: NodeJS.ProcessEnv
  readonly flags?: Record<string, string>
}

const load = ({ yaml, env = {}, flags = {} }: Given) =>
  loadConfig({ file: yaml === undefined ? undefined : file(yaml), env, flags: new Map(Object.entries(flags)) })

const faultOf = (given: Given): string => {
  try {
    load(given)
  } catch (error) {
    if (isSojournError(error, 'INVALID_OPTION')) return error.message
    throw error
  }
  throw new Error('nothing was refused')
}

const SECRET = 'a-secret-of-the-tests'
const TOKEN = 'a-token-of-the-tests'
const KEY = 'a-key-of-subjects-of-the-tests'

describe('sources of settings', () => {
  it('a flag overrides the environment, which overrides the config file', () => {
    const yaml = 'region: eu\nfsync: always\nlinks:\n  port: 1\n  heartbeat: 2s\nlog: {level: warn}\n'
    const env = { SOJOURN_SECRET: SECRET, SOJOURN_LINKS_PORT: '2', SOJOURN_LINKS_HEARTBEAT: '3s' }
    const { settings, secret } = load({ yaml, env, flags: { 'links.heartbeat': '4s' } })
    expect(settings).toMatchObject({
      region: 'eu',
      fsync: 'always',
      links: { port: 2, heartbeat: 4_000, timeout: 5_000 },
      log: { level: 'warn' },
    })
    expect(secret).toBe(SECRET)
  })

  it('the variables that Kubernetes sets for a Service are neither settings nor unknown names', () => {
    const service = {
      SOJOURN_CLIENTS_PORT: 'tcp://10.0.0.1:7401',
      SOJOURN_CLIENTS_PORT_7401_TCP: 'tcp://10.0.0.1:7401',
      SOJOURN_CLIENTS_PORT_7401_TCP_ADDR: '10.0.0.1',
      SOJOURN_CLIENTS_PORT_7401_TCP_PORT: '7401',
      SOJOURN_CLIENTS_PORT_7401_TCP_PROTO: 'tcp',
      SOJOURN_CLIENTS_SERVICE_HOST: '10.0.0.1',
      SOJOURN_CLIENTS_SERVICE_PORT: '7401',
      SOJOURN_CLIENTS_SERVICE_PORT_WEB: '7401',
    }
    const own = { SOJOURN_REGION: 'eu', SOJOURN_SECRET: SECRET }
    expect(load({ env: { ...own, ...service } }).settings).toEqual(load({ env: own }).settings)
    expect(unknownVariables({ ...service, SOJOURN_CLIENTS_PROT: '7401' }, [])).toEqual(['SOJOURN_CLIENTS_PROT'])
    expect(faultOf({ env: { ...own, SOJOURN_CLIENTS_PORT: '10.0.0.1:7401' } })).toContain('SOJOURN_CLIENTS_PORT')
  })

  it('SOJOURN_PEERS={} sets the peers to none, where an empty variable sets nothing', () => {
    const loadWith = (peers: string) =>
      load({ env: { SOJOURN_REGION: 'eu', SOJOURN_SECRET: SECRET, SOJOURN_PEERS: peers } })
    expect(loadWith('{}').settings.peers).toEqual({})
    expect([loadWith('{}').from.has('peers'), loadWith('').from.has('peers')]).toEqual([true, false])
  })

  it('every type of setting can be given in the environment as well as in the config file', () => {
    const env = {
      SOJOURN_REGION: 'eu',
      SOJOURN_SECRET: SECRET,
      SOJOURN_PEERS: 'us=ws://us:1, ap=null',
      SOJOURN_CONSISTENCY_READ: '2',
      SOJOURN_CONSISTENCY_WRITE: 'majority',
      SOJOURN_SESSION_IDLE_TIMEOUT: '90000',
      SOJOURN_ADMIN_DANGEROUSLY_ALLOW_ANYONE: 'true',
      SOJOURN_LIMITS_MAX_CACHE_BYTES: '5',
      // A variable that a container tool sets without a value.
      SOJOURN_FSYNC: '',
    }
    const fromEnvironment = load({ env }).settings
    expect(fromEnvironment).toMatchObject({
      peers: { us: 'ws://us:1', ap: null },
      consistency: { read: 2, write: 'majority', timeout: 1_000 },
      session: { idleTimeout: 90_000, maxLifetime: 2_592_000_000 },
      admin: { dangerouslyAllowAnyone: true, port: 7402 },
      limits: { maxCacheBytes: 5, maxDepth: 32 },
      fsync: 'everysec',
    })
    const yaml = `region: eu
peers: {us: 'ws://us:1', ap: null}
consistency: {read: 2, write: majority}
session: {idleTimeout: 90000}
admin: {dangerouslyAllowAnyone: true}
limits: {maxCacheBytes: 5}
clients:
`
    expect(load({ yaml, env: { SOJOURN_SECRET: SECRET } }).settings).toEqual({ ...fromEnvironment, secret: SECRET })
  })
})

describe('invalid settings', () => {
  const good = { SOJOURN_REGION: 'eu', SOJOURN_SECRET: SECRET }
  const cases: [what: string, given: Given, says: string[]][] = [
    ['a missing setting', {}, ['region is not set', 'such as eu', 'SOJOURN_REGION or --region']],
    [
      'a value from the environment',
      { env: { ...good, SOJOURN_LINKS_PORT: '7x' } },
      ['links.port (SOJOURN_LINKS_PORT) is "7x"', '0 to 65535'],
    ],
    [
      'a value from a flag',
      { env: good, flags: { fsync: 'maybe' } },
      ['fsync (--fsync) is "maybe"', 'always, everysec, never'],
    ],
    [
      'a value from the file',
      { env: good, yaml: 'links: {heartbeat: soon}' },
      ['links.heartbeat (', ') is "soon"', "'90s'"],
    ],
    ['a number instead of a string', { env: good, yaml: 'data: 5' }, ['data (', 'is 5', 'directory']],
    ['a port above 65535', { env: good, yaml: 'clients: {port: 65536}' }, ['clients.port', 'is 65536', '0 to 65535']],
    [
      'an unknown consistency level',
      { env: { ...good, SOJOURN_CONSISTENCY_READ: 'most' } },
      ['consistency.read', '"most"', 'majority'],
    ],
    [
      'a peer address with the wrong scheme',
      { env: { ...good, SOJOURN_PEERS: 'us=http://x' } },
      ['peers.us (SOJOURN_PEERS) is "http://x"', 'ws://'],
    ],
    [
      'a string instead of a map',
      { env: { ...good, SOJOURN_PEERS: 'us' } },
      ['peers (SOJOURN_PEERS) is "us"', 'us=wss://'],
    ],
    [
      'a boolean that is neither true nor false',
      { env: { ...good, SOJOURN_CLIENTS_DANGEROUSLY_ALLOW_ANYONE: 'yes' } },
      ['is "yes"', 'true or false'],
    ],
    [
      'a limit below its minimum',
      { env: good, yaml: 'limits: {maxCacheBytes: 0}' },
      ['limits.maxCacheBytes', 'is 0', '1 or more'],
    ],
    [
      'a limit above its maximum',
      { env: good, yaml: 'limits: {maxDepth: 257}' },
      ['is 257', 'a whole number from 1 to 256'],
    ],
    [
      'an invalid JSON pointer',
      { env: { ...good, SOJOURN_SESSION_ATOMIC: '/a,user' } },
      ['session.atomic (SOJOURN_SESSION_ATOMIC) is ', '"user"', 'JSON pointers, such as /user'],
    ],
    [
      'an invalid origin',
      { env: { ...good, SOJOURN_CLIENTS_ALLOWED_ORIGINS: 'https://a.example,b' } },
      ['clients.allowedOrigins.1 (SOJOURN_CLIENTS_ALLOWED_ORIGINS) is "b"', 'origins, such as'],
    ],
    [
      'a misspelt setting',
      { env: good, yaml: 'clients: {prot: 1}' },
      ['clients.prot (', 'is not a setting; did you mean clients.port?', 'host, port, advertise, tls'],
    ],
    [
      'a misspelt group',
      { env: good, yaml: 'client: {port: 1}' },
      ['client (', 'is not a setting; did you mean clients?', 'clients'],
    ],
    ['a scalar instead of a group', { env: good, yaml: 'clients: 5' }, ['clients (', 'is a group', 'host, port']],
    ['a file that is not valid YAML', { env: good, yaml: 'a: [' }, ['is not valid YAML']],
    ['a file that is not a map', { env: good, yaml: '- a' }, ['must hold settings']],
    ['a duplicate key', { env: good, yaml: 'region: a\nregion: b' }, ['is not valid YAML', 'unique']],
    [
      'YAML aliases that expand exponentially',
      {
        env: good,
        yaml: `a: &a [1]\n${[...'bcdefg'].map((n, i) => `${n}: &${n} [${`*${'abcdef'[i]},`.repeat(9)}]`).join('\n')}`,
      },
      ['is not valid YAML'],
    ],
  ]
  it.each(cases)(
    'the error for an invalid setting gives its name, its value and the allowed values: %s',
    (_, given, says) => {
      const fault = faultOf(given)
      for (const part of says) expect(fault).toContain(part)
    },
  )

  it('one error reports all invalid settings at once', () => {
    const fault = faultOf({ env: { SOJOURN_LINKS_PORT: 'x', SOJOURN_FSYNC: 'y' }, yaml: 'nonsense: 1' })
    for (const part of ['region', 'links.port', 'fsync', 'nonsense']) expect(fault).toContain(part)
    expect(fault.trim().split('\n')).toHaveLength(5)
  })

  it('a missing config file is reported as an error', () => {
    expect(() => loadConfig({ file: '/nowhere/x.yaml', env: {}, flags: new Map() })).toThrow(
      /config is "\/nowhere\/x.yaml", which cannot be read \(ENOENT\)/,
    )
  })

  const contradictions: [what: string, yaml: string, env: NodeJS.ProcessEnv, says: RegExp][] = [
    ['a region that is its own peer', "peers: {eu: 'ws://x'}", good, /peers\.eu \(.*\) is this region/],
    [
      'a timeout that is not longer than the heartbeat',
      'links: {timeout: 1s}',
      good,
      /links\.timeout .* is 1000 ms; give more than links\.heartbeat, 1000 ms/,
    ],
    ['a certificate without its key', 'admin: {tls: {certFile: x}}', good, /admin\.tls has certFile only/],
    ['mutual TLS without TLS', 'admin: {tls: {requireClientCertificate: true}}', good, /certFile, keyFile and caFile/],
    [
      'bindRegion without required client certificates',
      "links: {tls: {bindRegion: '{region}.example.net'}}",
      good,
      /links\.tls\.bindRegion \(.*\) is set; set requireClientCertificate, too/,
    ],
    [
      'a region name that is not valid in a host name',
      "links: {tls: {bindRegion: '{region}.example.net'}}\npeers: {'New York': null}",
      good,
      /links\.tls\.bindRegion .* gives no valid host name for the region "New York"/,
    ],
    ['peers without a secret', "peers: {us: 'ws://x'}", { SOJOURN_REGION: 'eu' }, /secret is not set, but peers is/],
    [
      'a peer listener without a secret',
      'links: {port: 1}',
      { SOJOURN_REGION: 'eu' },
      /secret is not set, but links\.port is/,
    ],
    [
      'two subject keys',
      'subjectKeyFile: x',
      { ...good, SOJOURN_SUBJECT_KEY: KEY },
      /subjectKey \(SOJOURN_SUBJECT_KEY\) and subjectKeyFile .* are both set/,
    ],
    ['two secrets', 'secretFile: x', good, /secret \(SOJOURN_SECRET\) and secretFile .* are both set/],
    ['clients without tokens', 'clients: {port: 1}', good, /tokens is not set, but clients\.port is/],
  ]
  it('an explicit idle timeout above the maximum lifetime is rejected, but the default is shortened to fit', () => {
    const yaml = 'region: eu\nsession: {idleTimeout: 24h, maxLifetime: 1h}'
    expect(faultOf({ yaml })).toMatch(
      /session\.idleTimeout \(.*\) is 86400000 ms; give at most session\.maxLifetime, 3600000 ms/,
    )
    expect(faultOf({ env: { SOJOURN_REGION: 'eu', SOJOURN_SESSION_IDLE_TIMEOUT: '31d' } })).toMatch(
      /SOJOURN_SESSION_IDLE_TIMEOUT.*2592000000 ms/,
    )
    expect(load({ yaml: 'region: eu\nsession: {maxLifetime: 10m}' }).settings.session).toEqual({
      idleTimeout: 600_000,
      maxLifetime: 600_000,
      atomic: [],
      merge: [],
      atLimit: 'endOldest',
    })
    // Other settings are kept.
    const more =
      'region: eu\nsession: {maxLifetime: 10m, touchGranularity: 1s, atomic: [/user], maxPerSubject: 5, atLimit: refuse}'
    expect(load({ yaml: more }).settings.session).toEqual({
      idleTimeout: 600_000,
      maxLifetime: 600_000,
      touchGranularity: 1_000,
      atomic: ['/user'],
      merge: [],
      maxPerSubject: 5,
      atLimit: 'refuse',
    })
  })

  it.each(contradictions)('settings that contradict each other are rejected: %s', (_, yaml, env, says) =>
    expect(faultOf({ yaml, env })).toMatch(says),
  )

  it('a client listener needs no tokens if dangerouslyAllowAnyone is set', () => {
    const yaml = 'clients: {port: 1, dangerouslyAllowAnyone: true}'
    expect(load({ yaml, env: good }).settings.clients.port).toBe(1)
  })
})

describe('the key ring of a server', () => {
  const env = { SOJOURN_REGION: 'eu' }
  const key = 'ab'.repeat(32)
  const ofYaml = (yaml: string) => faultOf({ env, yaml })

  it('the key ring comes from the environment, or from a file that is read again on each use', () => {
    expect(load({ env }).readKeys()).toBeUndefined()
    expect(load({ env: { ...env, SOJOURN_ENCRYPTION_KEYS: `a=${key},b=${key}` } }).readKeys()?.active).toBe('b')
    const path = file(`a=${key}\n`)
    chmodSync(path, 0o600)
    const config = load({ env, flags: { encryptionKeysFile: path } })
    expect(config.readKeys()?.active).toBe('a')
    writeFileSync(path, `a=${key}\nb=${key} # new`)
    expect(config.readKeys()?.active).toBe('b')
    writeFileSync(path, 'nonsense')
    expect(() => config.readKeys()).toThrow(/encryptionKeysFile: entry 1 is not id=key/)
  })

  it('a misconfigured key ring is rejected with an error that shows no key', () => {
    const faults = [
      ofYaml(`encryptionKeys: a=${key}`),
      ofYaml('encryptionActive: a'),
      faultOf({ env: { ...env, SOJOURN_ENCRYPTION_KEYS: `a=${key.slice(1)}` } }),
      faultOf({ env: { ...env, SOJOURN_ENCRYPTION_KEYS: `a=${key}`, SOJOURN_ENCRYPTION_KEYS_FILE: file('') } }),
      faultOf({ env: { ...env, SOJOURN_ENCRYPTION_KEYS: `a=${key}`, SOJOURN_ENCRYPTION_ACTIVE: 'b' } }),
    ]
    expect(faults[0]).toMatch(/is a secret: give it as SOJOURN_ENCRYPTION_KEYS, or in the file that encryptionKeysFile/)
    expect(faults[1]).toMatch(/encryptionActive is set, and there are no keys/)
    expect(faults[2]).toMatch(/encryptionKeys \(SOJOURN_ENCRYPTION_KEYS\) is invalid; give id=key/)
    expect(faults[3]).toMatch(/encryptionKeys \(SOJOURN_ENCRYPTION_KEYS\) and encryptionKeysFile .* are both set/)
    expect(faults[4]).toMatch(/encryptionActive is b, and encryptionKeys has no such key/)
    for (const fault of faults) expect(fault).not.toContain('abab')
  })
})

describe('secrets', () => {
  const env = { SOJOURN_REGION: 'eu' }

  it('secrets come from the environment or from files, and the tokens file is read again on each use', () => {
    const tokensFile = file(`# who\napp:write:${TOKEN}\n`)
    const config = load({ env: { ...env, SOJOURN_SECRET_FILE: file(`${SECRET}\n`), SOJOURN_TOKENS_FILE: tokensFile } })
    expect(config.secret).toBe(SECRET)
    expect(new Tokens(config.readTokens()).check(TOKEN)).toEqual({ name: 'app', scope: 'write' })
    writeFileSync(tokensFile, `app:read:${TOKEN}-2`)
    expect(new Tokens(config.readTokens()).check(`${TOKEN}-2`)).toEqual({ name: 'app', scope: 'read' })
    writeFileSync(tokensFile, 'nonsense')
    expect(() => config.readTokens()).toThrow(/tokensFile: entry 1 is not name:scope:token/)
  })

  it('the subject key comes from the environment or from a file, and has no flag', () => {
    expect(load({ env }).subjectKey).toBeUndefined()
    expect(load({ env: { ...env, SOJOURN_SUBJECT_KEY: KEY } }).subjectKey).toBe(KEY)
    expect(load({ env: { ...env, SOJOURN_SUBJECT_KEY_FILE: file(`${KEY}\n`) } }).subjectKey).toBe(KEY)
    expect(load({ env, yaml: `subjectKeyFile: ${file(KEY)}` }).subjectKey).toBe(KEY)
    const wrong = [
      faultOf({ env, yaml: `subjectKey: ${KEY}` }),
      faultOf({ env: { ...env, SOJOURN_SUBJECT_KEY: KEY.slice(0, 15) } }),
      faultOf({ env: { ...env, SOJOURN_SUBJECT_KEY_FILE: file(KEY.slice(0, 15)) } }),
      faultOf({ env: { ...env, SOJOURN_SUBJECT_KEY: KEY, SOJOURN_SUBJECT_KEY_FILE: 'x' } }),
    ]
    expect(wrong[0]).toContain('is a secret: give it as SOJOURN_SUBJECT_KEY, or in the file that subjectKeyFile names')
    expect(wrong[1]).toContain('subjectKey (SOJOURN_SUBJECT_KEY) is invalid; give at least 16 characters')
    expect(wrong[2]).toContain('holds 15 characters; it must hold at least 16')
    for (const fault of wrong) expect(fault).not.toContain(KEY.slice(0, 15))
    expect(SETTINGS.find(({ path }) => path === 'subjectKey')).toMatchObject({ secret: true, flag: undefined })
  })

  it('secrets are rejected in the config file, which anyone may read', () => {
    const fault = faultOf({ env, yaml: `secret: ${SECRET}\ntokens: x:read:${TOKEN}` })
    expect(fault).toMatch(/secret .* is a secret: give it as SOJOURN_SECRET, or in the file that secretFile names/)
    expect(fault).toMatch(/tokens .* SOJOURN_TOKENS/)
    expect(fault).not.toContain(SECRET)
    expect(fault).not.toContain(TOKEN)
  })

  it('error messages about settings show no secrets', () => {
    const short = faultOf({ env: { ...env, SOJOURN_SECRET: 'geheim' } })
    expect(short).toContain('secret (SOJOURN_SECRET) is invalid; give at least 16 characters')
    const fromFile = faultOf({ env: { ...env, SOJOURN_SECRET_FILE: file('geheim') } })
    expect(fromFile).toContain('holds 6 characters; it must hold at least 16')
    const tokens = faultOf({ env: { ...env, SOJOURN_TOKENS: `app:root:geheim-${TOKEN}` } })
    expect(tokens).toContain('tokens (SOJOURN_TOKENS) is invalid; give name:scope:token')
    for (const fault of [short, fromFile, tokens]) expect(fault).not.toContain('geheim')
  })
})

it('[CFG-4] `sojourn settings` prints every setting and limit with its description, and the manual points to it', () => {
  const rows = settingsTable().split('\n').slice(2)
  expect(SETTINGS.map(({ path }) => path)).toEqual(
    expect.arrayContaining(['limits.maxPendingCommits', 'clients.limits.maxInFlight', 'events.retainFor']),
  )
  expect(SETTINGS.filter(({ about }) => about === '')).toEqual([])
  expect(SETTINGS.filter(({ env }, index) => !rows[index]?.includes(`\`${env}\``))).toEqual([])
  expect(readFileSync(join(ROOT, 'docs/reference/options.md'), 'utf8')).toContain('`sojourn settings`')
})

describe('tokens', () => {
  it('tokens can be configured in plain text or as a hash, each with its scope', () => {
    const text = `a:read:${TOKEN}-a, b:write:${TOKEN}-b # b:admin:nonsense\nc:admin:sha256:${hash('sha256', `${TOKEN}-c`, 'hex')}`
    const tokens = new Tokens(parseTokens(text))
    expect(tokens.size).toBe(3)
    expect(tokens.check(`${TOKEN}-a`)).toEqual({ name: 'a', scope: 'read' })
    expect(tokens.check(`${TOKEN}-b`)).toEqual({ name: 'b', scope: 'write' })
    expect(tokens.check(`${TOKEN}-c`)).toEqual({ name: 'c', scope: 'admin' })
    for (const wrong of ['', TOKEN, `${TOKEN}-d`, `${TOKEN}-a `, `sha256:${hash('sha256', `${TOKEN}-c`, 'hex')}`])
      expect(tokens.check(wrong)).toBeUndefined()
    tokens.replace(parseTokens(`a:read:${TOKEN}-new`))
    expect(tokens.check(`${TOKEN}-a`)).toBeUndefined()
    expect(tokens.check(`${TOKEN}-new`)).toBeDefined()
  })

  it('a name may have several tokens, each with its own scope', () => {
    const tokens = new Tokens(parseTokens(`a:read:${TOKEN} a:write:${TOKEN}2`))
    expect(tokens.check(TOKEN)).toEqual({ name: 'a', scope: 'read' })
    expect(tokens.check(`${TOKEN}2`)).toEqual({ name: 'a', scope: 'write' })
  })

  it.each([
    ['no scope', `a:${TOKEN}`, /entry 1 is not name:scope:token/],
    ['an unknown scope', `ok:read:${TOKEN} a:root:${TOKEN}`, /entry 2 has a scope that is not read, write, admin/],
    ['a bad name', `ä:read:${TOKEN}`, /entry 1 has a name/],
    ['a short token', 'a:read:short', /entry 1 has a token of fewer than 16 characters/],
    ['a malformed hash', `a:read:sha256:${TOKEN}`, /entry 1 has a hash/],
  ])('a token list with %s is rejected, and the error does not show the token', (_, text, says) => {
    expect(() => parseTokens(text)).toThrow(says)
    expect(() => parseTokens(text)).not.toThrow(TOKEN)
  })
})
