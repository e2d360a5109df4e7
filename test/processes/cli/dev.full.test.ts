/** `sojourn dev`: real servers on one machine, each in its own process. */

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import type { RecentSession } from '@sojourn/wire'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf } from '#support/processes/child-output.js'
import { BIN, type SojournProcess, sojourn, sojournUnread, startSojourn } from '#support/processes/sojourn-process.js'
import { until } from '#support/until.js'

interface Guide {
  readonly directory: string
  readonly console: string
  readonly demo: string
  readonly isTemporary: boolean
  readonly tokens: { readonly app: string; readonly ops: string }
  readonly regions: { readonly [name: string]: { clients: string; admin: string; links: string; pid: number } }
}

let directory = ''
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-dev-test-'))
})
afterAll(() => rm(directory, { recursive: true }))

const started: SojournProcess[] = []
afterEach(async () => {
  for (const each of started.splice(0)) {
    each.kill('SIGTERM')
    await each.ended
  }
})

/** Starts a cluster whose temporary directories are inside this test's own. */
const dev = (args: readonly string[], env: NodeJS.ProcessEnv = {}): SojournProcess => {
  const child = startSojourn(['dev', ...args], { TMPDIR: directory, ...env })
  started.push(child)
  return child
}

const guideOf = async (child: SojournProcess): Promise<Guide> => {
  let isOver = false
  void child.ended.then(() => {
    isOver = true
  })
  await until(() => child.stdout.includes('\n') || isOver, 'the cluster to be ready')
  if (isOver) throw new Error(JSON.stringify(await child.ended))
  return JSON.parse(child.stdout)
}

/** A cluster whose standard input stays open. */
const typedInto = async (args: readonly string[]) => {
  const child = spawn(process.execPath, [BIN, 'dev', '--json', ...args], {
    env: { ...BARE_ENV, TMPDIR: directory },
  })
  const output = outputOf(child)
  let answers = ''
  child.stderr.on('data', (chunk: Buffer) => {
    answers += chunk.toString()
  })
  onTestFinished(async () => {
    child.kill('SIGTERM')
    await output.ended
  })
  await until(() => output.stdout.includes('\n'), 'the cluster to be ready')
  const type = async (line: string, answer: string) => {
    const { length } = answers
    child.stdin.write(`${line}\n`)
    await until(
      () => answers.includes(answer, length),
      () => `"${answer}" in ${answers}`,
    )
  }
  return { child, output, guide: JSON.parse(output.stdout) as Guide, type, answers: () => answers }
}

const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

const gone = (guide: Guide) =>
  until(() => Object.values(guide.regions).every(({ pid }) => !isAlive(pid)), 'the regions to be gone')

describe('sojourn dev', () => {
  it('`sojourn dev` runs a server per region with generated secrets, prints their addresses, and cleans up on exit', async () => {
    const child = dev(['--regions', '3', '--json'])
    const guide = await guideOf(child)
    expect(Object.keys(guide.regions)).toEqual(['eu', 'us', 'ap'])
    expect(guide).toMatchObject({ isTemporary: true, directory: expect.stringContaining(directory) })
    for (const page of [guide.console, guide.demo]) expect(await (await fetch(page)).text()).toContain('<title>')
    const { eu, us } = guide.regions
    const here = await connect({ url: eu!.clients, token: guide.tokens.app })
    const there = await connect({ url: us!.clients, token: guide.tokens.app })
    const { id } = await here.create({ user: 'ada' }, { write: 'all' })
    expect((await there.get(id))!.data).toEqual({ user: 'ada' })
    await here.close()
    await there.close()
    const env = { SOJOURN_ADMIN_URL: eu!.admin, SOJOURN_TOKEN: guide.tokens.ops }
    const status = JSON.parse((await sojourn(['status', '--json'], env)).stdout)
    for (const region of ['eu', 'us', 'ap']) {
      expect(status.regions[region], region).toMatchObject({ ready: true, replica: { sessions: 1 } })
      for (const link of Object.values(status.regions[region].replica.links))
        expect(link).toMatchObject({ state: 'live' })
    }
    // An app's token does not open the admin listener.
    expect((await sojourn(['get', 'x'], { ...env, SOJOURN_TOKEN: guide.tokens.app })).code).toBe(5)
    // Only the owner can read the directory and its files; tokens are only in the files named after them.
    expect((await stat(guide.directory)).mode & 0o077).toBe(0)
    for (const name of (await readdir(guide.directory)).filter((each) => /\.yaml$|^tokens$/.test(each)))
      expect(await readFile(join(guide.directory, name), 'utf8')).not.toContain(guide.tokens.app)
    child.kill('SIGINT')
    expect(await child.ended).toMatchObject({ code: 0, stderr: '' })
    await gone(guide)
    expect(existsSync(guide.directory)).toBe(false)
  })

  it('`sojourn dev` keeps data, ports and tokens in the --data directory, and locks it', async () => {
    const data = join(directory, 'kept')
    const first = dev(['--regions', 'north,south', '--data', data, '--json'])
    const before = await guideOf(first)
    const client = await connect({ url: before.regions.north!.clients, token: before.tokens.app })
    const { id } = await client.create({ n: 1 })
    await client.close()
    const second = await sojourn(['dev', '--regions', 'north,south', '--data', data])
    expect(second).toMatchObject({ code: 3, stderr: expect.stringContaining('STORE_LOCKED') })
    first.kill('SIGTERM')
    expect((await first.ended).code).toBe(0)

    const again = dev(['--regions', 'north,south', '--data', data])
    await until(() => again.stdout.includes('Ctrl-C'), 'the cluster to be ready')
    // For people: addresses, and lines to copy.
    const { north, south } = before.regions
    const line = `const sessions = await connect({ urls: ['${south!.clients}', '${north!.clients}'], token: '${before.tokens.app}' }) // in south`
    for (const part of [
      "import { connect } from 'sojourn'",
      line,
      `export SOJOURN_ADMIN_URL=${north!.admin} SOJOURN_TOKEN=${before.tokens.ops}`,
      `${data} keeps their data`,
    ])
      expect(again.stdout).toContain(part)
    const home = await connect({ url: south!.clients, token: before.tokens.app })
    expect((await home.get(id))!.data).toEqual({ n: 1 })
    await home.close()
  })

  it('`sojourn dev` keeps the other regions running when one exits, and exits when the last one does', async () => {
    const { child, output, guide, type, answers } = await typedInto(['--regions', '2'])
    process.kill(guide.regions.us!.pid, 'SIGKILL')
    await until(() => answers().includes('us ended by SIGKILL. "start us" brings it back'), 'the report')
    await type('help', 'Now: eu running, us ended.')
    child.stdin.end()
    process.kill(guide.regions.eu!.pid, 'SIGKILL')
    const { code, stderr } = await output.ended
    expect(code).toBe(7)
    expect(stderr).toContain('sojourn: region "eu" ended by SIGKILL. All regions were stopped.')
    expect(existsSync(guide.directory)).toBe(false)
  })

  it('`sojourn dev` can disconnect, reconnect, stop and start a region while sample visitors use all regions', async () => {
    const { child, output, guide, type } = await typedInto(['--regions', '2', '--visitors'])
    const ask = async (region: string, path: string, body?: object) => {
      const request = { headers: { authorization: `Bearer ${guide.tokens.ops}` }, body: JSON.stringify(body) }
      const answer = await fetch(guide.regions[region]!.admin + path, { ...request, method: body ? 'POST' : 'GET' })
      return JSON.parse(await answer.text())
    }
    const shopsIn = (region: string) =>
      until(async () => {
        const { sessions } = await ask('eu', '/recent', { limit: 200 })
        const user = sessions.find((each: RecentSession) => each.region === region && each.subject)
        return user && (await ask('eu', '/inspect', { handle: user.handle })).data?.['/locale']
      }, `a user of ${region}, with visible data`)
    for (const region of ['eu', 'us']) await shopsIn(region)

    const us = await connect({ url: guide.regions.us!.clients, token: guide.tokens.app })
    await type('cut us', 'us is cut off')
    const { handle } = await us.create({})
    await us.close()
    const stateIn = async (region: string) => (await ask(region, '/inspect', { handle })).state
    await until(async () => (await ask('eu', '/status')).replica.links.us.state === 'down', 'the link to be down')
    expect(await stateIn('eu')).toBe('unknown')
    await type(' Heal  "us" ', 'us links')
    await until(async () => (await stateIn('eu')) === 'live', 'the session to arrive')

    await type('stop us', 'us has stopped')
    expect([isAlive(guide.regions.us!.pid), await stateIn('eu')]).toEqual([false, 'live'])
    await type('cut us', 'us is not running')
    await type('stop mars', 'There is no region "mars". Give one of eu, us.')
    await type('start us\nkill us\nrestart us\nstart us', 'us is already running')
    expect(await stateIn('us')).toBe('live')
    await until(async () => JSON.stringify(await ask('us', '/activity')).includes('"touch"'), 'visitors to return')
    child.kill('SIGINT')
    expect((await output.ended).code).toBe(0)
    expect(existsSync(guide.directory)).toBe(false)
  })

  it.each([
    [[], true],
    [['--idle'], false],
  ])('`sojourn dev` runs sample visitors unless --idle is given: %j gives %s', async (args, hasVisitors) => {
    const child = dev(['--regions', '1', ...args])
    await until(() => child.stdout.includes('Ctrl-C'), 'the cluster to be ready')
    const [, admin, token] = /SOJOURN_ADMIN_URL=(\S+) SOJOURN_TOKEN=(\S+)/.exec(child.stdout)!
    const env = { SOJOURN_ADMIN_URL: admin, SOJOURN_TOKEN: token }
    await until(async () => (await sojourn(['sessions', '--recent'], env)).code === (hasVisitors ? 0 : 1), 'the list')
    expect(child.stdout.includes('Sample visitors')).toBe(hasVisitors)
  })

  it('`sojourn dev` reports why a region cannot start, and exits with its code', async () => {
    await using server = createServer().listen(0, '127.0.0.1')
    await until(() => server.address(), 'a port to be taken')
    const { port } = server.address() as { port: number }
    const taken = await sojourn(['dev', '--regions', '1', '--port', String(port)], { TMPDIR: directory })
    expect(taken).toMatchObject({ code: 4, stdout: '' })
    expect(taken.stderr).toMatch(new RegExp(`region "eu" ended with exit code 4: .*${port}`))
  })

  it('`sojourn dev` chooses other ports if one from the last run is in use', async () => {
    const data = join(directory, 'moved')
    const first = dev(['--regions', '1', '--data', data, '--json'])
    const before = await guideOf(first)
    first.kill('SIGTERM')
    await first.ended
    const port = Number(new URL(before.regions.eu!.admin).port)
    await using server = createServer().listen(port, '127.0.0.1')
    await until(() => server.address(), 'the port to be taken')
    const again = await guideOf(dev(['--regions', '1', '--data', data, '--json']))
    expect(new URL(again.regions.eu!.admin).port).not.toBe(String(port))
    expect(again.tokens).toEqual(before.tokens)
  })

  it('`sojourn dev` exits quietly and cleans up when its output pipe is closed', async () => {
    const place = await mkdtemp(join(directory, 'unread-'))
    const ended = await sojournUnread(['dev', '--regions', '1'], { TMPDIR: place })
    expect(ended).toEqual({ code: 0, stdout: '', stderr: '' })
    expect(await readdir(place)).toEqual([])
  })

  it('`sojourn dev` rejects invalid regions, ports and flag combinations', async () => {
    const cases: [args: string[], says: string][] = [
      [['--regions', '0'], '--regions is "0"; give a number from 1 to 9'],
      [['--regions', '10'], '--regions is "10"'],
      [['--regions', 'eu,eu'], '--regions is "eu,eu"'],
      [['--regions', '../eu'], '--regions is "../eu"'],
      [['--idle', '--visitors'], 'not both'],
      [['--port', '0'], '--port is "0"; give a whole number from 1 to 65535'],
      [['--port', '65530', '--regions', '3'], 'give at most 65527'],
    ]
    await Promise.all(
      cases.map(async ([args, says]) =>
        expect(await sojourn(['dev', ...args], { TMPDIR: directory }), args.join(' ')).toMatchObject({
          code: 2,
          stdout: '',
          stderr: expect.stringContaining(says),
        }),
      ),
    )
    expect((await readdir(directory)).filter((name) => name.startsWith('sojourn-dev-'))).toEqual([])
  })

  it('`sojourn dev` stops its regions when it is killed, and ignores server settings in the environment', async () => {
    const env = { SOJOURN_LINKS_PORT: '1', SOJOURN_REGION: 'mars', SOJOURN_TOKENS: 'nonsense' }
    const child = dev(['--regions', '2', '--json'], env)
    const guide = await guideOf(child)
    child.kill('SIGKILL')
    await gone(guide)
    await rm(guide.directory, { recursive: true })
  })

  it('`sojourn dev` stops each region only once when Ctrl-C reaches the whole process group', async () => {
    const child = spawn(process.execPath, [BIN, 'dev', '--regions', '2', '--json', '--verbose'], {
      detached: true,
      env: { ...BARE_ENV, TMPDIR: directory },
    })
    const output = outputOf(child)
    await until(() => output.stdout.includes('\n'), 'the cluster to be ready')
    const guide = JSON.parse(output.stdout) as Guide
    process.kill(-child.pid!, 'SIGINT')
    const { code, stderr } = await output.ended
    expect(code).toBe(0)
    // A server that is told to stop twice does not log this line.
    expect(stderr.match(/"outcome":"done","msg":"stopped"/g)).toHaveLength(2)
    await gone(guide)
    expect(existsSync(guide.directory)).toBe(false)
  })
})
