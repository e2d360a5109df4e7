/** The README's app on this Node.js, and the limits that systems and flags set. */
import { mkdir, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { expectReadmeApp } from '#support/pages/readme-app.js'
import { output } from '#support/processes/program.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { ROOT } from '#support/sources.js'

afterEach(closeOpened)

/** Prints "open", or the message of the error. */
const OPEN = `await openRegion({ region: 'eu', location: process.argv[1], expectEmpty: true }).then(
  async (sessions) => { await sessions.create({}); console.log('open') }, (error) => console.log(error.message))
process.exit()`

const node = (flags: readonly string[], code: string, location: string, env: NodeJS.ProcessEnv = {}) => {
  const program = `import { openRegion } from 'sojourn'\n${code}`
  return output(process.execPath, [...flags, '--input-type=module', '--eval', program, location], {
    cwd: join(ROOT, 'demo'),
    env,
  })
}

it(`the README's app runs on Node.js ${process.versions.node}`, () => expectReadmeApp([process.execPath]))

it.each(['sojourn', 'sojourn/express'])(
  'importing %s fails at once on an older Node.js, and names it',
  async (entry) => {
    const code = `Object.defineProperty(process.versions, 'node', { value: '24.11.0' })
    await import('${entry}').catch((error) => console.log(error.message))`
    const printed = await output(process.execPath, ['--input-type=module', '--eval', code], { cwd: join(ROOT, 'demo') })
    expect(printed).toBe('Sojourn needs Node.js 26 or later, and this is Node.js 24.11.0')
  },
)

it('a named pipe accepts only callers that have the passwords from its file', async () => {
  const printed = await output(process.execPath, [join(ROOT, 'test/support/processes/named-pipe.mjs')], {
    cwd: await temporary(),
  })
  expect(printed).toBe('passed')
})

describe('the native module', () => {
  it('importing `sojourn` does not load the native module', async () => {
    const code = `const { cache } = (await import('node:module')).createRequire(import.meta.url)
      console.log(Object.keys(cache).filter((path) => path.endsWith('.node')))`
    expect(await node([], code, '')).toBe('[]')
    expect(await node([], `await (await import('@sojourn/store')).loadLevel()\n${code}`, '')).toContain('classic-level')
  })

  it('opening a directory fails with an error that names the native module if addons are disabled', async () => {
    expect(await node(['--no-addons'], OPEN, await temporary())).toMatch(/^STORE_FAILED: LevelDB's native module/)
  })
})

describe('unusable directories', () => {
  it('the error names the remedy if --permission forbids the directory, even one that exists', async () => {
    const location = await temporary()
    const known = (...flags: string[]) => flags.filter((flag) => process.allowedNodeEnvironmentFlags.has(flag))
    const flags = [known('--permission')[0] ?? '--experimental-permission', '--allow-fs-read=*', '--allow-fs-write=*']
    expect(await node([], OPEN, location)).toBe('open')
    const message = await node([...flags, ...known('--allow-addons', '--allow-net')], OPEN, location)
    expect(message).toMatch(/cannot be used with --permission.* Give a database/)
  })

  it.each([
    ['is missing', 'missing'],
    ['has a long path, too', 'y'.repeat(100)],
  ])(
    "the error names the remedy if a directory's path is too long for a socket, and the temporary directory %s",
    async (_, name) => {
      const folder = await temporary()
      await mkdir(join(folder, 'y'.repeat(100)))
      const message = await node([], OPEN, join(folder, 'x'.repeat(100)), { TMPDIR: join(folder, name) })
      expect(message).toMatch(/too long for a socket.* Shorten `location`, or set TMPDIR/)
      expect(await readdir(join(folder, 'y'.repeat(100)))).toEqual([])
    },
  )

  const asUser = (id: number) => `await (await import('@sojourn/store')).loadLevel(); process.setuid(${id})\n`
  it.skipIf(process.getuid?.() !== 0).each([
    ['was killed', OPEN],
    ['has closed it', `await (await openRegion({ region: 'eu', location: process.argv[1] })).close()`],
  ])('the error suggests chown if root has run the app in the directory, and %s', async (_, ofRoot) => {
    const location = (await output('mktemp', ['-d', '/tmp/sojourn-XXXXXX'])).trim()
    await output('chown', ['65534', location])
    try {
      expect(await node([], asUser(65_534) + OPEN, location)).toBe('open')
      await node([], ofRoot, location)
      const message = await node([], asUser(65_534) + OPEN, location)
      expect(message).toMatch(new RegExp(`^STORE_FAILED: .*${location}/.*chown -R`))
      await output('chown', ['-R', '65534', location])
      expect(await node([], asUser(65_534) + OPEN, location)).toBe('open')
    } finally {
      await output('rm', ['-r', location])
    }
  })
})
