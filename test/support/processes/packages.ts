/** Packs the current build as npm would publish it. */
import { readFileSync } from 'node:fs'
import { cp, mkdir, rename } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { inject } from 'vitest'
import { type Manifest, writeLibrary } from '../../../tools/release/library.mjs'
import { madeOnce } from '../installs/made-once.js'
import { ROOT } from '../sources.js'
import { output } from './program.js'

/** @param folder absolute, or from the top of the repository */
export const manifestOf = (folder: string): Manifest =>
  JSON.parse(readFileSync(resolve(ROOT, folder, 'package.json'), 'utf8'))

/**
 * Writes the tarball into a folder, and returns its path. It packs a copy, because `npm pack` in the checkout would
 * build again while other tests run.
 */
export const pack = async (place: string): Promise<string> => {
  const cwd = join(place, 'checkout')
  await writeLibrary(join(cwd, 'lib'))
  for (const name of ['package.json', 'README.md', 'LICENSE', '.gitignore']) await cp(join(ROOT, name), join(cwd, name))
  return join(
    place,
    await output('npm', ['pack', '--offline', '--ignore-scripts', '--silent', '--pack-destination', place], { cwd }),
  )
}

/** Returns the path of a tarball that all tests of a run share. */
export const ourTarball = async (): Promise<string> => {
  const name = 'sojourn.tgz'
  const fill = async (place: string) => rename(await pack(place), join(place, name))
  return join(await madeOnce(join(inject('scratch'), 'packed'), fill), name)
}

/** Extracts the tarball where npm would install it, without its dependencies. */
export const unpack = async (tarball: string, project: string): Promise<void> => {
  const folder = join(project, 'node_modules/sojourn')
  await mkdir(folder, { recursive: true })
  await output('tar', ['-xzf', tarball, '--strip-components', '1', '-C', folder])
}
