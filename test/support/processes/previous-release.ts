/** The previous release, from the git history. Its programs must keep working, and its clusters must roll to this one. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { inject } from 'vitest'
import { ROOT } from '../sources.js'
import { has, output } from './program.js'

/** The commit of 0.12.0. */
export const PREVIOUS_RELEASE = '2c689799'

export const BUILDING_MS = 900_000

/** False if the tests must be skipped, as in a shallow clone, which it reports. */
export const hasPreviousRelease = (): Promise<boolean> =>
  has('git', ['-C', ROOT, 'cat-file', '-e', `${PREVIOUS_RELEASE}^{commit}`], 'the tests with the previous release')

/**
 * Returns a built checkout of the previous release. If SOJOURN_EARLIER_BUILDS names a directory, the checkout stays
 * there for later runs.
 */
export const buildPreviousRelease = async (): Promise<string> => {
  const { SOJOURN_EARLIER_BUILDS: kept, VITEST_POOL_ID: worker } = process.env
  // Workers share no checkout, because one would take another's unfinished build for a complete one.
  const checkout = kept ? join(kept, PREVIOUS_RELEASE) : join(inject('scratch'), `${PREVIOUS_RELEASE}-${worker}`)
  if (existsSync(checkout)) return checkout
  await mkdir(checkout, { recursive: true })
  await output('git', ['archive', '--output', `${checkout}.tar`, PREVIOUS_RELEASE], { cwd: ROOT })
  await output('tar', ['-xf', `${checkout}.tar`], { cwd: checkout })
  await output('npm', ['ci', '--ignore-scripts', '--no-audit'], { cwd: checkout })
  await output('npm', ['run', 'build', '--', 'packages/sojourn'], { cwd: checkout })
  return checkout
}
