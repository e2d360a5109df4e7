/**
 * Packs the packages as npm would publish them, from a copy of the tree, and installs them in an empty project. Only
 * `npm run test:all` builds them anew there.
 */
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { EVERYTHING } from '../runs.js'
import { ROOT } from '../sources.js'
import { output } from './program.js'

export interface Manifest {
  readonly name: string
  readonly version: string
  readonly private?: boolean
  readonly keywords?: readonly string[]
  readonly exports: { readonly [door: string]: unknown }
  readonly bin?: { readonly [command: string]: string }
  readonly dependencies?: { readonly [name: string]: string }
  readonly peerDependencies?: { readonly [name: string]: string }
  readonly peerDependenciesMeta?: { readonly [name: string]: { readonly optional?: boolean } }
}

export interface Packed {
  readonly manifest: Manifest
  /** The folder of its sources, from the top of the repository. */
  readonly folder: string
  readonly tarball: string
  /** The files of the tarball by path. */
  readonly files: ReadonlyMap<string, string>
}

/** The packed packages, which an app can install. */
export interface Packing extends AsyncDisposable {
  readonly packages: readonly Packed[]
  /** Installs all of them and some others in an empty project, and returns its node_modules. */
  install(others: readonly string[], options: { readonly registry: boolean }): Promise<string>
}

/** A file from an earlier build without a source, which must not be published. */
const STALE = 'dist/of-an-earlier-build.js'

const NPM = { npm_config_update_notifier: 'false', npm_config_fund: 'false', npm_config_audit: 'false' }

const readManifest = async (folder: string): Promise<Manifest> =>
  JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'))

/** True for files that a fresh clone has, which excludes built and installed ones. */
const isCloned = (path: string): boolean => !/[/\\](node_modules|dist|data)$/.test(path)

/** False for a compiled file whose source is gone. */
const hasSource = (path: string): boolean => {
  const source = path.replace(/\/dist\/(?!pages|commonjs)(.*?)(?:\.d)?\.(c?)[jt]s(?:\.map)?$/, '/src/$1.$2ts')
  return existsSync(source)
}

/** A copy like a fresh clone after `npm ci`, with the current build, or else a leftover of an earlier one. */
const copyTree = async (into: string, folders: readonly string[]): Promise<void> => {
  for (const name of ['packages', 'demo', 'docs', 'README.md', 'tools/release', 'package.json', 'tsconfig.base.json'])
    await cp(join(ROOT, name), join(into, name), { recursive: true, filter: isCloned })
  for (const folder of folders) {
    await mkdir(dirname(join(into, folder, STALE)), { recursive: true })
    if (EVERYTHING) await writeFile(join(into, folder, STALE), 'throw new Error()\n')
    else await cp(join(ROOT, folder, 'dist'), join(into, folder, 'dist'), { recursive: true, filter: hasSource })
  }
  const modules = join(into, 'node_modules')
  await mkdir(join(modules, '@sojourn'), { recursive: true })
  for (const name of await readdir(join(ROOT, 'node_modules')))
    if (name !== '@sojourn' && name !== 'sojourn') await symlink(join(ROOT, 'node_modules', name), join(modules, name))
  for (const folder of folders)
    await symlink(join(into, folder), join(modules, (await readManifest(join(into, folder))).name))
}

/** Extracts tarballs and links their dependencies where npm would install them, without the network or npm's cache. */
const linkAll = async (project: string, packages: readonly Packed[], others: readonly string[]): Promise<string> => {
  const modules = join(project, 'node_modules')
  const names = new Set(packages.map(({ manifest }) => manifest.name))
  const wanted = new Set(others)
  for (const { manifest, tarball } of packages) {
    const place = join(modules, manifest.name)
    await mkdir(place, { recursive: true })
    await output('tar', ['-xzf', tarball, '--strip-components', '1', '-C', place])
    const { dependencies, peerDependencies, peerDependenciesMeta = {} } = manifest
    for (const name of Object.keys({ ...dependencies, ...peerDependencies }))
      if (!peerDependenciesMeta[name]?.optional) wanted.add(name)
  }
  for (const name of wanted) {
    if (names.has(name)) continue
    await mkdir(dirname(join(modules, name)), { recursive: true })
    await symlink(join(ROOT, 'node_modules', name), join(modules, name))
  }
  return modules
}

const fromRegistry = async (project: string, packages: readonly Packed[], others: readonly string[]) => {
  await output('npm', ['install', ...packages.map(({ tarball }) => tarball), ...others], { cwd: project, env: NPM })
  return join(project, 'node_modules')
}

/** Packs every public package. */
export const packAll = async (): Promise<Packing> => {
  const place = await mkdtemp(join(tmpdir(), 'sojourn-packages-'))
  const folders: string[] = []
  for (const name of await readdir(join(ROOT, 'packages')))
    if (!(await readManifest(join(ROOT, 'packages', name))).private) folders.push(`packages/${name}`)
  const tree = join(place, 'tree')
  await mkdir(tree)
  await copyTree(tree, folders)
  const workspaces = folders.flatMap((folder) => ['--workspace', folder])
  const said = await output(
    'npm',
    ['pack', '--offline', `--ignore-scripts=${!EVERYTHING}`, '--json', '--pack-destination', place, ...workspaces],
    {
      cwd: tree,
      env: NPM,
    },
  )
  const packages: Packed[] = []
  for (const { name, filename } of JSON.parse(said) as readonly { name: string; filename: string }[]) {
    const tarball = join(place, filename)
    const unpacked = join(place, 'unpacked', name)
    await mkdir(unpacked, { recursive: true })
    await output('tar', ['-xzf', tarball, '--strip-components', '1', '-C', unpacked])
    const files = new Map<string, string>()
    for (const entry of await readdir(unpacked, { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name)
      if (entry.isFile()) files.set(path.slice(unpacked.length + 1).replaceAll('\\', '/'), await readFile(path, 'utf8'))
    }
    const folder = folders.find((path) => path.endsWith(`/${name.split('/').at(-1)}`))!
    packages.push({ manifest: await readManifest(unpacked), folder, tarball, files })
  }
  return {
    packages,
    async install(others, { registry }) {
      const project = await mkdtemp(join(place, 'project-'))
      await writeFile(join(project, 'package.json'), '{ "private": true }\n')
      return registry ? fromRegistry(project, packages, others) : linkAll(project, packages, others)
    },
    [Symbol.asyncDispose]: () => rm(place, { recursive: true, force: true }),
  }
}
