/**
 * The published packages are complete, and work once installed. SOJOURN_PACKAGES=registry installs from the registry
 * instead of this repository's node_modules, and also tests other versions of Node.js.
 */
import { readFileSync } from 'node:fs'
import { mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core'
import { publint } from 'publint'
import { formatMessage } from 'publint/utils'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { runSnippet, type Snippet, snippetsOf } from '#support/pages/snippets.js'
import { type Manifest, type Packed, type Packing, packAll } from '#support/processes/packages.js'
import { output } from '#support/processes/program.js'
import { Opened } from '#support/regions/serve.js'
import { filesBelow, importsIn, ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const registry = process.env.SOJOURN_PACKAGES === 'registry'

const INSTALLING_MS = 300_000

/** The other packages of the README's app, and its types. */
const APP = ['express', 'express-session']
const TYPES = ['@types/express', '@types/express-session']
const OTHER_NODES = registry ? ['20', '22', '24'] : []
/** The first version that lets CommonJS require ES modules. */
const OLDEST_TYPESCRIPT = '5.8'

const manifests = filesBelow('packages', 'package.json').map(
  (path) => JSON.parse(readFileSync(join(ROOT, path), 'utf8')) as Manifest,
)
/** The frameworks that `sojourn` has adapters for. */
const FRAMEWORKS = Object.keys(manifests.find(({ name }) => name === 'sojourn')?.peerDependenciesMeta ?? {})
const names = manifests.filter((manifest) => !manifest.private).map(({ name }) => name)

let packing: Packing
/** The node_modules of a project with everything installed. */
let modules: string
beforeAll(async () => {
  packing = await packAll()
  modules = await packing.install([...APP, ...TYPES, ...FRAMEWORKS], { registry })
}, INSTALLING_MS)
afterAll(() => packing?.[Symbol.asyncDispose]())

const packed = (name: string): Packed => packing.packages.find(({ manifest }) => manifest.name === name)!
const ending = ({ files }: Packed, pattern: RegExp) => [...files].filter(([path]) => pattern.test(path))

/** The package that an import names. */
const packageOf = (target: string): string => target.split('/', target.startsWith('@') ? 2 : 1).join('/')

/** The files compiled from a source: code and declarations, with their source maps. */
const builtOf = (source: string): string[] => {
  const [, name, format] = /^src\/(.*)\.(c?)ts$/.exec(source)!
  return [`${format}js`, `${format}js.map`, `d.${format}ts`, `d.${format}ts.map`].map((end) => `dist/${name}.${end}`)
}

describe.each(names)('the tarball of %s', (name) => {
  it('[PACK-1] the tarball contains the licence, the README and the build, and no leftovers of earlier builds or tests', () => {
    const { files, folder, manifest } = packed(name)
    expect(files.get('LICENSE')).toBe(readFileSync(join(ROOT, 'LICENSE'), 'utf8'))
    expect(files.get('README.md')).toMatch(/^# /)
    const sources = ['.ts', '.cts'].flatMap((end) => filesBelow(`${folder}/src`, end))
    const paths = sources.map((path) => path.slice(`${folder}/`.length))
    const rest = ['LICENSE', 'README.md', 'package.json', ...Object.values(manifest.bin ?? {})]
    const compiled = [...files.keys()].filter((path) => !/^dist\/(pages|commonjs)\//.test(path))
    expect(compiled.sort()).toEqual([...paths, ...paths.flatMap(builtOf), ...rest].sort())
  })

  it('[PACK-1] the tarball has source maps whose sources are included', () => {
    const { files } = packed(name)
    const maps = ending(packed(name), /\.map$/)
    expect(maps.length).toBeGreaterThan(1)
    const missing = maps.flatMap(([path, text]) =>
      (JSON.parse(text) as { sources: string[] }).sources
        .map((source) => join(dirname(path), source).replaceAll('\\', '/'))
        .filter((source) => !files.has(source)),
    )
    expect(missing).toEqual([])
  })

  it('[PACK-1] the tarball declares its licence, engines and keywords, and contains no URLs', () => {
    const { manifest } = packed(name)
    expect(manifest).toMatchObject({
      license: 'MIT',
      engines: { node: '^20.19.0 || >=22.12.0' },
      publishConfig: { access: 'public' },
    })
    expect(manifest.keywords).toContain('session-store')
    expect(JSON.stringify(manifest)).not.toMatch(/https?:|git[+@]/)
  })

  it('[PACK-2] the tarball declares every package that its code and types import', () => {
    const { dependencies, peerDependencies } = packed(name).manifest
    const declared = { ...dependencies, ...peerDependencies }
    const strays: string[] = []
    // Pages are bundles for browsers, and the demo quotes a source file.
    for (const [path, code] of ending(packed(name), /^(?!dist\/pages\/).*\.(c?js|d\.c?ts)$/))
      for (const target of importsIn(code)) {
        if (target.startsWith('.')) continue
        const wanted = target.startsWith('node:') ? [] : [packageOf(target)]
        if (/\.d\.c?ts$/.test(path)) wanted.push(...typesOf(target))
        strays.push(...wanted.filter((other) => !(other in declared)).map((other) => `${path}: ${other}`))
      }
    // The former path of the command, which says which package to install if it is missing.
    expect(strays.filter((stray) => stray !== 'bin/sojourn.js: @sojourn/cli')).toEqual([])
  })

  it('[PACK-2] the tarball pins the packages of the same release, and uses ranges for other dependencies', () => {
    const { manifest } = packed(name)
    for (const [other, range] of Object.entries(manifest.dependencies ?? {})) {
      if (other.startsWith('@sojourn/')) expect([other, range]).toEqual([other, manifest.version])
      else if (other !== 'msgpackr') expect(`${other} ${range}`).toMatch(/ (\^|>=)/)
    }
    // npm fails the whole install if even an optional peer is installed in another version.
    for (const [other, range] of Object.entries(manifest.peerDependencies ?? {}))
      expect(`${other} ${range}`).toMatch(manifest.peerDependenciesMeta?.[other]?.optional ? / \*$/ : / \^/)
  })

  it.runIf(registry || name === 'sojourn')('[PACK-3] the tarball passes publint and attw', async () => {
    const { tarball } = packed(name)
    const bytes = new Uint8Array(await readFile(tarball))
    const { messages, pkg } = await publint({ strict: true, pack: { tarball: bytes.buffer } })
    expect(messages.map((message) => formatMessage(message, pkg))).toEqual([])
    const analysis = await checkPackage(createPackageFromTarballData(bytes))
    if (analysis.types === false) throw new Error(`${name} has no types`)
    const problems = analysis.problems.map((problem) => [
      problem.kind,
      'resolutionKind' in problem ? problem.resolutionKind : '',
    ])
    // Node.js 10 does not know `exports`.
    expect(problems.filter(([, how]) => how !== 'node10')).toEqual([])
  })
})

/** The package with the types of an import, if the package has none itself. */
const typesOf = (target: string): string[] => {
  if (target.startsWith('node:')) return ['@types/node']
  return ['ws', 'express', 'express-session'].includes(target) ? [`@types/${target}`] : []
}

const isApp = ({ code }: Snippet): boolean => code.includes('app.listen(')
const isClient = ({ code }: Snippet): boolean => code.includes('connect(')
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
  const folder = await mkdtemp(join(dirname(modules), 'typescript-'))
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
  const place = await mkdtemp(join(dirname(modules), 'tool-'))
  await writeFile(join(place, 'package.json'), '{ "private": true }\n')
  await output('npm', ['install', `${name}@${version}`], { cwd: place })
  return join(place, 'node_modules', name)
}

const countsViews = async (code: string, file: string, node?: string): Promise<void> => {
  await using running = await runSnippet({ code }, { modules, file, node })
  const url = `http://localhost:${await running.port(3000)}`
  const browser = new Browser()
  expect(await browser.json('GET', url)).toEqual({ views: 1 })
  expect(await browser.json('GET', url)).toEqual({ views: 2 })
  expect(running.output()).toBe('')
}

describe('the installed packages', () => {
  it("[PACK-4] the README's app runs as an ES module", () => countsViews(app, 'app.mjs'))

  it("[PACK-4] the README's app runs as CommonJS", () => countsViews(asCommonJs(app), 'app.cjs'))

  it("[PACK-4] the README's app runs in strict TypeScript, with nodenext", async () =>
    countsViews(await compile('app.mts', app, { module: 'nodenext' }), 'app.mjs'))

  it("[PACK-4] the README's app runs in strict TypeScript, with nodenext as CommonJS", async () =>
    countsViews(await compile('app.cts', asCommonTs(app), { module: 'nodenext' }), 'app.cjs'))

  it("[PACK-4] the README's app runs in strict TypeScript, with a bundler", async () => {
    const options = { module: 'esnext', moduleResolution: 'bundler' }
    await countsViews(await compile('app.ts', app, options), 'app.mjs')
  })

  it.runIf(registry)(
    `[PACK-4] the README's app compiles with TypeScript ${OLDEST_TYPESCRIPT}`,
    async () => {
      const tsc = join(await installTool('typescript', OLDEST_TYPESCRIPT), 'bin', 'tsc')
      await compile('app.mts', app, { module: 'nodenext' }, tsc)
      await compile('app.cts', asCommonTs(app), { module: 'nodenext' }, tsc)
    },
    INSTALLING_MS,
  )

  it.each(OTHER_NODES)(
    "[PACK-4] the README's app runs on Node.js %s",
    async (major) => {
      const platform = process.platform === 'win32' ? 'win' : process.platform
      const node = join(await installTool(`node-${platform}-${process.arch}`, major), 'bin', 'node')
      expect(await output(node, ['--version'])).toMatch(`v${major}.`)
      await countsViews(app, 'app.mjs', node)
      await countsViews(asCommonJs(app), 'app.cjs', node)
    },
    INSTALLING_MS,
  )

  it('[PACK-4] require and import return the same objects at every entry point', async () => {
    const doors = packing.packages.flatMap(({ manifest }) =>
      Object.keys(manifest.exports)
        .filter((door) => door !== './package.json')
        .map((door) => manifest.name + door.slice(1)),
    )
    const code = `const check = async (door) => {
  const [required, imported] = [require(door), await import(door)]
  for (const name in imported) if (required[name] !== imported[name]) console.log(door, name)
  if (Object.keys(imported).length === 0) console.log(door, 'gives nothing')
}
Promise.all(${JSON.stringify(doors)}.map(check)).then(() => process.exit())
`
    await using running = await runSnippet({ code }, { modules, file: 'doors.cjs' })
    expect({ code: await running.ended(), output: running.output() }).toEqual({ code: 0, output: '' })
  })

  it('[PACK-4] the packages load with the same exports where ES modules cannot be required, as in Jest', async () => {
    // Nest, and the newest Hono and React Router, are ES modules only. The lockfile has earlier versions of those two.
    const leftOut = registry ? /nest|hono|react-router|package/ : /nest|package/
    const doors = Object.keys(packed('sojourn').manifest.exports).filter((door) => !leftOut.test(door))
    const code = `const check = async (door) => {
  const [required, imported] = [require(door), await import(door)]
  for (const name in imported) if (typeof required[name] !== typeof imported[name]) console.log(door, name)
}
Promise.all(${JSON.stringify(doors.map((door) => `sojourn${door.slice(1)}`))}.map(check)).then(async () => {
  const sessions = await require('sojourn').openRegion({ region: 'eu', location: ':memory:' })
  console.log((await sessions.create({ user: 'ada' })).data.user, sessions instanceof require('sojourn/region').Region)
})`
    const flags = ['--no-experimental-require-module', '--eval', code]
    expect(await output(process.execPath, flags, { cwd: dirname(modules) })).toMatch(/^ada true\s*$/)
  })

  it('[PACK-4] the error for a missing database driver says how to install it', async () => {
    const code = `import { openRegion } from '@sojourn/region'
const location = 'postgres://db.example.net/shop'
openRegion({ region: 'eu', location, secret: 'a secret of the tests' }).catch(({ message }) => console.log(message))`
    await using running = await runSnippet({ code }, { modules })
    expect({ code: await running.ended(), output: running.output() }).toEqual({
      code: 0,
      output: expect.stringMatching(/^INVALID_OPTION: .*npm install pg\n$/),
    })
  })

  it('[DEMO-5] the installation includes the built web pages, but not the tools that build them', () => {
    for (const page of ['demo', 'console'])
      expect(packed('@sojourn/console').files.get(`dist/pages/${page}/index.html`)).toContain('<script')
    const needed = packing.packages.flatMap(({ manifest }) => Object.keys(manifest.dependencies ?? {}))
    expect(needed.filter((name) => ['vite', 'preact', 'uplot'].includes(name))).toEqual([])
  })

  it('[PACK-4] the installation includes the `sojourn` command', async () => {
    const { manifest } = packed('sojourn')
    const version = await output(process.execPath, [join(modules, 'sojourn', manifest.bin!.sojourn!), '--version'])
    expect(version.split('+')[0]).toBe(manifest.version)
  })
})

const pages = names.flatMap((name) => {
  const folder = name.replace('@sojourn/', '')
  const snippets = snippetsOf(readFileSync(join(ROOT, `packages/${folder}/README.md`), 'utf8'))
  return snippets.map((snippet) => [name, snippet] as const)
})

describe('the READMEs of the packages', () => {
  const opened = new Opened()
  afterAll(() => opened.close())

  it("[PACK-5] every package's README has a code example", () => {
    expect(names.filter((name) => !pages.some(([other]) => other === name))).toEqual([])
  })

  it.each(names)("[PACK-5] a package's README has no links to files outside the package: %s", (name) => {
    const links = [
      ...packed(name)
        .files.get('README.md')!
        .matchAll(/\]\(([^)]*)\)/g),
    ].map(([, to]) => to)
    expect(links.filter((to) => !to!.startsWith('#'))).toEqual([])
  })

  // The example of a storage engine needs a database server, so test/services runs it.
  const running = pages.filter(([, { mark }]) => !mark?.startsWith('not run'))
  it.each(running)("[PACK-5] the example in a package's README runs: %s", async (_name, snippet) => {
    if (isApp(snippet)) return countsViews(snippet.code, 'app.mjs')
    if (isClient(snippet)) {
      const { listener } = await opened.serve()
      await using running = await runSnippet(snippet, { modules, ports: { 7401: listener.address.port } })
      await until(() => listener.status().totals.accepted > 0, running.output)
      return expect(running.output()).toBe('')
    }
    await using running = await runSnippet(snippet, { modules })
    expect({ code: await running.ended(), output: running.output() }).toMatchObject({ code: 0 })
  })
})
