/** Checks the version of an adapter's framework. As a range of peer dependencies, it would block installs (ADR 38). */
import { node, warnOnce } from '@sojourn/core/internal'

/** The oldest version of each framework that its adapter supports, as major and minor. Fastify checks its own. */
const OLDEST = {
  '@nestjs/core': [10, 0],
  hono: [4, 5],
  koa: [2, 0],
  next: [15, 0],
  'react-router': [7, 0],
} as const

/** Undefined in a bundle or an edge runtime. Not every package exports its package.json. */
const versionOf = (name: string): string | undefined => {
  try {
    const load = node!.getBuiltinModule('node:module').createRequire(import.meta.url)
    for (const folder of load.resolve.paths(name) ?? [])
      try {
        return load(`${folder}/${name}/package.json`).version
      } catch {}
  } catch {}
  return undefined
}

/** Warns and does not throw, because the app may use another copy of the framework than the one beside Sojourn. */
export const checkPeer = (name: keyof typeof OLDEST, version = versionOf(name)): void => {
  const [major, minor] = OLDEST[name]
  const [foundMajor = major, foundMinor = minor] = version?.split('.').map(Number) ?? []
  if (foundMajor < major || (foundMajor === major && foundMinor < minor))
    warnOnce(
      `SOJOURN_OLD_PEER: ${name}`,
      `${name} ${version} is installed, and its adapter needs ${major}.${minor} or later`,
    )
}
