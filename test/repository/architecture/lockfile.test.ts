/** The lockfile installs anywhere, and without warnings (ADR 112). */
import { createRequire } from 'node:module'
import { expect, it } from 'vitest'
import { readSource } from '#support/sources.js'

interface LockedPackage {
  readonly engines?: { readonly node?: string }
  readonly resolved?: string
  readonly dev?: boolean
  readonly optional?: boolean
  readonly devOptional?: boolean
  readonly hasInstallScript?: boolean
}

const satisfies: (version: string, range: string) => boolean = createRequire(import.meta.url)('semver').satisfies
const readJson = (path: string) => JSON.parse(readSource(path).text)
const locked = Object.entries<LockedPackage>(readJson('package-lock.json').packages)

it.each(['20.19.4', '22.12.0', '24.0.0', '26.0.0'])(
  '[PACK-8] npm ci finds no unsupported engine on Node.js %s',
  (version) => {
    const unsupported = locked.filter(([path, entry]) => {
      if (entry.optional) return false
      // A library that apps get must really support the version, whatever the lockfile says.
      const { engines } = entry.dev || entry.devOptional ? entry : readJson(`./${path}/package.json`)
      return !satisfies(version, engines?.node ?? '*')
    })
    expect(
      unsupported.map(([path]) => path),
      'see "dependency" in CONTRIBUTING.md',
    ).toEqual([])
  },
)

it('[PACK-8] the manifest allows or denies each install script', () => {
  const names = locked.flatMap(([path, entry]) => (entry.hasInstallScript ? path.replace(/.*node_modules\//, '') : []))
  expect(Object.keys(readJson('package.json').allowScripts)).toEqual(names)
})

it('[PACK-8] the lockfile names no registry', () => {
  expect(locked.filter(([, { resolved }]) => resolved?.includes('://'))).toEqual([])
})
