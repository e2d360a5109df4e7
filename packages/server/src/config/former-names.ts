/** Keeps renamed settings working. A former name is mapped to the current one, with a deprecation warning. */
import { SojournError, warnDeprecated } from '@sojourn/core/internal'
import { envOf } from './catalogue.js'

/** The current path of each renamed setting, by its former path. */
const FORMER: ReadonlyMap<string, string> = new Map([['clients.limits.maxWalks', 'clients.limits.maxScans']])

/** The environment variables of the former names. */
export const FORMER_VARIABLES = [...FORMER.keys()].map(envOf)

/** Returns the current path of a setting in a file, and warns if the given one is deprecated. */
export const currentPathOf = (path: string): string => {
  const current = FORMER.get(path)
  if (current !== undefined) warnDeprecated(path, current)
  return current ?? path
}

/** Copies deprecated variables to their current names. @throws INVALID_OPTION if both are set and differ */
export const withCurrentNames = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv => {
  const renamed = { ...env }
  for (const [path, currentPath] of FORMER) {
    const [former, current] = [envOf(path), envOf(currentPath)]
    if (!env[former]) continue
    if (env[current] && env[current] !== env[former]) throw duplicateSettingError(former, current)
    warnDeprecated(former, current)
    renamed[current] = env[former]
  }
  return renamed
}

/** Builds the error for a setting with two different values. `other` is its former name, or the same name again. */
export const duplicateSettingError = (other: string, current: string): SojournError =>
  new SojournError(
    'INVALID_OPTION',
    other === current
      ? `${current} is given twice, with different values. Give it once`
      : `${other} is the former name of ${current}, and they differ. Give ${current} only`,
    { option: current },
  )
