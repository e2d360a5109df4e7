/**
 * Reusable rules for options, such as durations, levels and lists. A rule validates a value, converts it to a setting,
 * and describes the allowed values for error messages.
 */

import {
  checkOption,
  checkOptions,
  DURATION_ALLOWED,
  type Duration,
  durationMs,
  type OptionRule,
  type OptionTable,
  refuseOption,
} from './options.js'

/** Marks a rule, so that errors never show the value. */
export const secretOption = <Given, Setting>(rule: OptionRule<Given, Setting>): OptionRule<Given, Setting> => ({
  ...rule,
  isSecret: true,
})

/** Sets the TypeScript type that generated declarations use for a rule's values. */
export const typedOption = <Given>(
  type: string,
  rule: Omit<OptionRule, 'type' | 'read'>,
): OptionRule<Given, Given> => ({
  ...rule,
  type,
})

export const textRule = (
  allowed: string,
  isAllowed: (text: string) => boolean = (text) => text !== '',
): OptionRule<string, string> => ({
  allowed,
  type: 'string',
  takes: (value) => typeof value === 'string' && isAllowed(value),
})

/** True for a URL with one of these protocols. */
export const isAddress = (url: unknown, protocols: RegExp): boolean =>
  typeof url === 'string' && URL.canParse(url) && protocols.test(new URL(url).protocol)

export const wholeNumberRule = (min: number, max = Number.MAX_SAFE_INTEGER): OptionRule<number, number> => ({
  allowed: max === Number.MAX_SAFE_INTEGER ? `a whole number, ${min} or more` : `a whole number from ${min} to ${max}`,
  type: 'number',
  kind: 'integer',
  takes: (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max,
})

/** A duration, which is converted to milliseconds. */
export const DURATION_RULE: OptionRule<Duration, number> = {
  allowed: DURATION_ALLOWED,
  type: 'Duration',
  kind: 'duration',
  takes: (value) => durationMs(value) !== undefined,
  read: (given) => durationMs(given)!,
}

/** Like {@link DURATION_RULE}, but refuses a small bare number, which was probably meant as seconds or days. */
export const longDurationRule = (minMs: number, example: string): OptionRule<Duration, number> => ({
  ...DURATION_RULE,
  allowed: `a number with a unit, such as '${example}', or ${minMs} milliseconds or more`,
  takes: (value) => durationMs(value) !== undefined && (typeof value !== 'number' || value >= minMs),
})

/** Like {@link DURATION_RULE}, with 0 for none. */
export const DURATION_OR_ZERO_RULE: OptionRule<Duration, number> = {
  ...DURATION_RULE,
  allowed: `0, ${DURATION_ALLOWED}`,
  takes: (value) => value === 0 || durationMs(value) !== undefined,
  read: (given) => durationMs(given) ?? 0,
}

export const FLAG_RULE: OptionRule<boolean, boolean> = {
  allowed: 'true or false',
  type: 'boolean',
  kind: 'boolean',
  takes: (value) => typeof value === 'boolean',
}

export const FUNCTION_RULE: OptionRule = {
  allowed: 'a function',
  type: 'Function',
  takes: (value) => typeof value === 'function',
}

export const choiceRule = <C extends string>(choices: readonly C[]): OptionRule<C, C> => ({
  allowed: `one of ${choices.map((choice) => `'${choice}'`).join(', ')}`,
  allowedText: `one of ${choices.join(', ')}`,
  type: choices.map((choice) => `'${choice}'`).join(' | '),
  takes: (value) => choices.includes(value as C),
  words: choices,
})

/** Accepts an implementation of a port, such as a clock or a sink: an object that has these methods. */
export const portRule = (...methods: readonly string[]): OptionRule => ({
  allowed: `an object with ${methods.join(', ')}`,
  type: 'object',
  takes(value, option) {
    if (typeof value !== 'object' || value === null) return false
    const missing = methods.filter((method) => typeof (value as Record<string, unknown>)[method] !== 'function')
    if (missing.length > 0 && missing.length < methods.length)
      refuseOption(option, `has no function ${missing.join(', ')}. Give ${this.allowed}`)
    return missing.length === 0
  },
})

/** Accepts an object with the options of a table. */
export const tableRule = <Given>(inside: OptionTable): OptionRule<Given, Given> => ({
  allowed: `an object with any of ${[...inside.rules.keys()].join(', ')}`,
  type: 'object',
  takes: (value, option, owner) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
    checkOptions(value, inside, owner, option)
    return true
  },
  inside,
})

/** Accepts an array whose items follow a rule. @param min the minimum number of items */
export const listRule = <Given>(
  item: OptionRule<Given>,
  {
    allowed,
    allowedText = allowed,
    min = 0,
  }: { readonly allowed: string; readonly allowedText?: string; readonly min?: number },
): OptionRule<readonly Given[], readonly Given[]> => ({
  allowed,
  allowedText,
  type: `readonly ${item.type}[]`,
  kind: 'list',
  takes: (value, option, owner) => {
    if (!Array.isArray(value) || value.length < min) return false
    value.forEach((element, index) => {
      checkOption(element, `${option}.${index}`, item, owner)
    })
    return true
  },
})
