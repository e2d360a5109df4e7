/**
 * Writes the version and commit into the compiled packages, from SOJOURN_COMMIT or git. Does nothing if they are up to
 * date.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = realpathSync(fileURLToPath(new URL('../..', import.meta.url)))
const BUILT = join(ROOT, 'packages/core/dist/base/build.js')

const git = (...args) => {
  try {
    return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()
  } catch {
    return ''
  }
}

/** Sources without their own history may be in another repository, whose commit is irrelevant. */
const isOwn = () => existsSync(join(ROOT, '.git'))
const commit = (process.env.SOJOURN_COMMIT || (isOwn() ? git('rev-parse', 'HEAD') : '')).slice(0, 7)
const { version } = JSON.parse(readFileSync(join(ROOT, 'packages/core/package.json'), 'utf8'))
const stamped = commit ? `${version}+${commit}` : version

const code = readFileSync(BUILT, 'utf8')
const next = code.replace(/(VERSION = ')[^']*'/, `$1${stamped}'`)
if (!next.includes(`'${stamped}'`)) throw new Error(`${BUILT} has no place for the version`)
if (next !== code) writeFileSync(BUILT, next)
