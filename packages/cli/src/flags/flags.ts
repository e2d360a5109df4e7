/**
 * Constructors for each type of flag (text, duration, count, choice and so on), and the flags that many commands share.
 * Each constructor returns a flag with its help text and the parser of its value.
 */
import { HANDLE_RULE, type Level, type OptionRule, parseDuration, SojournError } from '@sojourn/core/internal'
import type { Completions, Flag } from '../commands/command.js'

type FlagHelp = Completions & Pick<Flag, 'about' | 'default' | 'short' | 'group'>
/** A flag with a default always has a value. */
type ParsedFlag<T, W> = Flag<W extends { readonly default: string } ? T : T | undefined>

/** Creates a flag that takes one value. @param placeholder the value's name in the help */
const valueFlag = <T, const W extends FlagHelp>(
  help: W,
  placeholder: string,
  read: (text: string, name: string) => T,
): ParsedFlag<T, W> => ({
  ...help,
  placeholder,
  read: (text, name) => (typeof text === 'string' ? read(text, name) : undefined) as never,
})

/** Builds the error for an invalid flag or argument. */
export const invalidFlagError = (name: string, text: string, allowed: string): SojournError =>
  new SojournError('INVALID_OPTION', `${name} is ${JSON.stringify(text)}; give ${allowed}`, {
    option: name.replace('--', ''),
  })

/** A flag without a value. */
export const switchFlag = (about: string): Flag<boolean> => ({ about, read: (text) => text !== undefined })

export const textFlag = <const W extends FlagHelp>(help: W, placeholder = '<text>') =>
  valueFlag(help, placeholder, (given) => given)

/** The value that means "read it from standard input". */
export const STANDARD_INPUT = '-'

/** A flag whose value may be left out and read from standard input, since other users can see arguments. */
export const secretFlag = (help: FlagHelp, name: string): Flag<string | undefined> => ({
  ...help,
  placeholder: `[${name}]`,
  read: (given) => (given === true ? STANDARD_INPUT : (given as string | undefined)),
})

/** Checks a value against a rule of the session API. The error does not quote it, because it may be a secret id. */
const checkRule = (text: string, name: string, { allowed, takes }: OptionRule): string => {
  const option = name.replace('--', '')
  if (takes(text, option, 'sojourn')) return text
  throw new SojournError('INVALID_OPTION', `${name}: give ${allowed}`, { option })
}

/** The handle of a session. */
export const handleFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag(help, '<handle>', (given, name) => checkRule(given, name, HANDLE_RULE))

/** Handles, separated by commas. */
export const handleListFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag(help, '<handles>', (given, name) =>
    given.split(',').map((each) => checkRule(each.trim(), name, HANDLE_RULE)),
  )

export const durationFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag(help, '<duration>', (given, name) => parseDuration(/^\d+$/.test(given) ? Number(given) : given, name))

/** A positive integer. */
export const countFlag = <const W extends FlagHelp>(help: W, max = 999_999_999) =>
  valueFlag(help, '<number>', (given, name) => {
    if (/^[1-9]\d{0,8}$/.test(given) && Number(given) <= max) return Number(given)
    throw invalidFlagError(
      name,
      given,
      max === 999_999_999 ? 'a whole number, 1 or more' : `a whole number from 1 to ${max}`,
    )
  })

export const choiceFlag = <const C extends string, const W extends FlagHelp>(
  choices: readonly C[],
  help: W,
  placeholder: string,
) =>
  valueFlag({ ...help, choices } as W, placeholder, (given, name): C => {
    if (choices.includes(given as C)) return given as C
    throw invalidFlagError(name, given, `one of ${choices.join(', ')}`)
  })

const LEVELS = ['local', 'majority', 'all'] as const

/** A consistency level: `local`, `majority`, `all` or a number of regions. */
export const levelFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag({ ...help, choices: LEVELS } as W, '<level>', (given, name): Level => {
    if (LEVELS.includes(given as never)) return given as Level
    if (/^[1-9]\d{0,3}$/.test(given)) return Number(given)
    throw invalidFlagError(name, given, 'local, majority, all, or a number of regions')
  })

export const fileFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag({ ...help, files: 'file' }, '<file>', (given) => given)
export const directoryFlag = <const W extends FlagHelp>(help: W) =>
  valueFlag({ ...help, files: 'directory' }, '<directory>', (given) => given)

/** A text that may be given more than once. */
export const repeatedTextFlag = (help: FlagHelp, placeholder: string): Flag<readonly string[] | undefined> => ({
  ...help,
  placeholder,
  repeats: true,
  read: (given) => given as readonly string[] | undefined,
})

export const JSON_FLAG = { json: switchFlag('Write one line of JSON, for programs') }
export const QUIET_FLAG = { quiet: switchFlag('Leave out the progress on standard error') }
