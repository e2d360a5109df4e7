/** Checks that the identity listener's settings are complete and consistent. A fault is a message about a problem. */
import type { ServerSettings } from './schema.js'

/** @param nameWithSource formats the name of a setting, with the file, variable or flag that set it */
export const identityFaults = (
  { port, issuer, audience, keysFile, logout }: ServerSettings['identity'],
  nameWithSource: (path: string) => string,
): string[] => {
  const faults: string[] = []
  const requireAllOrNone = (group: string, isSetByName: { readonly [name: string]: boolean }) => {
    const names = Object.keys(isSetByName).map((name) => `${group}.${name}`)
    const setFlags = Object.values(isSetByName)
    if (setFlags.some((isSet) => isSet) && !setFlags.every((isSet) => isSet))
      faults.push(
        `${nameWithSource(names[setFlags.indexOf(false)]!)} is not set; give all of ${names.join(', ')}, or none of them`,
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
