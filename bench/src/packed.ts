/**
 * Packs a checkout as `npm pack` does, and finds the files of that package. Users get its bundled chunks, which V8
 * optimizes differently from the hundreds of modules in the workspaces.
 */
import { execFileSync } from 'node:child_process'
import { appendFileSync, copyFileSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Not the checkout's own `lib`, which may be outdated, and is rewritten by every `npm pack`. */
const packageOf = (checkout: string): string => join(checkout, 'node_modules/.cache/bench/sojourn')

/** Returns the URL of a packed file, by its path below `lib/sojourn`. */
export const packedUrl = (checkout: string, path: string): string =>
  pathToFileURL(join(packageOf(checkout), 'lib/sojourn', path)).href

/** Imports an entry point of the package, such as `index` or `express`. */
export const importPacked = <Module>(checkout: string, entry: string): Promise<Module> =>
  import(packedUrl(checkout, `dist/${entry}.js`))

/**
 * A new store rewrites all its files after a minute, and then only twice a day. That first erasure would fall into some
 * row's rounds, and count as the cost of its requests. No option delays it, and a keeper gets none of our code.
 */
const skipFirstErasure = (chunks: string): void => {
  const paths = readdirSync(chunks).map((name) => join(chunks, name))
  const path = paths.find((each) => /^var Erasure = class/m.test(readFileSync(each, 'utf8')))
  if (path === undefined) throw new Error(`no file in ${chunks} has the class Erasure`)
  appendFileSync(path, '\nErasure.prototype.start = async () => {};\n')
}

/** Packs a checkout that is built, with its own tools. */
export const pack = (checkout: string): void => {
  const folder = packageOf(checkout)
  mkdirSync(folder, { recursive: true })
  copyFileSync(join(checkout, 'package.json'), join(folder, 'package.json'))
  const script = "import('./tools/release/library.mjs').then(({ writeLibrary }) => writeLibrary(process.argv[1]))"
  execFileSync(process.execPath, ['--eval', script, join(folder, 'lib')], { cwd: checkout, stdio: ['ignore', 2, 2] })
  skipFirstErasure(join(folder, 'lib/sojourn/chunks'))
}
