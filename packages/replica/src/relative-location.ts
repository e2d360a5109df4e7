/** Warns of a directory that depends on the working directory, which PM2 and Capistrano change with each release. */
import { isProduction, node, warnOnce } from '@sojourn/core/internal'

/**
 * @internal Warns in production if an open store's location is a relative path.
 * @example warnOfRelativeLocation('./data/eu')
 */
export const warnOfRelativeLocation = (location: unknown): void => {
  const isDirectory = typeof location === 'string' && location !== ':memory:' && !location.includes('://')
  // The demo page runs replicas in a browser, so this file cannot import node:path.
  if (isDirectory && isProduction() && !node!.getBuiltinModule('node:path').isAbsolute(location))
    warnOnce(
      'SOJOURN_RELATIVE_LOCATION',
      `the location ${JSON.stringify(location)} is a relative path. If each release runs in its own folder, a deploy logs everybody out, and a rollback undoes logouts. Give an absolute path outside the release`,
    )
}
