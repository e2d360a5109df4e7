/**
 * Refuses the arguments that a method would ignore, as in `count({ subject })`, which would count all sessions.
 *
 * A region, replica or client is wrapped, and not its class, because regions use the same classes for internal
 * calls. The middleware's `open` and `save` are not wrapped, and a correct call pays for a comparison.
 */

import { SojournError } from '../base/errors/errors.js'
import { maskedValue } from '../base/errors/wording.js'
import { rejection } from '../base/task.js'
import { isPlainObject } from '../crdt/document/value.js'

/** A parameter that the method itself does not validate. Other parameters need only their name. */
export interface LenientParameter {
  readonly name: string
  readonly allowed: string
  readonly takes: (value: unknown) => boolean
}

export interface MethodSignature {
  /** Without this, the method takes any arguments. */
  readonly parameters?: readonly (string | LenientParameter)[]
  /** Says what the method does, and how to get what the app probably wanted of a surplus argument. */
  readonly advice?: string | undefined
  /** Delivers a refusal as the method delivers its other errors. By default, the call returns a rejected promise. */
  readonly fail?: (error: SojournError, args: readonly unknown[]) => unknown
  /** Looks for mistakes that only the result reveals. It returns that result, or one that fails. */
  readonly review?: (result: never, args: readonly unknown[]) => unknown
}

export type MethodSignatures = { readonly [method: string]: MethodSignature }

/** The signature of a method that returns no promise, and so throws its refusals. */
export const synchronous = (parameters: MethodSignature['parameters'] = [], advice?: string): MethodSignature => ({
  parameters,
  advice,
  fail: (error) => {
    throw error
  },
})

type Method = (...args: unknown[]) => unknown

/** Wraps those of the methods that the object has. @param prefix precedes a method's name in errors */
export const withArgumentChecks = <T extends object>(target: T, signatures: MethodSignatures, prefix = ''): T => {
  for (const [name, signature] of Object.entries(signatures))
    if (name in target) {
      const value = wrap(target as Record<string, Method>, name, signature, prefix + name)
      Object.defineProperty(target, name, { value, writable: true, configurable: true })
    }
  return target
}

const wrap = (target: Record<string, Method>, name: string, signature: MethodSignature, label: string): Method => {
  const { parameters, review, fail = rejection } = signature
  const hasLenientParameter = parameters?.some((parameter) => typeof parameter !== 'string')
  const ownMethod = Object.hasOwn(target, name) ? target[name] : undefined
  const prototype: typeof target = Object.getPrototypeOf(target)
  // If the target is a prototype, its instances count too, unless a subclass gives the method other parameters.
  const isReceiver = (object: unknown): boolean => object === target || Object(object)[name] === method
  const refusing = (isMistake: (surplus: unknown) => boolean): Method => {
    const checked = function (this: unknown, ...args: unknown[]) {
      if (parameters && (hasLenientParameter || args.length > parameters.length) && isReceiver(this)) {
        const problem = problemOf(parameters, args, isMistake)
        if (problem) return fail(refusal(label, signature, problem), args)
      }
      const result = (ownMethod ?? prototype[name]!).apply(this, args)
      return review ? review(result as never, args) : result
    }
    return Object.defineProperties(checked, { name: { value: name }, length: { value: target[name]!.length } })
  }
  const method = refusing((surplus) => !isBlankArgument(surplus))
  // A bound method is often a callback, as in `process.on('SIGUSR2', isolate)`, whose arguments the app does not choose.
  // So it refuses only those that look like a filter or options.
  const asCallback = refusing((surplus) => isPlainObject(surplus) && !isBlankArgument(surplus))
  // Mocks and `util.callbackify` give this `bind` to their own function, which must stay the one that is bound.
  function bind(this: Method, ...args: [unknown, ...unknown[]]) {
    return asCallback.bind.apply(this === method ? asCallback : this, args)
  }
  // Jest's automatic mocks skip a getter, but would replace a plain property.
  return Object.defineProperty(method, 'bind', { get: () => bind })
}

/** True for the arguments with which `map` and `forEach` call a function. */
const isIteration = ([item, key, all]: readonly unknown[]): boolean =>
  Array.isArray(all) ? typeof key === 'number' && all[key] === item : all instanceof Set || all instanceof Map

/** True for an argument that asks for nothing, such as the default `{}` of an app's wrapper. */
export const isBlankArgument = (value: unknown): boolean =>
  value === undefined ||
  value === null ||
  (isPlainObject(value) && Object.values(value).every((field) => field === undefined))

/** Describes the first mistaken argument, if there is one. */
const problemOf = (
  parameters: readonly (string | LenientParameter)[],
  args: readonly unknown[],
  isMistake: (surplus: unknown) => boolean,
): string | undefined => {
  // Of an iteration's arguments, the app has chosen only the item.
  const count = isIteration(args) ? 1 : Math.max(args.length, parameters.length)
  for (let at = 0; at < count; at++) {
    const parameter = parameters[at]
    const value = args[at]
    if (parameter === undefined && isMistake(value)) return `takes no argument ${at + 1}, but got ${maskedValue(value)}`
    if (typeof parameter === 'object' && !parameter.takes(value))
      return `got ${maskedValue(value)} as \`${parameter.name}\`; give ${parameter.allowed}`
  }
  return undefined
}

const refusal = (label: string, { parameters = [], advice }: MethodSignature, problem: string): SojournError => {
  const names = parameters.map((each) => (typeof each === 'string' ? each : each.name)).join(', ')
  return new SojournError('INVALID_OPTION', `${label}(${names}) ${problem}${advice ? `. ${advice}` : ''}`)
}
