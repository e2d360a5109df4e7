/** Derives the host name that a region's TLS certificate must have, from a pattern such as `{region}.example.net`. */

const PLACEHOLDER = '{region}'

/** Lower case only: DNS names are case-insensitive, and region names are not. */
const HOST = /^[a-z0-9_-]+(\.[a-z0-9_-]+)*$/

/** Describes the allowed patterns, for error messages. */
export const REGION_HOSTS = `a host name in lower case with ${PLACEHOLDER} in it once, such as ${PLACEHOLDER}.sessions.example.net`

/**
 * True if the pattern gives valid host names.
 * @example isRegionHost('{region}.sessions.example.net') // true
 */
export const isRegionHost = (pattern: string): boolean =>
  pattern.split(PLACEHOLDER).length === 2 && HOST.test(pattern.replace(PLACEHOLDER, 'eu'))

/**
 * Returns the host name of a region, which is unique to it, or undefined if its name gives no valid host name.
 * @example hostOfRegion('{region}.sessions.example.net', 'eu') // 'eu.sessions.example.net'
 */
export const hostOfRegion = (pattern: string, region: string): string | undefined => {
  const host = pattern.replace(PLACEHOLDER, () => region)
  return HOST.test(host) ? host : undefined
}
