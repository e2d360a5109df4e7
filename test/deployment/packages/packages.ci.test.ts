/**
 * The published package is complete, and works once installed. SOJOURN_PACKAGES=registry installs from the registry
 * instead of this repository's node_modules.
 */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, posix } from 'node:path'
import { promisify } from 'node:util'
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core'
import { describeHttpApi } from '@sojourn/gateway'
import { publint } from 'publint'
import { formatMessage } from 'publint/utils'
import { build } from 'rolldown'
import { openRegion } from 'sojourn'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { runSnippet, type Snippet, snippetsOf } from '#support/pages/snippets.js'
import { outputOf } from '#support/processes/child-output.js'
import { manifestOf, ourTarball, unpack } from '#support/processes/packages.js'
import { output, run } from '#support/processes/program.js'
import { filesBelow, importsIn, ROOT, readSource } from '#support/sources.js'
import { until } from '#support/until.js'
import { type Manifest, shippedWorkspaces } from '../../../tools/release/library.mjs'

const registry = process.env.SOJOURN_PACKAGES === 'registry'

const INSTALLING_MS = 300_000

/** The other packages of the README's app, and its types. */
const APP = ['express', 'express-session']
const TYPES = ['@types/express', '@types/express-session']
/** The first version that lets CommonJS require ES modules. */
const OLDEST_TYPESCRIPT = '5.8'
/** Each file costs about half a millisecond at every start. Without chunks, there would be over 600. */
const MAX_LOADED_FILES = 75

const manifest = manifestOf('.')
const entryPointsOf = ({ name, exports }: Manifest): string[] =>
  Object.keys(exports).flatMap((path) => (path === './package.json' ? [] : name + path.slice(1)))
const ENTRY_POINTS = entryPointsOf(manifest)
/** The optional peers that entry points import. Drivers load on first use, and stay uninstalled. */
const PEERS = [...Object.keys(manifestOf('packages/sojourn').peerDependencies!), '@automerge/automerge']

let project: string
let modules: string
let tarball: string
/** The paths of the files in the tarball. */
let paths: string[]

/** Installs without the network: extracts the tarball, and links the other packages of this checkout. */
const link = async (others: readonly string[]): Promise<void> => {
  await unpack(tarball, project)
  for (const name of new Set([...Object.keys(manifest.dependencies!), ...others])) {
    await mkdir(dirname(join(modules, name)), { recursive: true })
    await symlink(join(ROOT, 'node_modules', name), join(modules, name))
  }
}

beforeAll(async () => {
  project = await mkdtemp(join(tmpdir(), 'sojourn-package-'))
  modules = join(project, 'node_modules')
  tarball = await ourTarball()
  paths = (await output('tar', ['-tzf', tarball])).split('\n').map((path) => path.slice('package/'.length))
  await writeFile(join(project, 'package.json'), '{ "private": true }\n')
  const others = [...APP, ...TYPES, ...PEERS]
  await (registry ? output('npm', ['install', tarball, ...others], { cwd: project }) : link(others))
}, INSTALLING_MS)
afterAll(() => rm(project, { recursive: true }), INSTALLING_MS)

const packed = (path: string): string => readFileSync(join(modules, 'sojourn', path), 'utf8')

/** The package that an import names. */
const packageOf = (target: string): string => target.split('/', target.startsWith('@') ? 2 : 1).join('/')

/** The declarations that are compiled from a source. */
const typesFileOf = (source: string): string =>
  source.replace(/^packages\/(\w+)\/src\/(.*)\.(c?)ts$/, 'lib/$1/dist/$2.d.$3ts')

/** The ES modules of the tarball, without the bundles for browsers. */
const codeFiles = (): string[] => paths.filter((path) => path.endsWith('.js') && !path.includes('/dist/pages/'))

describe('the tarball', () => {
  it('[PACK-1] the tarball contains the licence, the README and the build, and no leftovers of earlier builds or tests', () => {
    const sources = [...shippedWorkspaces().keys()].flatMap((name) => filesBelow(`packages/${name}/src`, 'ts'))
    const others = paths.filter((path) => !/\/dist\/pages\/|\.c?js$/.test(path))
    const documents = ['LICENSE', 'README.md', 'package.json', 'lib/openapi.json']
    const declarations = new Set(sources.map(typesFileOf))
    expect(others.filter((path) => !declarations.has(path)).sort()).toEqual(documents.sort())
    // Each bundled module begins with a comment that names it. A second instance would have its own classes and state.
    const bundled = codeFiles().flatMap((path) => packed(path).match(/(?<=^\/\/ )\w+\/dist\/.*(?=\.js$)/gm) ?? [])
    const unseen = new Set(sources)
    expect(bundled).toContain('core/dist/base/errors/errors')
    expect(bundled.filter((name) => !unseen.delete(`packages/${name.replace('/dist/', '/src/')}.ts`))).toEqual([])
  })

  it('[PACK-1] the tarball has exactly the declarations that its entry points reach', () => {
    const reached = new Set(JSON.stringify(manifest.exports).match(/lib\/[^"]+\.d\.ts/g))
    for (const path of reached) {
      // The compiler puts the paths of inferred types into double quotes.
      const targets = importsIn(packed(path).replaceAll('"', "'")).filter((target) => target.startsWith('.'))
      for (const target of targets) reached.add(posix.join(path, '..', target.replace(/js$/, 'd.ts')))
    }
    expect(paths.filter((path) => path.endsWith('.d.ts')).sort()).toEqual([...reached].sort())
  })

  it('the tarball has the OpenAPI description that a server serves', () => {
    const { paths, components } = JSON.parse(packed('lib/openapi.json'))
    expect(describeHttpApi()).toEqual(expect.objectContaining({ paths, components }))
  })

  it('[PACK-1] the paths that the code resolves at run time lead to files of the tarball', () => {
    const targets = codeFiles().flatMap((path) =>
      [...packed(path).matchAll(/new URL\(["`]([^"`$]+).*import\.meta\.url/g)].map(([, to]) =>
        posix.join(path, '..', to!),
      ),
    )
    expect(targets).toContain('lib/cli/bin/sojourn.js')
    expect(targets.filter((target) => !paths.some((path) => path.startsWith(target)))).toEqual([])
  })

  it('[PACK-1] the tarball has no script that npm would ask an app to approve', () => {
    const scripts = Object.keys(JSON.parse(packed('package.json')).scripts)
    expect(scripts.filter((name) => /^((pre|post)?install|prepare)$/.test(name))).toEqual([])
  })

  it('[PACK-1] the tarball declares its licence, engines and keywords, and contains no URLs', () => {
    expect(manifest).toMatchObject({ license: 'MIT', engines: { node: '>=26' } })
    expect(manifest.keywords).toContain('session-store')
    expect(packed('package.json')).not.toMatch(/https?:|git[+@]/)
  })

  it('[PACK-2] the code and the types refer only to files of the tarball, and to packages that it declares', () => {
    const declared = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies })
    const known = new Set([...paths, ...declared])
    const neededFor = (path: string, target: string): string[] => {
      if (target.startsWith('.'))
        return [posix.join(path, '..', path.endsWith('ts') ? target.replace(/js$/, 'd.ts') : target)]
      return [
        ...(target.startsWith('node:') ? [] : [packageOf(target)]),
        ...(path.endsWith('ts') ? typesOf(target) : []),
      ]
    }
    // Pages are bundles for browsers, and the demo quotes a source file.
    for (const path of paths.filter((path) => /\.c?[jt]s$/.test(path) && !path.includes('/dist/pages/'))) {
      const needed = importsIn(packed(path)).flatMap((target) => neededFor(path, target))
      expect(
        needed.filter((name) => !known.has(name)),
        path,
      ).toEqual([])
      expect(packed(path), path).not.toMatch(/['"]@sojourn\/|sourceMappingURL/)
    }
  })

  it('[PACK-2] dependencies have ranges, and optional peers accept any version', () => {
    for (const [name, range] of Object.entries(manifest.dependencies!))
      if (name !== 'msgpackr') expect(range, name).toMatch(/^(\^|>=)/)
    // npm fails the whole install if even an optional peer is installed in another version.
    for (const [name, range] of Object.entries(manifest.peerDependencies!))
      expect([range, manifest.peerDependenciesMeta![name]], name).toEqual(['*', { optional: true }])
  })

  it('[PACK-3] the tarball passes publint and attw', { timeout: INSTALLING_MS }, async () => {
    const bytes = new Uint8Array(await readFile(tarball))
    const { messages, pkg } = await publint({ strict: true, pack: { tarball: bytes.buffer } })
    expect(messages.map((message) => formatMessage(message, pkg))).toEqual([])
    // attw reads all types again for each entry point, which only the full run has time for.
    const analysis = await checkPackage(createPackageFromTarballData(bytes), registry ? {} : { entrypoints: ['.'] })
    if (analysis.types === false) throw new Error('the package has no types')
    // Node.js 10 knows no `exports`. FalseESM is about `module: node16`, under which `require` takes no ES module.
    const problems = analysis.problems.filter((problem) => !Object.values(problem).includes('node10'))
    expect(problems.filter(({ kind }) => kind !== 'FalseESM')).toEqual([])
  })
})

/** The package with the types of an import, if the package has none itself. */
const typesOf = (target: string): string[] => {
  if (target.startsWith('node:')) return ['@types/node']
  return ['ws', 'express', 'express-session'].includes(target) ? [`@types/${target}`] : []
}

const isApp = ({ code }: Snippet): boolean => code.includes('app.listen(')
const app = snippetsOf(readFileSync(join(ROOT, 'README.md'), 'utf8')).find(isApp)!.code

/** The same as CommonJS, which has no `import` and no top-level `await`. */
const asCommonJs = (code: string): string => {
  const requires = code.replaceAll(/^import (.+) from ('.+')$/gm, 'const $1 = require($2)')
  return `const main = async () => {\n${requires}}\n\nmain()\n`
}
const asCommonTs = (code: string): string => {
  const imports = [...code.matchAll(/^import .*\n/gm)].join('')
  return `${imports}\nconst main = async () => {\n${code.replaceAll(/^import .*\n/gm, '')}}\n\nmain()\n`
}

/** How an app in TypeScript declares the data of its sessions. */
const AUGMENTATION = `import 'express-session'

declare module 'express-session' {
  interface SessionData {
    views?: number
  }
}
`

/** Checks a file with TypeScript's strictest settings, and returns the compiled code. */
const compile = async (
  file: string,
  code: string,
  compilerOptions: object,
  tsc = join(ROOT, 'node_modules/typescript/bin/tsc'),
): Promise<string> => {
  const folder = await mkdtemp(join(project, 'typescript-'))
  await writeFile(join(folder, file), code)
  await writeFile(join(folder, 'session.d.ts'), AUGMENTATION)
  const strict = {
    strict: true,
    skipLibCheck: false,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    target: 'es2023',
    outDir: 'out',
    rootDir: '.',
  }
  const config = { compilerOptions: { ...strict, ...compilerOptions }, files: [file, 'session.d.ts'] }
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(config))
  await output(process.execPath, [tsc, '-p', folder])
  return readFile(join(folder, 'out', file.replace('ts', 'js')), 'utf8')
}

/** Installs something from the registry beside the project, and returns its folder. */
const installTool = async (name: string, version: string): Promise<string> => {
  const place = await mkdtemp(join(project, 'tool-'))
  await writeFile(join(place, 'package.json'), '{ "private": true }\n')
  await output('npm', ['install', `${name}@${version}`], { cwd: place })
  return join(place, 'node_modules', name)
}

const countsViews = async (code: string, file: string): Promise<void> => {
  await using running = await runSnippet({ code }, { modules, file })
  const url = `http://localhost:${await running.port(3000)}`
  const browser = new Browser()
  expect(await browser.json('GET', url)).toEqual({ views: 1 })
  expect(await browser.json('GET', url)).toEqual({ views: 2 })
  expect(running.output()).toBe('')
}

const expectSameObjects = async (doors: readonly string[], modules: string): Promise<void> => {
  const code = `const check = async (door) => {
  const [required, imported] = [require(door), await import(door)]
  for (const name in imported) if (required[name] !== imported[name]) console.log(door, name)
  if (Object.keys(imported).length === 0) console.log(door, 'gives nothing')
}
Promise.all(${JSON.stringify(doors)}.map(check)).then(() => process.exit())
`
  await using running = await runSnippet({ code }, { modules, file: 'doors.cjs' })
  expect({ code: await running.ended(), output: running.output() }).toEqual({ code: 0, output: '' })
}

describe('the installed package', () => {
  it("the README's app runs as an ES module", () => countsViews(app, 'app.mjs'))

  it("the README's app runs as CommonJS", () => countsViews(asCommonJs(app), 'app.cjs'))

  it("the README's app runs in strict TypeScript, with nodenext", async () =>
    countsViews(await compile('app.mts', app, { module: 'nodenext' }), 'app.mjs'))

  it("the README's app runs in strict TypeScript, with nodenext as CommonJS", async () =>
    countsViews(await compile('app.cts', asCommonTs(app), { module: 'nodenext' }), 'app.cjs'))

  if (registry)
    it("the README's app runs in strict TypeScript, with a bundler", async () => {
      const options = { module: 'esnext', moduleResolution: 'bundler' }
      await countsViews(await compile('app.ts', app, options), 'app.mjs')
    })

  if (registry)
    it(
      `the README's app compiles with TypeScript ${OLDEST_TYPESCRIPT}`,
      async () => {
        const tsc = join(await installTool('typescript', OLDEST_TYPESCRIPT), 'bin', 'tsc')
        await compile('app.mts', app, { module: 'nodenext' }, tsc)
        await compile('app.cts', asCommonTs(app), { module: 'nodenext' }, tsc)
      },
      INSTALLING_MS,
    )

  it('require and import return the same objects at every entry point', () => expectSameObjects(ENTRY_POINTS, modules))

  it("[PACK-8] the README's imports load few files, and no library that only other features need", async () => {
    const code = `const inspector = new (require('node:inspector').Session)()
inspector.connect()
inspector.on('Debugger.scriptParsed', ({ params }) => console.log(params.url))
Promise.all([import('sojourn'), import('sojourn/express')]).then(() => inspector.post('Debugger.enable'))`
    const loaded = (await output(process.execPath, ['--eval', code], { cwd: project })).split('\n')
    const ours = loaded.filter((url) => url.includes('/node_modules/sojourn/lib/'))
    expect(ours).toContainEqual(expect.stringMatching(/dist\/express\.js$/))
    expect(ours.length).toBeLessThanOrEqual(MAX_LOADED_FILES)
    expect(loaded).not.toContain('node:internal/deps/undici/undici')
    expect(
      loaded.filter((url) => /node_modules\/(age-encryption|commander|jose|level|prom-client|yaml)\//.test(url)),
    ).toEqual([])
  })

  it('a bundle of the client for edge runtimes imports no module of Node.js', async () => {
    const input = join(project, 'edge.mjs')
    await writeFile(input, "export { connect } from 'sojourn/edge'")
    const { output } = await build({ input, write: false, treeshake: false, external: /^node:/ })
    expect(output[0]).toMatchObject({ imports: [], exports: ['connect'] })
  })

  it('webpack bundles an app that has not installed the drivers of brokers', async () => {
    const code = `import { openRegion } from 'sojourn'
openRegion({ region: 'eu', location: ':memory:' }).then(async (sessions) => console.log(await sessions.count()))`
    await writeFile(join(project, 'bundled.mjs'), code)
    const { compilation } = await promisify(createRequire(import.meta.url)('webpack'))({
      mode: 'none',
      target: 'node26',
      context: project,
      entry: './bundled.mjs',
      externals: [...Object.keys(manifest.dependencies!), 'pg', 'ioredis', 'mongodb'],
      externalsType: 'commonjs',
      output: { path: join(project, 'bundle') },
    })
    expect(compilation.errors.map(String)).toEqual([])
    expect(await output(process.execPath, [join(project, 'bundle/main.js')], { env: { FORCE_COLOR: '0' } })).toBe('0')
  })

  it('an app answers status --check after a deploy has removed its files', async () => {
    const release = join(project, 'release/node_modules')
    await cp(join(modules, 'sojourn'), join(release, 'sojourn'), { recursive: true })
    const location = join(project, 'deployed')
    const code = `import { openRegion } from 'sojourn'
await openRegion({ region: 'eu', location: process.env.LOCATION })
console.log('serving')
process.stdin.resume()`
    await using running = await runSnippet({ code }, { modules: release, env: { LOCATION: location } })
    await until(() => running.output().includes('serving'), 'the app')
    await rm(release, { recursive: true })
    const command = [join(modules, 'sojourn', manifest.bin!.sojourn!), 'status', '--check', '--location', location]
    expect(await run(process.execPath, command)).toMatchObject({ code: 0 })
  })

  it('a region finds the parts that it loads on demand', async () => {
    const code = `import { existsSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { openRegion } from 'sojourn'
import { exportDocument } from 'sojourn/automerge'
const sessions = await openRegion({ region: 'eu', location: ':memory:', archive: { to: 'file:./archive' } })
const { id } = await sessions.create({ user: 'ada' })
console.log((await exportDocument(sessions, id)).user + '!')
await sessions.end(id)
while (!existsSync('archive')) await pause(10)
await sessions.close()`
    await using running = await runSnippet({ code }, { modules })
    expect([await running.ended(), running.output()]).toEqual([0, expect.stringContaining('ada!')])
  })

  it('the package loads with the same exports where ES modules cannot be required, as in Jest', async () => {
    // Nest, Hono and React Router are ES modules only.
    const doors = ENTRY_POINTS.filter((door) => !/nest|hono|react-router/.test(door))
    const code = `const check = async (door) => {
  const [required, imported] = [require(door), await import(door)]
  for (const name in imported) if (typeof required[name] !== typeof imported[name]) console.log(door, name)
}
Promise.all(${JSON.stringify(doors)}.map(check)).then(async () => {
  const sessions = await require('sojourn').openRegion({ region: 'eu', location: ':memory:' })
  const isOneCopy = require('sojourn').openRegion === require('sojourn/region').openRegion
  console.log((await sessions.create({ user: 'ada' })).data.user, isOneCopy)
})`
    const flags = ['--no-experimental-require-module', '--eval', code]
    expect(await output(process.execPath, flags, { cwd: project })).toMatch(/^ada true\s*$/)
  })

  it('the error for a missing database driver says how to install it', async () => {
    const code = `import { openRegion } from 'sojourn'
const location = 'postgres://127.0.0.1:1/shop'
openRegion({ region: 'eu', location, secret: 'a secret of the tests' }).catch(({ message }) => console.log(message))`
    await using running = await runSnippet({ code }, { modules })
    expect({ code: await running.ended(), output: running.output() }).toEqual({
      code: 0,
      output: expect.stringMatching(/^INVALID_OPTION: .*npm install pg\n$/),
    })
  })

  it('the installation serves the built web pages, without the tools that build them', async () => {
    const location = join(project, 'data')
    await using _app = await openRegion({ region: 'eu', location })
    const child = spawn(process.execPath, [
      join(modules, 'sojourn', manifest.bin!.sojourn!),
      'console',
      '--location',
      location,
    ])
    onTestFinished(() => void child.kill('SIGKILL'))
    const printed = outputOf(child)
    const [link] = await until(() => /http:\S+/.exec(printed.stdout), 'the link to the console')
    for (const page of ['/demo/', '/console/', '/manual/'])
      expect(await (await fetch(new URL(page, link))).text()).toContain('<script')
    const needed = Object.keys(manifest.dependencies!)
    expect(needed.filter((name) => ['vite', 'preact', 'uplot'].includes(name))).toEqual([])
  })

  it('the installation includes the `sojourn` command', async () => {
    const version = await output(process.execPath, [join(modules, 'sojourn', manifest.bin!.sojourn!), '--version'])
    expect(version.split('+')[0]).toBe(manifest.version)
  })
})

describe('the workspaces in a clone', () => {
  const names = [...shippedWorkspaces().keys()]

  it('require and import return the same objects at every entry point of a workspace', () => {
    const entryPoints = [...shippedWorkspaces().values()].flatMap(entryPointsOf)
    return expectSameObjects([...entryPoints, ...ENTRY_POINTS], join(ROOT, 'node_modules'))
  })

  const examples = names
    .flatMap((name) => filesBelow(`packages/${name}`, 'README.md'))
    .flatMap((path) => snippetsOf(readSource(path).text).map((snippet) => [path, snippet] as const))
  // The example of a storage engine needs a database server, so test/services runs it.
  it.each(examples.filter(([, { mark }]) => !mark?.startsWith('not run')))(
    '[PACK-5] the example in %s runs',
    async (_path, snippet) => {
      await using running = await runSnippet(snippet)
      expect({ code: await running.ended(), output: running.output() }).toMatchObject({ code: 0 })
    },
  )
})
