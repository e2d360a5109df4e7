/** The lockfile installs anywhere, and without warnings (ADR 112). */
import { createRequire } from 'node:module'
import { expect, it } from 'vitest'
import { readSource } from '#support/sources.js'

interface LockedPackage {
  readonly engines?: { readonly node?: string }
  readonly resolved?: string
  readonly optional?: boolean
  readonly hasInstallScript?: boolean
}

const satisfies: (version: string, range: string) => boolean = createRequire(import.meta.url)('semver').satisfies
const readJson = (path: string) => JSON.parse(readSource(path).text)
const locked = Object.entries<LockedPackage>(readJson('package-lock.json').packages)

it('[PACK-8] npm ci finds no unsupported engine on this Node.js', () => {
  const unsupported = locked.filter(
    ([, { optional, engines }]) => !optional && !satisfies(process.versions.node, engines?.node ?? '*'),
  )
  expect(unsupported.map(([path]) => path)).toEqual([])
})

it('[PACK-8] the manifest allows or denies each install script', () => {
  const names = locked.flatMap(([path, entry]) => (entry.hasInstallScript ? path.replace(/.*node_modules\//, '') : []))
  expect(Object.keys(readJson('package.json').allowScripts)).toEqual(names)
})

it('[PACK-8] the lockfile names no registry', () => {
  expect(locked.filter(([, { resolved }]) => resolved?.includes('://'))).toEqual([])
})
