/** `sojourn serve` as a real process: startup, signals, exit codes and help. */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { listenError } from '@sojourn/net'
import { openReplica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { BIN, type ServerProcess, sojourn, startServerProcess } from '#support/processes/sojourn-process.js'
import { EVERYTHING } from '#support/runs.js'
import { until } from '#support/until.js'

const ADMIN = 'an-admin-token-of-the-tests'
const APP = 'a-client-token-of-the-tests'

const undo: (() => Promise<unknown>)[] = []
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step()
})

const directory = async (): Promise<string> => {
  const path = await mkdtemp(join(tmpdir(), 'sojourn-server-'))
  undo.push(() => rm(path, { recursive: true, force: true }))
  return path
}

const start = async (
  data: string,
  more: readonly string[] = [],
  env: NodeJS.ProcessEnv = { SOJOURN_TOKENS: `ops:admin:${ADMIN},app:write:${APP}` },
): Promise<ServerProcess> => {
  const child = await startServerProcess(
    ['--region', 'eu', '--data', data, '--clients-port', '0', '--admin-port', '0', ...more],
    env,
  )
  undo.push(() => {
    child.kill('SIGKILL')
    return child.ended
  })
  return child
}

const adminOf = ({ ports }: ServerProcess) => `http://127.0.0.1:${ports.admin}`
const connectTo = ({ ports }: ServerProcess) => connect({ url: `ws://127.0.0.1:${ports.clients}`, token: APP })

/** Returns a data directory with a session. An empty server with peers would not get ready without them. */
const usedDirectory = async (): Promise<string> => {
  const data = await directory()
  const server = await start(data)
  await using client = await connectTo(server)
  await client.create({})
  server.kill('SIGTERM')
  await server.ended
  return data
}

describe('[SRV-1] sojourn serve', () => {
  it('`sojourn serve` serves clients, and keeps their sessions across a restart', async () => {
    const data = await directory()
    const first = await start(data)
    const client = await connectTo(first)
    const { id } = await client.create({ user: 'ada' })
    await client.close()
    first.kill('SIGTERM')
    expect(await first.ended).toMatchObject({ code: 0, stderr: '' })
    const second = await start(data)
    const again = await connectTo(second)
    expect((await again.get(id))!.data).toEqual({ user: 'ada' })
    await again.close()
  })

  it.each([
    ['has lost its reader', 'pipe'],
    ['is on a full disk', '/dev/full'],
  ])('`sojourn serve` keeps running when its log %s', async (_, log) => {
    if (log !== 'pipe' && process.platform !== 'linux') return
    const port = await freePort()
    const args = ['serve', '--region', 'eu', '--data', await directory(), '--admin-port', String(port)]
    const child = spawn(process.execPath, [BIN, ...args], {
      env: { ...BARE_ENV, SOJOURN_TOKENS: `ops:admin:${ADMIN}` },
      stdio: ['ignore', log === 'pipe' ? log : openSync(log, 'w'), 'ignore'],
    })
    const ended = once(child, 'exit')
    child.stdout?.destroy()
    const isLive = () =>
      fetch(`http://127.0.0.1:${port}/livez`).then(
        ({ ok }) => ok,
        () => false,
      )
    const state = () => (child.exitCode === null ? isLive().then((live) => live && 'live') : 'ended')
    expect(await until(state, 'the server to answer')).toBe('live')
    child.kill('SIGTERM')
    expect(await ended).toEqual([0, null])
  })

  it('`sojourn serve` writes no id and no data to its log, and keeps no id on its disk', async () => {
    const data = await directory()
    const server = await start(data, ['--log-level', 'trace'])
    const client = await connectTo(server)
    const { id } = await client.create({ note: 'very-private' })
    await client.update(id, { more: 'also-private' })
    await client.increment(id, '/more').catch(() => {})
    await client.get(`${id}x`)
    const env = { SOJOURN_TOKEN: ADMIN, SOJOURN_ADMIN_URL: adminOf(server) }
    expect((await sojourn(['get', '-'], env, id)).stdout).toContain('very-private')
    await sojourn(['touch', '-', '--write', '7'], env, id)
    await sojourn(['end', '-'], env, id)
    const metrics = await (await fetch(`${adminOf(server)}/metrics`)).text()
    const status = await (await fetch(`${adminOf(server)}/status`)).text()
    await client.close()
    server.kill('SIGTERM')
    const { stdout } = await server.ended
    expect(stdout).toContain('"msg":"stopped"')
    for (const text of [stdout, metrics, status])
      for (const secret of [id, 'private', ADMIN, APP]) expect(text).not.toContain(secret)
    for (const entry of await readdir(join(data, 'store'), { recursive: true, withFileTypes: true }))
      if (entry.isFile()) expect((await readFile(join(entry.parentPath, entry.name))).includes(id)).toBe(false)
  })
})

describe('signals', () => {
  it('on SIGHUP, a server reloads its tokens and keeps running', async () => {
    const data = await directory()
    const file = join(data, 'tokens')
    await writeFile(file, `app:write:${APP}`)
    const server = await start(data, ['--tokens-file', file], {})
    const client = await connectTo(server)
    const { id } = await client.create({})
    await writeFile(file, `app:read:${APP}`)
    server.kill('SIGHUP')
    await until(() => server.stdout.includes('"tokens reloaded"'), 'the tokens')
    await expect(client.touch(id)).rejects.toThrow(/SCOPE_REFUSED/)
    await client.close()
  })

  it('a server that is told to stop answers the requests in flight and exits with 0', async () => {
    const data = await usedDirectory()
    const server = await start(data, ['--peers', 'us=null', '--links-port', '0', '--ready-peer-wait', '1ms']).catch(
      (error: Error) => error,
    )
    // A region with peers needs a secret; the mistake is reported.
    expect(String(server)).toContain('secret is not set')

    await writeFile(join(data, 'secret'), 'a secret of the tests')
    const good = await start(data, [
      ...['--peers', 'us=null', '--links-port', '0', '--ready-peer-wait', '1ms'],
      ...['--secret-file', join(data, 'secret')],
    ])
    const client = await connectTo(good)
    const { id } = await client.create({ n: 0 })
    // Waits for a region that is down: the call is in progress until its timeout.
    const waiting = client.increment(id, '/n', 1, { write: 'all', timeout: '700ms' }).catch((error: unknown) => error)
    await until(async () => {
      const status = (await (await fetch(`${adminOf(good)}/status`)).json()) as { clients: { inFlight: number } }
      return status.clients.inFlight === 1
    }, 'the write to wait')
    good.kill('SIGTERM')
    expect(await waiting).toMatchObject({ code: 'QUORUM_UNMET', mayHaveApplied: true })
    expect(await good.ended).toMatchObject({ code: 0, stderr: '' })
    await client.close()
  })

  it.each([
    ['SIGTERM', 143],
    ['SIGINT', 130],
  ] as const)('a stopping server exits immediately on a second signal (%s), with code %i', async (signal, code) => {
    const data = await usedDirectory()
    await writeFile(join(data, 'secret'), 'a secret of the tests')
    const server = await start(data, [
      ...['--peers', 'us=null', '--links-port', '0', '--ready-peer-wait', '1ms'],
      ...['--secret-file', join(data, 'secret')],
    ])
    const client = await connectTo(server)
    const { id } = await client.create({ n: 0 })
    const waiting = client.increment(id, '/n', 1, { write: 'all', timeout: '60s' }).catch(() => {})
    await until(async () => {
      const status = (await (await fetch(`${adminOf(server)}/status`)).json()) as { clients: { inFlight: number } }
      return status.clients.inFlight === 1
    }, 'the write to wait')
    server.kill('SIGTERM')
    await until(() => server.stdout.includes('"stopping"'), 'the server to have heard')
    expect((await fetch(`${adminOf(server)}/readyz`)).status).toBe(503)
    expect((await fetch(`${adminOf(server)}/livez`)).status).toBe(200)
    server.kill(signal)
    expect((await server.ended).code).toBe(code)
    await client.close()
    await waiting
  })

  it.skipIf(spawnSync('prlimit', ['--version']).error !== undefined)(
    'a server stops cleanly even if its disk is full, and keeps acknowledged writes',
    async () => {
      const data = await directory()
      const server = await start(data)
      const client = await connectTo(server)
      const { id } = await client.create({ user: 'ada' })
      // From now on files cannot grow.
      spawnSync('prlimit', ['--pid', String(server.pid), '--fsize=1'])
      await expect(client.create({ user: 'bob' })).rejects.toMatchObject({ code: 'STORE_FAILED' })
      server.kill('SIGTERM')
      const { code, stdout } = await server.ended
      await client.close()
      expect(stdout).not.toContain('"unexpected"')
      expect([0, 3]).toContain(code)
      const again = await connectTo(await start(data))
      expect((await again.get(id))!.data).toEqual({ user: 'ada' })
      await again.close()
    },
  )

  it('a stopping server aborts requests in flight after shutdownTimeout, and exits with 6', async () => {
    const data = await usedDirectory()
    await writeFile(join(data, 'secret'), 'a secret of the tests')
    const server = await start(data, [
      ...['--peers', 'us=null', '--links-port', '0', '--ready-peer-wait', '1ms'],
      ...['--secret-file', join(data, 'secret'), '--shutdown-timeout', '1ms'],
    ])
    const client = await connectTo(server)
    const { id } = await client.create({ n: 0 })
    const waiting = client.increment(id, '/n', 1, { write: 'all', timeout: '60s' }).catch((error: unknown) => error)
    server.kill('SIGTERM')
    expect((await server.ended).code).toBe(6)
    await client.close()
    await waiting
  })
})

describe('startup failures', () => {
  if (EVERYTHING)
    it('a server that cannot start says why, and exits with 2 for a setting, 3 for the store and 4 for an address', async () => {
      const data = await usedDirectory()
      const args = ['serve', '--region', 'eu', '--admin-port', '0']
      expect(await sojourn([...args, '--fsync', 'x'])).toMatchObject({
        code: 2,
        stderr: expect.stringContaining('fsync (--fsync) is "x"; give one of'),
      })
      expect((await sojourn([...args, '--secret', 'x'.repeat(16)])).stderr).toContain("unknown option '--secret'")
      expect((await sojourn([...args, '--nonsense'])).code).toBe(2)

      const embedded = await openReplica({ region: 'eu', location: join(data, 'store') })
      expect(await sojourn([...args, '--data', data])).toMatchObject({
        code: 3,
        stderr: expect.stringContaining('STORE_LOCKED'),
      })
      await embedded.close()
      await writeFile(join(data, 'members.json'), '{')
      expect(await sojourn([...args, '--data', data])).toMatchObject({
        code: 3,
        stderr: expect.stringContaining('members.json is damaged'),
      })
      await writeFile(join(data, 'file'), '')
      expect(await sojourn([...args, '--data', join(data, 'file')])).toMatchObject({ code: 3 })

      const taken = createServer().listen(0, '127.0.0.1')
      await until(() => taken.address(), 'the port')
      const { port } = taken.address() as AddressInfo
      undo.push(async () => taken.close())
      const clash = ['--data', ':memory:', '--ready-peer-wait', '1ms']
      for (const name of ['admin', 'links', 'clients']) {
        const ended = await sojourn(
          ['serve', '--region', 'eu', '--admin-port', '0', ...clash, `--${name}-port`, String(port)],
          {
            SOJOURN_SECRET: 'a secret of the tests',
            SOJOURN_TOKENS: `ops:admin:${ADMIN}`,
          },
        )
        expect(ended.code, name).toBe(4)
        expect(`${ended.stderr}${ended.stdout}`).toMatch(
          new RegExp(`${name}: cannot listen on 127.0.0.1:${port} \\(EADDRINUSE\\): .*Choose another port`),
        )
      }

      const nowhere = ['serve', '--region', 'eu', '--data', ':memory:', '--ready-peer-wait', '1ms']
      for (const [args, says] of [
        // An address reserved for documentation, and a name that never exists.
        [
          ['--admin-host', '203.0.113.7', '--admin-port', '0'],
          'admin: cannot listen on 203.0.113.7:0 (EADDRNOTAVAIL): this machine has no such address',
        ],
        [['--admin-host', 'nowhere.invalid', '--admin-port', '0'], 'admin: cannot listen on nowhere.invalid:0 (E'],
      ] as const)
        expect(await sojourn([...nowhere, ...args])).toMatchObject({ code: 4, stderr: expect.stringContaining(says) })
    })

  it('a server that cannot listen on an address suggests a remedy for each kind of error', () => {
    const at = { name: 'links', option: 'links.port', host: '::1', port: 80 }
    const says = (code: string) => listenError(at, Object.assign(new Error(code), { code })).message
    expect(says('EACCES')).toBe(
      'INVALID_OPTION: links: cannot listen on [::1]:80 (EACCES): this process may not use the port. Choose one above 1023, or 0 for any free one',
    )
    expect(says('EADDRINUSE')).toContain('uses the port. Choose another port')
    expect(says('EADDRNOTAVAIL')).toContain('0.0.0.0 or :: for all')
    expect(says('EMFILE')).toContain('choose another address')
  })
})

it.each(['serve', 'config check'])('[CFG-4] `%s --help` shows only the common settings', async (command) => {
  const run = (...flags: string[]) => sojourn([...command.split(' '), ...flags])
  const { stdout, code } = await run('--help')
  expect(code).toBe(0)
  for (const flag of ['config', 'region', 'peers', 'consistency-write', 'clients-port', 'help-all'])
    expect(stdout).toContain(` --${flag} `)
  for (const callers of ['other regions', 'apps', 'operators']) expect(stdout).toContain(`The port for ${callers}`)
  expect(stdout).not.toContain('--purge-grace')
  expect((await run('--help', '--help-all')).stdout).toContain('--purge-grace')
  expect((await run('--purge-grase')).stderr).toContain('did you mean --purge-grace?')
})

it('[CFG-4] the full help lists every setting, variable and command', async () => {
  const { stdout, code } = await sojourn(['serve', '--help-all'])
  const { stdout: reference } = await sojourn(['settings'])
  expect(code).toBe(0)
  const variables = [...reference.matchAll(/`(SOJOURN_\w+)`/g)].map((match) => match[1]!)
  expect(variables.length).toBeGreaterThan(70)
  for (const name of variables) expect(stdout).toMatch(new RegExp(`\\b${name}\\b`))
  for (const path of [...reference.matchAll(/`([a-z]\w*(?:\.\w+)*)`<br>/g)].map((match) => match[1]!)) {
    const flag = `--${path.replaceAll('.', '-').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
    expect(stdout).toMatch(new RegExp(`  ${flag} `))
  }
  for (const word of ['SIGTERM', 'SIGHUP', 'Exit codes', '--config']) expect(stdout).toContain(word)
  const root = await sojourn(['--help'])
  for (const command of ['serve', 'status', 'top', 'get', 'end', 'touch', 'verify', 'backup', 'restore', 'region'])
    expect(root.stdout).toMatch(new RegExp(`^  ${command} `, 'm'))
})
