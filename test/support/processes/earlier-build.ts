/** Real builds of earlier commits, from the git history. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { inject } from 'vitest'
import { ROOT } from '../sources.js'
import { output } from './program.js'

export const BUILDING_MS = 900_000

/**
 * Builds a commit, unless SOJOURN_EARLIER_BUILDS names a directory that has a built checkout under the commit's name.
 * @param more further packages to build
 * @returns a function that gives the URL of a package's module
 */
export const buildOf = async (commit: string, more: string[] = []): Promise<(name: string) => string> => {
  const { SOJOURN_EARLIER_BUILDS: prebuilt, VITEST_POOL_ID: worker } = process.env
  // Workers share no checkout, because one would take another's unfinished build for a complete one.
  const checkout = prebuilt ? join(prebuilt, commit) : join(inject('scratch'), [commit, worker, ...more].join('-'))
  if (!existsSync(checkout)) {
    await mkdir(checkout)
    await output('git', ['archive', '--output', `${checkout}.tar`, commit], { cwd: ROOT })
    await output('tar', ['-xf', `${checkout}.tar`], { cwd: checkout })
    await output('npm', ['ci', '--ignore-scripts', '--no-audit'], { cwd: checkout })
    // The build reads the options of all these.
    const packages = ['region', 'express', 'identity', 'engines', ...more].map((name) => `packages/${name}`)
    await output('npm', ['run', 'build', '--', ...packages], { cwd: checkout })
  }
  return (name) => pathToFileURL(join(checkout, `packages/${name}/dist/index.js`)).href
}

/** Loads a module of an earlier build. With `import`, vitest would give it today's versions of the other packages. */
export const loadEarlier = (url: string) => createRequire(import.meta.url)(fileURLToPath(url))
