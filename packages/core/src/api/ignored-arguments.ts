/**
 * Warns of arguments that a method ignores, as in `count({ subject })`. Such a call has always run, so it is not refused.
 *
 * A region, replica or client is wrapped, and not its class, because regions use the same classes for internal
 * calls. The middleware's `getNow` and `replaceNow` are not wrapped, and a correct call pays for a comparison.
 */
import { isPlainObject } from '../document/value.js'
import { warnOnceAbout } from '../errors/warning.js'
import { maskedValue } from '../errors/wording.js'

/** A parameter for which the method accepts wrong values. Other parameters need only their name. */
export interface LenientParameter {
  readonly name: string
  readonly allowed: string
  readonly takes: (value: unknown) => boolean
}

export interface MethodSignature {
  readonly parameters: readonly (string | LenientParameter)[]
  /** Says what the method does without the surplus argument, and how to get what the app probably wanted. */
  readonly advice?: string | undefined
  /** Looks for mistakes that only the result reveals. It returns that result. */
  readonly review?: (result: never, args: readonly unknown[]) => unknown
}

export type MethodSignatures = { readonly [method: string]: MethodSignature }

type Method = (...args: unknown[]) => unknown

/** Wraps those of the methods that the object has. @param prefix precedes a method's name in warnings */
export const withArgumentWarnings = <T extends object>(target: T, signatures: MethodSignatures, prefix = ''): T => {
  for (const [name, signature] of Object.entries(signatures))
    if (name in target) {
      const value = wrap(target as Record<string, Method>, name, signature, prefix + name)
      Object.defineProperty(target, name, { value, writable: true, configurable: true })
    }
  return target
}

const wrap = (target: Record<string, Method>, name: string, signature: MethodSignature, label: string): Method => {
  const { parameters, review } = signature
  const hasLenientParameter = parameters.some((parameter) => typeof parameter !== 'string')
  const ownMethod = Object.hasOwn(target, name) ? target[name] : undefined
  const prototype: typeof target = Object.getPrototypeOf(target)
  const unchecked = function (this: unknown, ...args: unknown[]) {
    const result = (ownMethod ?? prototype[name]!).apply(this, args)
    return review ? review(result as never, args) : result
  }
  // If the target is a prototype, its instances count too, unless a subclass gives the method other parameters.
  const isReceiver = (object: unknown): boolean => object === target || Object(object)[name] === checked
  const checked = function (this: unknown, ...args: unknown[]) {
    if ((hasLenientParameter || args.length > parameters.length) && isReceiver(this) && !isIteration(args))
      warnIfIgnored(label, signature, args)
    return unchecked.apply(this, args)
  }
  for (const method of [unchecked, checked])
    Object.defineProperties(method, { name: { value: name }, length: { value: target[name]!.length } })
  // A bound method is a callback, as in `process.on('SIGTERM', close)`, so the app does not choose its arguments.
  // Mocks and `util.callbackify` give this `bind` to their own function, which must stay the one that is bound.
  function bind(this: Method, ...args: [unknown, ...unknown[]]) {
    return unchecked.bind.apply(this === checked ? unchecked : this, args)
  }
  // Jest's automatic mocks skip a getter, but would replace a plain property.
  return Object.defineProperty(checked, 'bind', { get: () => bind })
}

/** True for the arguments with which `map` and `forEach` call a function. */
const isIteration = ([item, key, all]: readonly unknown[]): boolean =>
  Array.isArray(all) ? typeof key === 'number' && all[key] === item : all instanceof Set || all instanceof Map

/** True for an argument that asks for nothing, such as the default `{}` of an app's wrapper. */
export const isBlankArgument = (value: unknown): boolean =>
  value === undefined ||
  value === null ||
  (isPlainObject(value) && Object.values(value).every((field) => field === undefined))

const warnIfIgnored = (label: string, { parameters, advice }: MethodSignature, args: readonly unknown[]): void => {
  for (let at = 0; at < Math.max(args.length, parameters.length); at++) {
    const parameter = parameters[at]
    const value = args[at]
    if (typeof parameter === 'string' || (parameter ? parameter.takes(value) : isBlankArgument(value))) continue
    const names = parameters.map((each) => (typeof each === 'string' ? each : each.name)).join(', ')
    const problem = parameter
      ? `got ${maskedValue(value)} as \`${parameter.name}\`; give ${parameter.allowed}`
      : `ignores argument ${at + 1}, which is ${maskedValue(value)}`
    const remedy = typeof value === 'function' ? 'That function is never called' : advice
    warnOnceAbout(label, 'SOJOURN_ARGUMENT', `${label}(${names}) ${problem}${remedy ? `. ${remedy}` : ''}`)
  }
}
