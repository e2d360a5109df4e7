/**
 * A small schema library for the JSON of the admin API and of HTTP clients. A shape validates a value, describes the
 * allowed values for errors, and gives the TypeScript type.
 */
import { type ErrorCode, type OptionRule, SojournError } from '@sojourn/core/internal'

/** The path of an invalid value, and a description of the allowed values. */
interface Fault {
  readonly path: readonly string[]
  readonly allowed: string
}

export interface JsonShape<T> {
  /** Returns undefined for a valid value. */
  fault(value: unknown): Fault | undefined
  /** For the type checker only; never set. */
  readonly type?: T
}

export type JsonOf<S> = S extends JsonShape<infer T> ? T : never

type Fields = { readonly [name: string]: JsonShape<unknown> }
/** Mapped over the keys of `F` directly, so that editors show the comments of its fields. */
type Struct<F extends Fields> = {
  readonly [K in keyof F as undefined extends JsonOf<F[K]> ? never : K]: JsonOf<F[K]>
} & {
  readonly [K in keyof F as undefined extends JsonOf<F[K]> ? K : never]?: JsonOf<F[K]>
}

const scalarShape = <T>(allowed: string, takes: (value: unknown) => boolean): JsonShape<T> => ({
  fault: (value) => (takes(value) ? undefined : { path: [], allowed }),
})

export const anything = scalarShape<unknown>('anything', () => true)

export const flag = scalarShape<boolean>('true or false', (value) => typeof value === 'boolean')

export const finiteNumber = scalarShape<number>('a number', Number.isFinite)

export const wholeNumber = (max = Number.MAX_SAFE_INTEGER): JsonShape<number> =>
  scalarShape(
    `a whole number from 0 to ${max}`,
    (value) => Number.isSafeInteger(value) && Number(value) >= 0 && Number(value) <= max,
  )

/** A string of `min` to `max` characters. `T` lists the known values; later versions may send others. */
export const text = <T extends string = string>(min = 0, max = Number.MAX_SAFE_INTEGER): JsonShape<T> =>
  scalarShape(
    max === Number.MAX_SAFE_INTEGER ? 'a text' : `a text of ${min} to ${max} characters`,
    (value) => typeof value === 'string' && value.length >= min && value.length <= max,
  )

/** Builds a shape from an option's rule. The value must not be an object. */
export const shapeOfRule = <T>({ allowed, takes }: OptionRule<T, unknown>): JsonShape<T> =>
  scalarShape(allowed, (value) => takes(value, '', ''))

export const oneOf = <const W extends readonly string[]>(...words: W): JsonShape<W[number]> =>
  scalarShape(words.length === 1 ? words[0]! : `one of ${words.join(', ')}`, (value) => words.includes(value as string))

export const either = <A, B>(a: JsonShape<A>, b: JsonShape<B>, allowed: string): JsonShape<A | B> =>
  scalarShape(allowed, (value) => a.fault(value) === undefined || b.fault(value) === undefined)

export const nullValue = scalarShape<null>('null', (value) => value === null)

/** An optional value. Fields that are added later must be optional, as a command may query the previous release. */
export const maybe = <T>(shape: JsonShape<T>): JsonShape<T | undefined> => ({
  fault: (value) => (value === undefined ? undefined : shape.fault(value)),
})

const firstFault = (entries: readonly (readonly [name: string, value: unknown, shape: JsonShape<unknown>])[]) => {
  for (const [name, value, shape] of entries) {
    const fault = shape.fault(value)
    if (fault) return { ...fault, path: [name, ...fault.path] }
  }
  return undefined
}

export const list = <T>(item: JsonShape<T>, max = Number.MAX_SAFE_INTEGER): JsonShape<readonly T[]> => ({
  fault: (value) =>
    Array.isArray(value) && value.length <= max
      ? firstFault(value.map((element, index) => [String(index), element, item]))
      : { path: [], allowed: max === Number.MAX_SAFE_INTEGER ? 'a list' : `a list of at most ${max}` },
})

export const isObject = (value: unknown): value is { readonly [name: string]: unknown } =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** An object with any names, and values of one shape. */
export const record = <T>(item: JsonShape<T>): JsonShape<{ readonly [name: string]: T }> => ({
  fault: (value) =>
    isObject(value)
      ? firstFault(Object.entries(value).map(([name, element]) => [name, element, item]))
      : { path: [], allowed: 'an object' },
})

/** An object that may have unknown fields, such as those of a later version. */
export const struct = <const F extends Fields>(fields: F): JsonShape<Struct<F>> => ({
  fault: (value) =>
    isObject(value)
      ? firstFault(Object.entries(fields).map(([name, shape]) => [name, value[name], shape]))
      : { path: [], allowed: 'an object' },
})

/** An object without unknown fields. The error does not echo their names, which may be secrets. */
export const strictStruct = <const F extends Fields>(fields: F): JsonShape<Struct<F>> => {
  const lenient = struct(fields)
  return {
    fault: (value) => {
      const hasUnknownField = isObject(value) && Object.keys(value).some((name) => !Object.hasOwn(fields, name))
      return hasUnknownField
        ? { path: [], allowed: `no fields but ${Object.keys(fields).join(', ')}` }
        : lenient.fault(value)
    },
  }
}

/** One of several objects, selected by the field `call`. */
export const callUnion = <const V extends { readonly [name: string]: Fields }>(
  variants: V,
): JsonShape<{ [K in keyof V & string]: { readonly call: K } & Struct<V[K]> }[keyof V & string]> => {
  const shapes = new Map(
    Object.entries(variants).map(([name, fields]) => [name, strictStruct({ call: oneOf(name), ...fields })]),
  )
  const discriminator = struct({ call: oneOf(...shapes.keys()) })
  return {
    fault: (value) => discriminator.fault(value) ?? shapes.get((value as { readonly call: string }).call)!.fault(value),
  }
}

/**
 * Checks a value and returns it. The error does not repeat the value, which may be a session id.
 * @example checkJson(struct({ id: text() }), { id: 7 }, 'INVALID_OPTION', 'the body') // throws "id: give a text"
 * @param valueName the name of the whole value, for the error
 * @throws `code`, with the path as `option`
 */
export const checkJson = <T>(shape: JsonShape<T>, value: unknown, code: ErrorCode, valueName: string): T => {
  const fault = shape.fault(value)
  if (fault === undefined) return value as T
  const option = fault.path.join('.')
  throw new SojournError(code, `${option || valueName}: give ${fault.allowed}`, { option })
}
