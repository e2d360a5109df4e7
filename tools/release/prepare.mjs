/**
 * Builds `lib`. npm runs this as `prepack`, and as `postprepare` after an install in a clone, which is also a step of an
 * install from git. It is not the script `prepare`, because npm warns about that one in each app that installs the tarball.
 */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

// An install without development dependencies has no compiler and needs none.
if (existsSync(join(ROOT, 'node_modules/typescript/bin/tsc'))) {
  execFileSync(process.execPath, ['tools/release/build.mjs', 'packages/sojourn'], {
    cwd: ROOT,
    stdio: ['ignore', 2, 2],
  })
  const { writeLibrary } = await import('./library.mjs')
  await writeLibrary(join(ROOT, 'lib'))
} else if (['pack', 'publish'].includes(process.env.npm_command)) {
  console.error('Sojourn is not built, so the package would be empty. Run `npm ci` first.')
  process.exit(1)
}
