/**
 * Functions for declaring an option once, with its name, rule, default and description. Its type, validation,
 * environment variable, flag, help and documentation are all derived from that declaration (ADR 17).
 */

import { tableRule, wholeNumberRule } from './option-rules.js'
import { checkOptions, type OptionRule, type OptionTable, optionTable } from './options.js'

/** A declared option. Its unit is part of its name, or of its value (`'30m'`). */
export interface Option<in Given = never, out Set = unknown, out Required extends boolean = boolean>
  extends OptionRule<Given, Set> {
  /** The description for documentation, help and docstrings, without its full stop. */
  readonly about: string
  /** The default, as a caller would write it, if there is one. */
  readonly fallback: unknown
  /** Describes the behaviour without a default value. */
  readonly otherwise: string | undefined
  readonly isRequired: Required
  /** True if it must be the same in all regions: see {@link shared}. */
  readonly isShared?: boolean
  /** The name of a group's generated type, if it has one in which all members are present. */
  readonly named?: string
}

/** The options of one object, by name. */
export interface Options {
  readonly [name: string]: Option
}

type RequiredKeys<T extends Options> = {
  [K in keyof T]: T[K] extends Option<never, unknown, infer R> ? (R extends true ? K : never) : never
}[keyof T]

type Given<O> = O extends OptionRule<infer G, unknown> ? G : never

/** The type of the options that a caller gives. */
export type GivenOf<T extends Options> = { readonly [K in RequiredKeys<T>]: Given<T[K]> } & {
  readonly [K in Exclude<keyof T, RequiredKeys<T>>]?: Given<T[K]> | undefined
}

/** The type of the resulting settings: complete, with durations in milliseconds. */
export type SettingsOf<T extends Options> = {
  readonly [K in keyof T]: T[K] extends OptionRule<never, infer S> ? S : never
}

/**
 * Declares an option with a default.
 *
 * @example option(DURATION_RULE, '5s', 'A peer whose clock is off by more is refused')
 */
export const option = <Given, Set>(
  rule: OptionRule<Given, Set>,
  fallback: NoInfer<Given>,
  about: string,
): Option<Given, Set, false> => ({ ...rule, about, fallback, otherwise: undefined, isRequired: false })

/**
 * Declares an optional value without a default.
 * @param otherwise describes the behaviour without it, after "Default:"
 */
export const optional = <Given, Set>(
  rule: OptionRule<Given, Set>,
  about: string,
  otherwise?: string,
): Option<Given, Set | undefined, false> => ({ ...rule, about, fallback: undefined, otherwise, isRequired: false })

/** Declares a required option. */
export const required = <Given, Set>(rule: OptionRule<Given, Set>, about: string): Option<Given, Set, true> => ({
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
export const shared = <Given, Set, R extends boolean>(option: Option<Given, Set, R>): Option<Given, Set, R> => ({
  ...option,
  about: `${option.about}. Set the same in all regions`,
  isShared: true,
})

/** Declares a limit: a whole number in the unit of its name. */
export const limit = (fallback: number, about: string, max?: number): Option<number, number, false> =>
  option(wholeNumberRule(1, max), fallback, about)

const groupRule = <T extends Options>(options: T): OptionRule<GivenOf<T>, SettingsOf<T>> => ({
  ...tableRule<GivenOf<T>>(optionTable<Options>(options)),
  read: (given) => readOptions(options, given),
})

/** Declares a group of options. Without it, their defaults apply. */
export const group = <T extends Options>(
  options: T,
  about = '',
  named?: string,
): Option<GivenOf<T>, SettingsOf<T>, false> => ({
  ...groupRule(options),
  about,
  fallback: {},
  otherwise: undefined,
  isRequired: false,
  ...(named !== undefined && { named }),
})

/** Declares a group whose absence has its own meaning. */
export const optionalGroup = <T extends Options>(
  options: T,
  about: string,
  otherwise: string,
): Option<GivenOf<T>, SettingsOf<T> | undefined, false> => optional(groupRule(options), about, otherwise)

/** The options of a group, if this is one. */
export const optionsOfGroup = ({ inside }: Option): Options | undefined =>
  inside && (Object.fromEntries(inside.rules) as unknown as Options)

/** Converts checked options to settings. */
export const readOptions = <T extends Options>(options: T, given: NoInfer<GivenOf<T>>): SettingsOf<T> =>
  Object.fromEntries(
    Object.entries(options).map(([name, each]) => [name, readOption(each, given[name as keyof typeof given])]),
  ) as SettingsOf<T>

/** Converts one option or its default. */
const readOption = (option: Option, given: unknown): unknown => {
  const value = given === undefined ? option.fallback : given
  return value === undefined || option.read === undefined ? value : option.read(value as never)
}

/** The default settings. */
export const defaultsOf = <T extends Options>(options: T): SettingsOf<T> => readOptions(options, {} as GivenOf<T>)

/**
 * Returns a function that checks options and converts them to settings.
 * @throws INVALID_OPTION, with the option, the fault, and the allowed values
 */
export const settingsReader = <T extends Options>(
  options: T,
  owner: string,
  elsewhere?: { readonly [name: string]: string },
): ((given: GivenOf<T>) => SettingsOf<T>) => {
  const table: OptionTable = optionTable<Options>(options, elsewhere)
  return (given) => {
    checkOptions(given, table, owner)
    return readOptions(options, given)
  }
}
