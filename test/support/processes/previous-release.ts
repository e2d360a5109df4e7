/** The previous release, from the git history. Its programs must keep working, and its clusters must roll to this one. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { INSTALLS, madeOnce } from '../installs/made-once.ts'
import { ROOT } from '../sources.ts'
import { has, output } from './program.ts'

/** The commit of 0.12.0. */
export const PREVIOUS_RELEASE = '2c689799'

export const BUILDING_MS = 900_000

/** False if the tests must be skipped, as in a shallow clone, which it reports. */
export const hasPreviousRelease = (): Promise<boolean> =>
  has('git', ['-C', ROOT, 'cat-file', '-e', `${PREVIOUS_RELEASE}^{commit}`], 'the tests with the previous release')

/**
 * Returns a built checkout of the previous release, whose `node_modules` has `sojourn` and the libraries of its tests.
 * All tests and later runs share it, so do not change it.
 */
export const buildPreviousRelease = (): Promise<string> =>
  madeOnce(join(INSTALLS, `release-${PREVIOUS_RELEASE}-${process.version}`), async (cwd) => {
    const archive = join(cwd, 'sources.tar')
    await output('git', ['archive', '--output', archive, PREVIOUS_RELEASE], { cwd: ROOT })
    await output('tar', ['-xf', archive], { cwd })
    await rm(archive)
    await output('npm', ['ci', '--ignore-scripts', '--no-audit', '--prefer-offline'], { cwd })
    await output('npm', ['run', 'build', '--', '--noCheck', 'packages/sojourn'], { cwd })
  })
