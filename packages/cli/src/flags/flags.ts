/**
 * Constructors for each type of flag (text, duration, count, choice and so on), and the flags that many commands share.
 * Each constructor returns a flag with its help text and the parser of its value.
 */
import {
  formatSetting,
  HANDLE_RULE,
  type Level,
  type OptionRule,
  parseDuration,
  SojournError,
} from '@sojourn/core/internal'
import type { Completions, Flag } from '../command.js'

type FlagHelp = Completions & Pick<Flag, 'about' | 'default' | 'short' | 'group'>
/** A flag with a default always has a value. */
type ParsedFlag<T, Help> = Flag<Help extends { readonly default: string } ? T : T | undefined>

/** Creates a flag that takes one value. @param placeholder the value's name in the help */
export const valueFlag = <T, const Help extends FlagHelp>(
  help: Help,
  placeholder: string,
  read: (text: string, name: string) => T,
): ParsedFlag<T, Help> => ({
  ...help,
  placeholder,
  read: (text, name) => (typeof text === 'string' ? read(text, name) : undefined) as never,
})

/** Builds the error for an invalid argument or flag. @param option the flag without its dashes */
export const usageError = (option: string, message: string): SojournError =>
  new SojournError('INVALID_OPTION', message, { option })

export const invalidFlagError = (name: string, text: string, allowed: string): SojournError =>
  usageError(name.replace('--', ''), `${name} is ${formatSetting(text)}; give ${allowed}`)

/** A flag without a value. */
export const switchFlag = (about: string): Flag<boolean> => ({ about, read: (text) => text !== undefined })

export const textFlag = <const Help extends FlagHelp>(help: Help, placeholder = '<text>') =>
  valueFlag(help, placeholder, (text) => text)

/** The value that means "read it from standard input". */
export const STANDARD_INPUT = '-'

/** A flag whose value may be left out and read from standard input, since other users can see arguments. */
export const secretFlag = (help: FlagHelp, name: string): Flag<string | undefined> => ({
  ...help,
  placeholder: `[${name}]`,
  read: (text) => (text === true ? STANDARD_INPUT : (text as string | undefined)),
})

/** Checks a value against a rule of the session API. The error does not quote it, because it may be a secret id. */
const checkRule = (text: string, name: string, { allowed, takes }: OptionRule): string => {
  const option = name.replace('--', '')
  if (takes(text, option, 'sojourn')) return text
  throw usageError(option, `${name}: give ${allowed}`)
}

/** The handle of a session: its public name, which cannot be used to open it. */
export const handleFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag(help, '<handle>', (text, name) => checkRule(text, name, HANDLE_RULE))

/** Session handles, separated by commas. */
export const handleListFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag(help, '<handles>', (text, name) =>
    text.split(',').map((handle) => checkRule(handle.trim(), name, HANDLE_RULE)),
  )

export const durationFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag(help, '<duration>', (text, name) => parseDuration(/^\d+$/.test(text) ? Number(text) : text, name))

/** A positive integer. */
export const countFlag = <const Help extends FlagHelp>(help: Help, max = 999_999_999) =>
  valueFlag(help, '<number>', (text, name) => {
    if (/^[1-9]\d{0,8}$/.test(text) && Number(text) <= max) return Number(text)
    throw invalidFlagError(
      name,
      text,
      max === 999_999_999 ? 'a whole number, 1 or more' : `a whole number from 1 to ${max}`,
    )
  })

export const choiceFlag = <const Choice extends string, const Help extends FlagHelp>(
  choices: readonly Choice[],
  help: Help,
  placeholder: string,
) =>
  valueFlag({ ...help, choices } as Help, placeholder, (text, name): Choice => {
    if (choices.includes(text as Choice)) return text as Choice
    throw invalidFlagError(name, text, `one of ${choices.join(', ')}`)
  })

const LEVELS = ['local', 'majority', 'all'] as const

/** A consistency level: `local`, `majority`, `all` or a number of regions. */
export const levelFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag({ ...help, choices: LEVELS } as Help, '<level>', (text, name): Level => {
    if (LEVELS.includes(text as never)) return text as Level
    if (/^[1-9]\d{0,3}$/.test(text)) return Number(text)
    throw invalidFlagError(name, text, 'local, majority, all, or a number of regions')
  })

export const fileFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag({ ...help, files: 'file' }, '<file>', (text) => text)
export const directoryFlag = <const Help extends FlagHelp>(help: Help) =>
  valueFlag({ ...help, files: 'directory' }, '<directory>', (text) => text)

/** A text that may be given more than once. */
export const repeatedTextFlag = (help: FlagHelp, placeholder: string): Flag<readonly string[] | undefined> => ({
  ...help,
  placeholder,
  repeats: true,
  read: (text) => text as readonly string[] | undefined,
})

export const JSON_FLAG = { json: switchFlag('Write one line of JSON, for programs') }
export const QUIET_FLAG = { quiet: switchFlag('Leave out the progress on standard error') }
