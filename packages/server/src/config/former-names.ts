/** Keeps renamed settings working. A former name is mapped to the current one, with a deprecation warning. */
import { optionError, type SojournError, warnDeprecated } from '@sojourn/core/internal'
import { envNameOf } from './catalogue.js'

/** The current path of each renamed setting, by its former path. */
const RENAMED_PATHS: ReadonlyMap<string, string> = new Map([['clients.limits.maxWalks', 'clients.limits.maxScans']])

/** The environment variables of the former names. */
export const FORMER_VARIABLES = [...RENAMED_PATHS.keys()].map(envNameOf)

/** Returns the current path of a setting in a file, and warns if the given one is deprecated. */
export const currentPathOf = (path: string): string => {
  const current = RENAMED_PATHS.get(path)
  if (current !== undefined) warnDeprecated(path, current)
  return current ?? path
}

/** Copies deprecated variables to their current names. @throws INVALID_OPTION if both are set and differ */
export const withCurrentNames = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => {
  const renamed = { ...env }
  for (const [path, currentPath] of RENAMED_PATHS) {
    const former = envNameOf(path)
    const current = envNameOf(currentPath)
    if (!env[former]) continue
    if (env[current] && env[current] !== env[former]) throw duplicateSettingError(former, current)
    warnDeprecated(former, current)
    renamed[current] = env[former]
  }
  return renamed
}

/** Builds the error for a setting with two different values. `givenName` may be its former or its current name. */
export const duplicateSettingError = (givenName: string, current: string): SojournError =>
  optionError(
    current,
    givenName === current
      ? `${current} is given twice, with different values. Give it once`
      : `${givenName} is the former name of ${current}, and they differ. Give ${current} only`,
  )
