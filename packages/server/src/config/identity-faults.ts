/** Checks that the settings of the identity listener are complete and consistent with each other. */
import type { ServerSettings } from './schema.js'

/** Returns one message per problem. @param nameWithSource formats the name of a setting, with its source */
export const identityFaults = (
  { port, issuer, audience, keysFile, logout }: ServerSettings['identity'],
  nameWithSource: (path: string) => string,
): string[] => {
  const faults: string[] = []
  const requireAllOrNone = (group: string, parts: { readonly [name: string]: boolean }) => {
    const names = Object.keys(parts).map((name) => `${group}.${name}`)
    const given = Object.values(parts)
    if (given.some((isSet) => isSet) && !given.every((isSet) => isSet))
      faults.push(
        `${nameWithSource(names[given.indexOf(false)]!)} is not set; give all of ${names.join(', ')}, or none of them`,
      )
  }
  requireAllOrNone('identity', {
    issuer: issuer !== undefined,
    audience: audience.length > 0,
    keysFile: keysFile !== undefined,
  })
  if (logout.keysFile !== undefined && logout.keysUrl !== undefined)
    faults.push(
      `${nameWithSource('identity.logout.keysFile')} and ${nameWithSource('identity.logout.keysUrl')} are both set; give one of them`,
    )
  requireAllOrNone('identity.logout', {
    issuer: logout.issuer !== undefined,
    audience: logout.audience.length > 0,
    [logout.keysUrl === undefined ? 'keysFile' : 'keysUrl']:
      logout.keysFile !== undefined || logout.keysUrl !== undefined,
  })
  if (port === undefined && (issuer !== undefined || logout.issuer !== undefined))
    faults.push('identity.port is not set, so no service could check tokens; give identity.port, or no issuer')
  return faults
}
