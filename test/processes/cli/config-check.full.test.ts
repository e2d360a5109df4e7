/** `sojourn config check`: the errors that `serve` would report for the same settings, without starting anything. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { CertificateDirectory } from '#support/regions/certificates.js'

const SECRET = 'a-secret-of-the-tests'
const TOKEN = 'a-token-of-the-tests-that-is-long-enough'
const KEY = 'a-key-of-subjects-of-the-tests'

let directory = ''
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-check-'))
})
afterAll(() => rm(directory, { recursive: true }))

const file = async (name: string, text: string): Promise<string> => {
  await writeFile(join(directory, name), text)
  return join(directory, name)
}

const check = (args: readonly string[], env: NodeJS.ProcessEnv = {}) => sojourn(['config', 'check', ...args], env)

describe('sojourn config check', () => {
  it('`config check` shows each effective setting and its source, with flags over the environment over the file', async () => {
    const yaml = await file(
      'good.yaml',
      'region: eu\nfsync: always\nlinks: { port: 1, heartbeat: 2s }\npeers: { us: wss://me:pass@us:1 }\n',
    )
    const env = { SOJOURN_SECRET: SECRET, SOJOURN_LINKS_PORT: '2', SOJOURN_CONFIG: yaml }
    const { code, stdout, stderr } = await check(['--links-timeout', '90s'], env)
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' })
    const row = (path: string) =>
      stdout
        .split('\n')
        .find((line) => line.startsWith(`${path} `))
        ?.split(/ {2,}/)
    expect(row('region')).toEqual(['region', 'eu', yaml])
    expect(row('links.port')).toEqual(['links.port', '2', 'SOJOURN_LINKS_PORT'])
    expect(row('links.timeout')).toEqual(['links.timeout', '90s', '--links-timeout'])
    expect(row('links.heartbeat')).toEqual(['links.heartbeat', '2s', yaml])
    expect(row('session.maxLifetime')).toEqual(['session.maxLifetime', '30d', 'default'])
    expect(row('clients.port')).toEqual(['clients.port', '–', '–'])
    expect(row('secret')).toEqual(['secret', 'set, and not shown', 'SOJOURN_SECRET'])
    expect(row('peers')).toEqual(['peers', 'us=wss://…@us:1', yaml])
    expect(stdout).not.toContain(SECRET)
    expect(stdout).not.toContain('pass')
  })

  it('`config check` prints JSON with --json, and only the settings that were set with --given', async () => {
    const tokens = `app:write:${TOKEN}`
    const env = { SOJOURN_REGION: 'eu', SOJOURN_TOKENS: tokens, SOJOURN_SUBJECT_KEY: KEY, SOJOURN_REGIO: 'x' }
    const { code, stdout } = await check(['--given', '--json', '--clients-port', '0'], env)
    expect(code).toBe(0)
    for (const secret of [TOKEN, KEY]) expect(stdout).not.toContain(secret)
    expect(JSON.parse(stdout)).toEqual({
      valid: true,
      settings: {
        region: { value: 'eu', from: 'SOJOURN_REGION' },
        subjectKey: { value: 'set, and not shown', from: 'SOJOURN_SUBJECT_KEY' },
        tokens: { value: 'set, and not shown', from: 'SOJOURN_TOKENS' },
        'clients.port': { value: 0, from: '--clients-port' },
      },
      warnings: ['SOJOURN_REGIO: no setting has this variable; did you mean SOJOURN_REGION?'],
    })
  })

  it('`config check` prints the same warnings as serve', async () => {
    await using certificates = await CertificateDirectory.open()
    const { certFile, keyFile, caFile } = await certificates.issue('eu', { clientAuth: false })
    const tls = ['--links-tls-cert-file', certFile, '--links-tls-key-file', keyFile, '--links-tls-ca-file', caFile]
    const args = [
      ...['--region', 'eu', '--links-tls-require-client-certificate', 'true', '--clients-port', '0'],
      ...['--memory', '99999GB'],
    ]
    const env = {
      SOJOURN_SUBJECT_KEY: `"${KEY}"`,
      SOJOURN_CLIENTS_HOST: '0.0.0.0',
      SOJOURN_ADMIN_HOST: '0.0.0.0',
      SOJOURN_TOKENS: `app:write:${TOKEN}`,
    }
    const { code, stdout, stderr } = await check([...args, ...tls], env)
    expect(code).toBe(0)
    expect(stderr.trim().split('\n')).toEqual([
      expect.stringMatching(/^sojourn: admin listens beyond this machine without TLS/),
      expect.stringMatching(/^sojourn: subjectKey has spaces or quotes around it/),
      expect.stringMatching(/^sojourn: memory is \d+ MB, so this process can need/),
      expect.stringMatching(/^sojourn: links\.tls\.certFile: .* only the extended key usage serverAuth/),
    ])
    expect(stdout + stderr).not.toContain(KEY)
  })

  it('`config check` reports all errors as serve does, and exits with 2', async () => {
    const yaml = await file('bad.yaml', 'fsync: soon\nclients: { prot: 1 }\n')
    const env = { SOJOURN_LINKS_PORT: 'x', SOJOURN_SECRET: 'geheim' }
    const [checked, served, json] = await Promise.all([
      check(['--config', yaml], env),
      sojourn(['serve', '--config', yaml], env),
      check(['--config', yaml, '--json'], env),
    ])
    expect(checked).toEqual({ ...served, code: 2 })
    expect(checked.stdout).toBe('')
    const faults = [
      `clients.prot (${yaml}) is not a setting; did you mean clients.port?`,
      'region is not set; give ',
      'secret (SOJOURN_SECRET) is invalid; give at least 16 characters',
      `fsync (${yaml}) is "soon"; give one of always, everysec, never`,
      'links.port (SOJOURN_LINKS_PORT) is "x"; give ',
    ]
    for (const fault of faults) expect(checked.stderr).toContain(fault)
    expect(json).toMatchObject({ code: 2, stderr: '' })
    const answer = JSON.parse(json.stdout)
    expect(answer).toEqual({
      valid: false,
      faults: faults.map((fault) => expect.stringContaining(fault)),
      warnings: [],
    })
    for (const text of [checked.stderr, json.stdout]) expect(text).not.toContain('geheim')
  })

  it('`config check` also reads the files of secrets, tokens and certificates', async () => {
    const nothing = join(directory, 'nothing')
    const wrong = await file('wrong.pem', 'no certificate')
    const cases: [args: string[], says: string][] = [
      [['--secret-file', nothing], 'secretFile is'],
      [['--clients-port', '0', '--tokens-file', nothing], 'tokensFile is'],
      [['--clients-port', '0'], 'tokens is not set'],
      [['--admin-tls-cert-file', wrong, '--admin-tls-key-file', wrong], 'admin.tls'],
      [['--config', nothing], 'config is'],
    ]
    for (const [args, says] of cases)
      expect(await check(['--region', 'eu', ...args]), args.join(' ')).toMatchObject({
        code: 2,
        stdout: '',
        stderr: expect.stringContaining(says),
      })
  })

  it('`config check` reports errors in all files, port conflicts and contradictory limits at once', async () => {
    const nothing = join(directory, 'nothing')
    const wrong = await file('wrong.pem', 'no certificate')
    const files = ['--secret-file', nothing, '--encryption-keys-file', nothing, '--tokens-file', nothing]
    const tls = ['--admin-tls-cert-file', wrong, '--admin-tls-key-file', wrong]
    const { code, stderr } = await check(['--region', 'eu', ...files, ...tls])
    expect(code).toBe(2)
    for (const says of ['secretFile is', 'encryptionKeysFile is', 'tokensFile is', 'admin.tls'])
      expect(stderr).toContain(says)
    const yaml = await file('together.yaml', 'limits: { maxSessionBytes: 1000000 }\n')
    const together = await check(
      ['--region', 'eu', '--config', yaml, '--admin-port', '7500', '--clients-port', '7500'],
      { SOJOURN_TOKENS: `app:write:${TOKEN}`, SOJOURN_CLIENTS_HOST: '127.0.0.1' },
    )
    expect(together.stderr).toMatch(/clients\.port and admin\.port are both 7500/)
    expect(together.stderr).toMatch(/limits\.maxRecordBytes .*at least twice limits\.maxSessionBytes/)
  })
})
