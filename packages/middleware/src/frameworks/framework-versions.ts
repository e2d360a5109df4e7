/**
 * Checks the version of an adapter's framework at run time. A version range in `peerDependencies` would block the
 * install for apps that have an older framework but do not use its adapter (ADR 112).
 */
import { node, SojournError, tryOrUndefined } from '@sojourn/core/internal'

/** The oldest supported version of each framework, as major and minor. Fastify checks plugin versions itself. */
const MIN_VERSIONS = {
  '@nestjs/core': [10, 0],
  hono: [4, 5],
  koa: [2, 0],
  next: [15, 0],
  'react-router': [7, 0],
} as const

/**
 * Returns the installed version of a package, or undefined in bundles and edge runtimes. It searches the module paths,
 * because not every package exports its package.json.
 */
const installedVersion = (name: string, from: () => string): string | undefined =>
  tryOrUndefined(() => {
    const load = node!.getBuiltinModule('node:module').createRequire(from())
    const manifestIn = (folder: string) => tryOrUndefined(() => load(`${folder}/${name}/package.json`))
    return load.resolve.paths(name)?.values().map(manifestIn).find(Boolean)?.version
  })

/** The copy beside Sojourn, and that of the working directory. In a monorepo, the app may use either. */
const installedVersions = (name: string) => [
  installedVersion(name, () => import.meta.url),
  installedVersion(name, () => `${node!.cwd()}/`),
]

/** @throws INVALID_OPTION if the framework is installed, and every copy of it is too old */
export const checkPeer = (name: keyof typeof MIN_VERSIONS, versions = installedVersions(name)): void => {
  const [major, minor] = MIN_VERSIONS[name]
  const isTooOld = (version: string) => {
    const [foundMajor = major, foundMinor = minor] = version.split('.').map(Number)
    return foundMajor < major || (foundMajor === major && foundMinor < minor)
  }
  const found = versions.filter((version) => version !== undefined)
  if (found.length === 0 || !found.every(isTooOld)) return
  const message = `${name} ${found[0]} is installed, and its adapter needs ${major}.${minor} or later. Upgrade it`
  throw new SojournError('INVALID_OPTION', message, { option: name })
}
