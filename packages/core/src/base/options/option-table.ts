/**
 * Functions for declaring an option once, with its name, rule, default and description. Its type, validation,
 * environment variable, flag, help and documentation are all derived from that declaration.
 *
 * Otherwise, an option would be written in up to eight places, which drift apart. The interfaces are generated from the
 * tables, and not the other way round: rules and defaults would be tags that no compiler checks, and `--help` needs the
 * texts at run time.
 */

import { BUDGET_RULE, budgetOf, FULL_BUDGET, type Size } from './memory.js'
import { tableRule, wholeNumberRule } from './option-rules.js'
import { checkOptions, type OptionRule, type OptionTable, optionTable } from './options.js'

/** A declared option. Its unit is part of its name, or of its value (`'30m'`). */
export interface Option<in Given = never, out Setting = unknown, out Required extends boolean = boolean>
  extends OptionRule<Given, Setting> {
  /** The description for documentation, help and docstrings, without its full stop. */
  readonly about: string
  /** The default, as a caller would write it, if there is one. */
  readonly fallback: unknown
  /** Returns the default that follows from the option `memory`, in bytes. It replaces `fallback`. */
  readonly fallbackFor?: (budget: number) => unknown
  /** Only for the option `memory`: returns the budget in bytes that a valid value, or none, stands for. */
  readonly budgetOf?: (given: unknown) => number
  /**
   * What happens if the option is omitted, in words for the documentation. Beside a `fallback`, it says that writing that
   * value does not do the same, and the documentation then shows only the words.
   */
  readonly otherwise: string | undefined
  readonly isRequired: Required
  /** True if it must be the same in all regions: see {@link shared}. */
  readonly isShared?: boolean
  /** For a group: true if it can be turned off with `false`. */
  readonly takesFalse?: boolean
  /** For a group: the name of an additional generated type, in which all of its options are present. */
  readonly named?: string
}

export interface Options {
  readonly [name: string]: Option
}

type RequiredKeys<T extends Options> = {
  [K in keyof T]: T[K] extends Option<never, unknown, infer R> ? (R extends true ? K : never) : never
}[keyof T]

type Given<O> = O extends OptionRule<infer G, unknown> ? G : never

/** The type of the options that a caller gives. */
export type InputOf<T extends Options> = { readonly [K in RequiredKeys<T>]: Given<T[K]> } & {
  readonly [K in Exclude<keyof T, RequiredKeys<T>>]?: Given<T[K]> | undefined
}

/** The type of the resulting settings: complete, with durations in milliseconds. */
export type SettingsOf<T extends Options> = {
  readonly [K in keyof T]: T[K] extends OptionRule<never, infer S> ? S : never
}

/**
 * Declares an option with a default.
 * @example option(DURATION_RULE, '5s', 'A peer whose clock is off by more is refused')
 */
export const option = <Given, Setting>(
  rule: OptionRule<Given, Setting>,
  fallback: NoInfer<Given>,
  about: string,
): Option<Given, Setting, false> => ({ ...rule, about, fallback, otherwise: undefined, isRequired: false })

/** Declares an option without a default. @param otherwise says what happens if it is omitted, after "Default:" */
export const optional = <Given, Setting>(
  rule: OptionRule<Given, Setting>,
  about: string,
  otherwise?: string,
): Option<Given, Setting | undefined, false> => ({ ...rule, about, fallback: undefined, otherwise, isRequired: false })

export const required = <Given, Setting>(
  rule: OptionRule<Given, Setting>,
  about: string,
): Option<Given, Setting, true> => ({
  ...rule,
  about,
  fallback: undefined,
  otherwise: undefined,
  isRequired: true,
})

/**
 * Declares an option that must be the same in all regions. Regions compare it when they link, unless it is secret.
 * @example shared(option(DURATION_RULE, '30d', 'A session expires after this, even if in use'))
 */
export const shared = <Given, Setting, R extends boolean>(
  option: Option<Given, Setting, R>,
): Option<Given, Setting, R> => ({
  ...option,
  about: `${option.about}. Set the same in all regions`,
  isShared: true,
})

/** Declares a limit: a whole number in the unit of its name. */
export const limit = (fallback: number, about: string, max?: number): Option<number, number, false> =>
  option(wholeNumberRule(1, max), fallback, about)

const memoryOption = (): Option<Size, number, false> => ({
  ...option(
    BUDGET_RULE,
    FULL_BUDGET,
    'The budget for the caches and buffers of this process. Limits that follow it show their defaults for 256 MB',
  ),
  fallback: undefined,
  fallbackFor: (budget) => budget,
  otherwise: "an eighth of the container's memory, at most 256 MB",
  budgetOf,
})

/** It is marked as pure, so that the bundle of an edge function leaves out the code that finds a container's memory. */
export const MEMORY_OPTION = /* @__PURE__ */ memoryOption()

/** Lets the default of a limit follow `memory`, down to a minimum. */
export const budgeted = (limit: Option<number, number, false>, min: number): Option<number, number, false> => ({
  ...limit,
  about: `${limit.about}. Follows \`memory\``,
  fallbackFor: (budget) => Math.max(min, Math.floor(((limit.fallback as number) * budget) / FULL_BUDGET)),
})

const groupRule = <T extends Options>(options: T): OptionRule<InputOf<T>, SettingsOf<T>> => ({
  ...tableRule<InputOf<T>>(optionTable<Options>(options)),
  read: (given, budget) => readOptions(options, given, budget),
})

/** Declares a group of options. Without it, their defaults apply. */
export const group = <T extends Options>(
  options: T,
  about = '',
  named?: string,
): Option<InputOf<T>, SettingsOf<T>, false> => ({
  ...option(groupRule(options), {} as InputOf<T>, about),
  ...(named !== undefined && { named }),
})

/** Declares a group that is undefined if it is omitted, instead of taking the defaults of its options. */
export const optionalGroup = <T extends Options>(
  options: T,
  about: string,
  otherwise: string,
): Option<InputOf<T>, SettingsOf<T> | undefined, false> => optional(groupRule(options), about, otherwise)

/** Lets a group also be `false`, which is short for the options `off`. */
export const orFalse = <Given, Setting>(
  group: Option<Given, Setting, false>,
  off: NoInfer<Given>,
): Option<Given | false, Setting, false> => ({
  ...group,
  allowed: `false, or ${group.allowed}`,
  takesFalse: true,
  takes: (value, option, owner) => value === false || group.takes(value, option, owner),
  read: (given, budget) => group.read!(given === false ? off : given, budget),
})

/** The options of a group, if this is one. */
export const optionsOfGroup = ({ inside }: Option): Options | undefined =>
  inside && (Object.fromEntries(inside.rules) as unknown as Options)

/** Converts checked options to settings. */
export const readOptions = <T extends Options>(
  options: T,
  given: NoInfer<InputOf<T>>,
  budget = options.memory?.budgetOf?.((given as { memory?: unknown }).memory) ?? FULL_BUDGET,
): SettingsOf<T> =>
  Object.fromEntries(
    Object.entries(options).map(([name, declared]) => [name, readOption(declared, given[name as never], budget)]),
  ) as SettingsOf<T>

const readOption = (option: Option, given: unknown, budget: number): unknown => {
  const value = given === undefined ? (option.fallbackFor?.(budget) ?? option.fallback) : given
  return value === undefined || option.read === undefined ? value : option.read(value as never, budget)
}

export const defaultsOf = <T extends Options>(options: T): SettingsOf<T> => readOptions(options, {} as InputOf<T>)

/**
 * Returns a function that checks options and converts them to settings.
 * @param owner the function that receives the options, for error messages
 * @throws INVALID_OPTION, with the option, the fault, and the allowed values
 */
export const settingsReader = <T extends Options>(
  options: T,
  owner: string,
  elsewhere?: { readonly [name: string]: string },
): ((given: InputOf<T>) => SettingsOf<T>) => {
  const table: OptionTable = optionTable<Options>(options, elsewhere)
  return (given) => {
    checkOptions(given, table, owner)
    return readOptions(options, given)
  }
}
