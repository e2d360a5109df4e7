/**
 * Checks the version of an adapter's framework at run time. A version range in `peerDependencies` would block the
 * install for apps that have an older framework but do not use its adapter (ADR 112).
 */
import { node, warnOnce } from '@sojourn/core/internal'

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
const installedVersion = (name: string): string | undefined => {
  try {
    const load = node!.getBuiltinModule('node:module').createRequire(import.meta.url)
    for (const folder of load.resolve.paths(name) ?? [])
      try {
        return load(`${folder}/${name}/package.json`).version
      } catch {}
  } catch {}
  return undefined
}

/** Warns if a framework is too old. It does not throw, as the app may use another copy than the one beside Sojourn. */
export const checkPeer = (name: keyof typeof MIN_VERSIONS, version = installedVersion(name)): void => {
  const [major, minor] = MIN_VERSIONS[name]
  const [foundMajor = major, foundMinor = minor] = version?.split('.').map(Number) ?? []
  if (foundMajor < major || (foundMajor === major && foundMinor < minor))
    warnOnce(
      `SOJOURN_OLD_PEER: ${name}`,
      `${name} ${version} is installed, and its adapter needs ${major}.${minor} or later. Upgrade it`,
    )
}
