/**
 * Validates an options object against a table of rules. Errors name the option and the allowed values, and suggest a
 * correction for a misspelt name. option-table.ts builds the tables from declarations.
 */
import { invalidOption, SojournError } from '../errors/errors.js'
import { formatSetting, formatUnknownValue, maskedValue, nearestName } from '../errors/wording.js'

/**
 * Refuses a valid value that contradicts another one.
 * @example refuseOption('tls', 'the transport in ports.transport does not use it. Give one of them')
 * @throws INVALID_OPTION
 */
export const refuseOption = (option: string, problem: string): never => {
  throw new SojournError('INVALID_OPTION', `${option}: ${problem}`, { option })
}

/** The reason why values that are each valid do not fit together. The error message is `option`, then `what`. */
export interface OptionFault {
  readonly option: string
  readonly what: string
}

/** @throws INVALID_OPTION for the first fault */
export const throwFirstFault = ([fault]: readonly OptionFault[]): void => {
  if (fault) throw invalidOption(fault.option, fault.what)
}

/** The format of an option in environment variables and flags. */
export type TextKind = 'text' | 'integer' | 'boolean' | 'duration' | 'level' | 'map' | 'list'

/** The rule of an option. `Given` is the type that a caller passes, and `Setting` is the type after conversion. */
export interface OptionRule<in Given = never, out Setting = unknown> {
  /** The allowed values, as error messages put them after "give". */
  readonly allowed: string
  /** The same for environment variables and flags, if it differs. */
  readonly allowedText?: string
  /** The format in environment variables and flags. Default: `text`. */
  readonly kind?: TextKind
  /** The TypeScript type of the value, for generated declarations. */
  readonly type?: string
  /**
   * Returns true for a valid value. For invalid parts of a value, a rule throws its own error, which names the part.
   * @param option the option's path, for errors
   */
  readonly takes: (value: unknown, option: string, owner: string) => boolean
  readonly isRequired?: boolean
  /** Set for secrets and ids, whose values are never shown. */
  readonly isSecret?: boolean
  /** The valid words, for suggestions. */
  readonly words?: readonly string[]
  /** The options of a group. */
  readonly inside?: OptionTable
  /** Converts the value to a setting. Default: unchanged. @param budget the option `memory`, for the limits in a group */
  read?(given: Given, budget?: number): Setting
}

/** The valid options of one object, by name. */
export interface OptionTable {
  readonly rules: ReadonlyMap<string, OptionRule>
  readonly required: readonly string[]
  /** Advice by option name, for names that are invalid here but that callers know from other products. */
  readonly elsewhere: ReadonlyMap<string, string>
}

/** A mapped type, so that the compiler reports missing rules. */
export type RulesOf<T> = { readonly [K in keyof Required<T>]: OptionRule }

export const optionTable = <T extends object>(
  rules: RulesOf<T>,
  elsewhere: { readonly [name: string]: string } = {},
): OptionTable => {
  const entries = Object.entries<OptionRule>(rules)
  return {
    rules: new Map(entries),
    required: entries.filter(([, rule]) => rule.isRequired).map(([name]) => name),
    elsewhere: new Map(Object.entries(elsewhere)),
  }
}

/**
 * Validates options against their table. It costs almost nothing for an empty object, because hot calls use it.
 *
 * @example checkOptions({ wirte: 'all' }, table, 'update') // wirte is not an option of update. It is "all". …
 * @param owner the function that receives the options
 * @param groupPath the path of the group that `given` is, or '' for the top level
 * @throws INVALID_OPTION, with the name, the value, the allowed values, and a suggestion for a misspelt name
 */
export const checkOptions = (given: unknown, table: OptionTable, owner: string, groupPath = ''): void => {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) throw notAnObjectError(given, table, owner)
  const options = given as { readonly [name: string]: unknown }
  for (const name in options) {
    const rule = table.rules.get(name)
    if (rule === undefined) throw unknownOptionError(name, options[name], table, owner, groupPath)
    const value = options[name]
    if (value !== undefined) checkOption(value, pathIn(groupPath, name), rule, owner)
  }
  for (const name of table.required)
    if (options[name] === undefined)
      throw invalidOption(pathIn(groupPath, name), `is not set; give ${table.rules.get(name)!.allowed}`)
}

const pathIn = (groupPath: string, name: string): string => (groupPath === '' ? name : `${groupPath}.${name}`)

/** Checks one value. @throws INVALID_OPTION */
export const checkOption = (value: unknown, option: string, rule: OptionRule, owner = option): void => {
  if (rule.takes(value, option, owner)) return
  const valueText = rule.isSecret ? maskedValue(value) : formatSetting(value)
  const suggestion = typeof value === 'string' && rule.words ? nearestName(value, rule.words) : undefined
  const question = suggestion === undefined ? '' : ` (did you mean ${JSON.stringify(suggestion)}?)`
  throw invalidOption(option, `is ${valueText}${question}; give ${rule.allowed}`)
}

const notAnObjectError = (given: unknown, { rules }: OptionTable, owner: string): SojournError =>
  new SojournError(
    'INVALID_OPTION',
    `the options of ${owner} are ${maskedValue(given)}; give an object with any of ${[...rules.keys()].join(', ')}`,
    { option: 'options' },
  )

/** Names under which other libraries take secrets. */
const SECRET_NAME = /secret|pass(word|wd|phrase|$)|token|keys?$/i

/** Names that are no typos, although `ttl` looks like `tls`: the options that they can mean, and otherwise a hint. */
const KNOWN_NAMES = new Map<string, { readonly means: readonly string[]; readonly hint?: string }>([
  [
    'ttl',
    {
      means: ['idleTimeout', 'session.idleTimeout'],
      hint: 'The TTL of sessions is `session.idleTimeout` of the region or server',
    },
  ],
  ['port', { means: ['listen.port', 'url'] }],
  [
    'counters',
    { means: [], hint: 'Call increment(id, path), or give `counters` to the middleware, SojournStore or replace' },
  ],
])

const hasPath = ({ rules }: OptionTable, path: string): boolean => {
  const [name, inner] = path.split('.')
  return inner === undefined ? rules.has(path) : rules.get(name!)?.inside?.rules.has(inner) === true
}

const unknownOptionError = (
  name: string,
  value: unknown,
  table: OptionTable,
  owner: string,
  groupPath: string,
): SojournError => {
  const names = [...table.rules.keys()]
  const known = KNOWN_NAMES.get(name)
  const meant = known?.means.find((path) => hasPath(table, path))
  const hint = table.elsewhere.get(name) ?? (meant ? undefined : known?.hint)
  const suggestion = hint === undefined ? (meant ?? nearestName(name, names) ?? findInGroups(name, table)) : undefined
  const isSecret = SECRET_NAME.test(name) || (suggestion !== undefined && table.rules.get(suggestion)?.isSecret)
  const valueText = isSecret ? maskedValue(value) : formatUnknownValue(value)
  const question = suggestion === undefined ? '' : `Did you mean ${pathIn(groupPath, suggestion)}? `
  const advice = hint === undefined ? question : `${hint}. `
  const choices = `${groupPath === '' ? 'There are' : `In ${groupPath} there are`} ${names.join(', ')}`
  return invalidOption(pathIn(groupPath, name), `is not an option of ${owner}. It is ${valueText}. ${advice}${choices}`)
}

/** Finds the group of an option that was given outside of it: `idleTimeout` → `session.idleTimeout`. */
const findInGroups = (name: string, { rules }: OptionTable): string | undefined => {
  for (const [group, { inside }] of rules) {
    const suggestion = inside && nearestName(name, inside.rules.keys())
    if (suggestion !== undefined) return `${group}.${suggestion}`
  }
  return undefined
}
