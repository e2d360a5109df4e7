/**
 * Removes the published declarations that no entry point reaches, such as those of the commands. An app cannot import
 * them, because the manifest does not export them.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'

/** A relative path in an import, an export or an `import()` type. */
const RELATIVE_IMPORT = /(?<=(?:from |import[ (])['"])\.[^'"]+\.c?js(?=['"])/g

/** Returns the declaration files in the `exports` of a manifest, under any condition. */
const typesIn = (target) =>
  typeof target === 'string'
    ? [target].filter((path) => /\.d\.c?ts$/.test(path))
    : Object.values(target).flatMap(typesIn)

/**
 * @param {string} lib
 * @param {readonly string[]} files all declaration files in `lib`
 * @param {{ exports: object }} manifest the top manifest
 */
export const removeUnreachedDeclarations = (lib, files, { exports }) => {
  const unreached = new Set(files)
  const queue = typesIn(exports).map((path) => join(lib, path.slice('./lib/'.length)))
  for (const file of queue) {
    // This passes over a file that was reached before, and over a path in a comment's example.
    if (!unreached.delete(file)) continue
    for (const path of readFileSync(file, 'utf8').match(RELATIVE_IMPORT) ?? [])
      queue.push(join(file, '..', path.replace(/\.(c?)js$/, '.d.$1ts')))
  }
  for (const file of unreached) rmSync(file)
}
