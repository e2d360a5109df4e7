/**
 * Removes the published declarations that no entry point reaches, such as those of the commands. An app cannot import
 * them, because the manifest does not export them.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'

/** A relative path in an import, an export or an `import()` type. */
const RELATIVE_IMPORT = /(?<=(?:from |import[ (])['"])\.[^'"]+\.js(?=['"])/g

/**
 * @param {string} lib
 * @param {readonly string[]} files all declaration files in `lib`
 * @param {{ exports: object }} manifest the top manifest
 */
export const removeUnreachedDeclarations = (lib, files, { exports }) => {
  const unreached = new Set(files)
  const queue = Object.values(exports).flatMap(({ types }) => (types ? join(lib, types.slice('./lib/'.length)) : []))
  for (const file of queue) {
    // This passes over a file that was reached before, and over a path in a comment's example.
    if (!unreached.delete(file)) continue
    for (const path of readFileSync(file, 'utf8').match(RELATIVE_IMPORT) ?? [])
      queue.push(join(file, '..', path.replace(/\.js$/, '.d.ts')))
  }
  for (const file of unreached) rmSync(file)
}
