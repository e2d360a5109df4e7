/** Lists and reads the repository's source files and their imports, for the architecture tests. */
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = resolve(dirname(fileURLToPath(import.meta.url)), '../..')

export interface Source {
  /** The path from the top of the repository, with forward slashes. */
  readonly path: string
  readonly text: string
  /** The text without comments, and without strings that are not module names. */
  readonly code: string
  /** The module names in import and export declarations, and in dynamic imports. */
  readonly imports: readonly string[]
}

const withoutComments = (text: string): string =>
  text.replace(/\/\*[\s\S]*?\*\//g, '').replace(/(^|[^:'"`])\/\/.*$/gm, '$1')

const importsOf = (code: string): string[] =>
  [...code.matchAll(/(?:from\s+|import\s*\(\s*|import\s+)'([^']+)'/g)].map((match) => match[1]!)

/** The module names that a text imports, ignoring its comments. */
export const importsIn = (text: string): string[] => importsOf(withoutComments(text))

export const readSource = (path: string): Source => {
  const text = readFileSync(join(ROOT, path), 'utf8')
  const code = withoutComments(text)
  return { path, text, code, imports: importsOf(code) }
}

/** All files below a folder with this ending. */
export const filesBelow = (folder: string, ending: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(ending))
    .map((entry) => relative(ROOT, join(entry.parentPath, entry.name)).replaceAll('\\', '/'))
    .filter((path) => !path.includes('/dist/') && !path.includes('node_modules'))
    .sort()

/** The folders of the repository that can hold pages. Others, such as `lib` and `data`, hold what a command has made. */
const FOLDERS = ['.github', 'bench', 'demo', 'deploy', 'docs', 'examples', 'packages', 'test', 'tools']

/** Every Markdown file of the repository. It does not ask git, because the tests also run in a copy without history. */
export const markdownFiles = (): string[] => [
  ...readdirSync(ROOT).filter((name) => name.endsWith('.md')),
  ...FOLDERS.flatMap((folder) => filesBelow(folder, '.md')),
]

/** The sources of all packages, without their tests. */
export const sourceFiles = (): string[] => filesBelow('packages', '.ts').filter((path) => !path.includes('/test/'))

/** The files of all tests: those of the packages, and those of the whole product. */
export const testFiles = (ending = '.ts'): string[] =>
  [...filesBelow('packages', ending), ...filesBelow('test', ending)].filter((path) => /(^|\/)test\//.test(path))

/** The file that a relative import refers to. */
export const resolveImport = (from: Source, name: string): string =>
  relative(ROOT, resolve(ROOT, dirname(from.path), name.replace(/\.js$/, '.ts'))).replaceAll('\\', '/')
