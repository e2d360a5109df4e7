/** Keeps renamed flags working. A former name is replaced before parsing, with a deprecation warning. */
import { usageError } from './flags.js'

const RENAMED_SETTINGS = { '--clients-limits-max-walks': '--clients-limits-max-scans' }

/** For each command, maps the former name of a flag to its current name. */
const RENAMED_FLAGS: { readonly [command: string]: { readonly [flag: string]: string } } = {
  get: { '--level': '--read' },
  touch: { '--level': '--write' },
  end: { '--level': '--write' },
  serve: RENAMED_SETTINGS,
  config: RENAMED_SETTINGS,
}

/** Replaces the former names of flags, and calls `warn` for each. @throws INVALID_OPTION if both names are given */
export const withCurrentFlags = (argv: readonly string[], warn: (text: string) => void): readonly string[] => {
  const renames = RENAMED_FLAGS[argv[2] ?? ''] ?? {}
  const nameOf = (arg: string): string => arg.split('=')[0]!
  return argv.map((arg) => {
    const former = nameOf(arg)
    const current = Object.hasOwn(renames, former) ? renames[former] : undefined
    if (current === undefined) return arg
    if (argv.some((other) => nameOf(other) === current))
      throw usageError(current.slice(2), `${former} is the former name of ${current}. Give ${current} only`)
    warn(`${former} is deprecated. Use ${current}`)
    return current + arg.slice(former.length)
  })
}
