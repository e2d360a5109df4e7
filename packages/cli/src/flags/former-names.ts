/** Flags of earlier versions, which still work and warn. */
import { SojournError } from '@sojourn/core/internal'

const SETTINGS = { '--clients-limits-max-walks': '--clients-limits-max-scans' }

/** By the first word of the command. */
const FORMER: { readonly [command: string]: { readonly [flag: string]: string } } = {
  get: { '--level': '--read' },
  touch: { '--level': '--write' },
  end: { '--level': '--write' },
  serve: SETTINGS,
  config: SETTINGS,
}

/**
 * Replaces former names of flags.
 * @param warn is called for each of them
 * @throws INVALID_OPTION if both names are given
 */
export const withPresentFlags = (argv: readonly string[], warn: (text: string) => void): readonly string[] => {
  const flags = FORMER[argv[2] ?? ''] ?? {}
  const nameOf = (arg: string): string => arg.split('=')[0]!
  return argv.map((arg) => {
    const former = nameOf(arg)
    const present = Object.hasOwn(flags, former) ? flags[former] : undefined
    if (present === undefined) return arg
    if (argv.some((each) => nameOf(each) === present))
      throw new SojournError('INVALID_OPTION', `${former} is the former name of ${present}. Give ${present} only`, {
        option: present.slice(2),
      })
    warn(`${former} is deprecated. Use ${present}`)
    return present + arg.slice(former.length)
  })
}
