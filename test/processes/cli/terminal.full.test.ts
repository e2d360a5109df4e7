/** The output of commands on a terminal, in a pipe, and in a closed pipe. */

import { spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf } from '#support/processes/child-output.js'
import { BIN, sojourn, startSojourn } from '#support/processes/sojourn-process.js'
import { HAS_TERMINAL, sojournOnTerminal } from '#support/processes/terminal.js'
import { openServers, type Server, TOKENS } from '#support/regions/servers.js'
import { until } from '#support/until.js'

const ESCAPE = '\u001b'
const envOf = (server: Server): NodeJS.ProcessEnv => ({
  SOJOURN_ADMIN_URL: server.url('admin'),
  SOJOURN_TOKEN: TOKENS.admin,
})

let directory = ''
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-terminal-'))
})
afterAll(() => rm(directory, { recursive: true }))

describe.skipIf(!HAS_TERMINAL)(`on a terminal${HAS_TERMINAL ? '' : ' (skipped: no script(1) of util-linux)'}`, () => {
  it('states are coloured on a terminal unless NO_COLOR is set, and in a pipe only if FORCE_COLOR is set', async () => {
    await using servers = await openServers(['eu'])
    const env = envOf(servers.get('eu'))
    const green = `${ESCAPE}[32mready${ESCAPE}[39m`
    expect((await sojournOnTerminal(['status'], env)).stdout).toContain(green)
    expect((await sojournOnTerminal(['status'], { ...env, NO_COLOR: '1' })).stdout).not.toContain(ESCAPE)
    expect((await sojourn(['status'], env)).stdout).not.toContain(ESCAPE)
    expect((await sojourn(['status'], { ...env, FORCE_COLOR: '1' })).stdout).toContain(green)
    expect((await sojourn(['status', '--json'], { ...env, FORCE_COLOR: '1' })).stdout).not.toContain(ESCAPE)
    expect((await sojourn(['--help'], { ...env, FORCE_COLOR: '1' })).stdout).toContain(`${ESCAPE}[1mUsage:`)
    expect((await sojourn(['--help'], env)).stdout).not.toContain(ESCAPE)
  })

  it('end --all asks a person first, but not a script', async () => {
    await using servers = await openServers(['eu'])
    const env = envOf(servers.get('eu'))
    await using client = await connect({ url: servers.get('eu').url('clients'), token: TOKENS.admin })
    const outcomeOf = async (run: () => ReturnType<typeof sojournOnTerminal>) => {
      const { handle } = await client.create({})
      const { code, stdout, stderr } = await run()
      return { code, asked: (stdout + stderr).includes('[y/N]'), isLive: await client.isLive(handle) }
    }
    const args = ['end', '--all']
    for (const typed of ['no\n', '\n', ''])
      expect(await outcomeOf(() => sojournOnTerminal(args, env, typed))).toEqual({
        code: 1,
        asked: true,
        isLive: true,
      })
    expect(await outcomeOf(() => sojournOnTerminal(args, env, 'y\n'))).toEqual({
      code: 0,
      asked: true,
      isLive: false,
    })
    for (const script of [
      () => sojourn(args, env),
      () => sojournOnTerminal([...args, '--yes'], env),
      () => sojournOnTerminal([...args, '--json'], env),
      () => sojournOnTerminal(args, { ...env, CI: 'true' }),
    ])
      expect(await outcomeOf(script)).toEqual({ code: 0, asked: false, isLive: false })
  }, 120_000)

  it('status --watch redraws the screen, but appends each update in a pipe', async () => {
    await using servers = await openServers(['eu'])
    const env = envOf(servers.get('eu'))
    const args = ['status', '--watch', '--times', '3', '--interval', '1ms']
    const clear = `${ESCAPE}[H${ESCAPE}[2J`
    const shown = await sojournOnTerminal(args, env)
    expect(shown.code).toBe(0)
    expect(shown.stdout.split(clear)).toHaveLength(4)
    // On a terminal that cannot redraw lines, and in a pipe, each update is printed below the last.
    expect((await sojournOnTerminal(args, { ...env, TERM: 'dumb' })).stdout).not.toContain(ESCAPE)
    const piped = await sojourn(args, env)
    expect(piped.stdout).not.toContain(ESCAPE)
    expect(piped.stdout.match(/^REGION /gm)).toHaveLength(3)
    const lines = (await sojourn([...args, '--json'], env)).stdout.trim().split('\n')
    expect(lines.map((line) => JSON.parse(line).regions.eu.ready)).toEqual([true, true, true])
    expect(await sojourn(['status', '--times', '2'], env)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('--times needs --watch'),
    })
  })

  it('backup, restore and verify show progress on one line and clear it, unless --quiet is given', async () => {
    await using servers = await openServers(['eu'])
    const client = await connect({ url: servers.get('eu').url('clients'), token: TOKENS.write })
    await client.create({ a: 1 })
    await client.close()
    const env = envOf(servers.get('eu'))
    const copy = join(directory, 'copy')
    const cleared = `\r${ESCAPE}[K`
    const backup = await sojournOnTerminal(['backup', copy], env)
    expect(backup.code).toBe(0)
    expect(backup.stdout).toMatch(/copy: \d+\.\d MB copied/)
    // Text after the cleared line stands alone.
    expect(backup.stdout.split(cleared).at(-1)).toMatch(/^\S+copy: \d+ rows of "eu", \d+ bytes\r\n$/)
    const restore = (data: string, ...more: string[]) =>
      sojournOnTerminal(['restore', copy, '--region', 'eu', '--data', join(directory, data), ...more], env)
    expect((await restore('one')).stdout).toMatch(/copy: 100 % checked/)
    for (const quiet of [
      await restore('two', '--quiet'),
      await sojournOnTerminal(['backup', join(directory, 'again'), '--quiet'], env),
    ]) {
      expect(quiet.code).toBe(0)
      expect(quiet.stdout).not.toContain('\r\u001b')
      expect(quiet.stdout.trim().split('\n')).toHaveLength(1)
    }
    // An error stands alone too.
    const refused = await restore('one')
    expect(refused).toMatchObject({ code: 2, stdout: expect.stringContaining('exists already') })
  })
})

it('status --watch keeps running and reports the error when the server stops answering', async () => {
  await using servers = await openServers(['eu'])
  const env = { ...envOf(servers.get('eu')) }
  const watching = startSojourn(['status', '--watch', '--json', '--interval', '10ms'], env)
  await until(() => watching.stdout.includes('"ready":true'), 'a look')
  await servers.stop('eu')
  await until(() => watching.stdout.includes('{"error":"UNAVAILABLE: '), 'a look at nobody')
  watching.kill('SIGINT')
  expect(await watching.ended).toMatchObject({ code: null, stderr: '' })
  const none = await sojourn(['status', '--watch', '--interval', '10ms'], env)
  expect(none).toMatchObject({ code: 5, stdout: '', stderr: expect.stringContaining('cannot be reached') })
})

it('in a pipe, a long command writes plain progress lines to standard error, unless --quiet is given', async () => {
  await using servers = await openServers(['eu', 'us'])
  const client = await connect({ url: servers.get('eu').url('clients'), token: TOKENS.write })
  await servers.settled()
  servers.link('eu').cut()
  servers.link('us').cut()
  await client.create({ a: 1 })
  await client.close()
  const urls = (['eu', 'us'] as const).map((name) => servers.get(name).url('admin')).join(',')
  const env = { SOJOURN_TOKEN: TOKENS.admin, SOJOURN_ADMIN_URL: urls }
  const [colored, quiet] = await Promise.all([
    sojourn(['verify', '--wait', '7s'], env),
    sojourn(['verify', '--wait', '7s', '--quiet', '--json'], env),
  ])
  expect(colored).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^1 record differs; looking again for [1-7] s\n$/),
  })
  expect(quiet).toMatchObject({ code: 1, stderr: '' })
  expect(JSON.parse(quiet.stdout)).toMatchObject({ agree: false, differ: [{ versions: { eu: expect.any(String) } }] })
})

it('a command exits normally if its pipe is closed after the first line', async () => {
  await using servers = await openServers(['eu'])
  const env = { ...BARE_ENV, ...envOf(servers.get('eu')) }
  const sojournCommand = `"${process.execPath}" "${BIN}"`
  for (const command of [
    'serve --help',
    'settings',
    'config check --region eu',
    'top --interval 1ms',
    'status --watch --interval 1ms',
    'completion zsh',
  ]) {
    const script = `set -o pipefail; ${sojournCommand} ${command} | head -1`
    const child = spawn('bash', ['--norc', '-c', script], { env })
    const { code, stdout, stderr } = await outputOf(child).ended
    expect({ code, stderr }, command).toEqual({ code: 0, stderr: '' })
    expect(stdout.trim().split('\n'), command).toHaveLength(1)
  }
})

it('a usage error suggests the closest name and points to --help', async () => {
  const cases: [args: string[], says: string, where: string][] = [
    [['statsu'], "unknown command 'statsu'; did you mean status?", '`sojourn --help`'],
    [['region', 'ad', 'x', 'null'], "unknown command 'ad'; did you mean add?", '`sojourn region --help`'],
    [['status', '--wach'], "unknown option '--wach'; did you mean --watch?", '`sojourn status --help`'],
    [
      ['config', 'check', '--client-port', '1'],
      "unknown option '--client-port'; did you mean --clients-port?",
      '`sojourn config check --help`',
    ],
    [['top', '--times'], 'argument missing', '`sojourn top --help`'],
    [['backup'], "missing required argument 'file'", '`sojourn backup --help`'],
    [['settings', 'all'], 'too many arguments', '`sojourn settings --help`'],
  ]
  await Promise.all(
    cases.map(async ([args, says, where]) => {
      const { code, stdout, stderr } = await sojourn(args)
      expect({ code, stdout }, args.join(' ')).toEqual({ code: 2, stdout: '' })
      expect(stderr).toContain(`sojourn: `)
      expect(stderr).toContain(says)
      expect(stderr).toContain(`${where} shows the commands and flags.`)
    }),
  )
})
