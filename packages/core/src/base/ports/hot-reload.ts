/**
 * `bun --hot` evaluates all modules again at each save, including ours, so a new copy of the middleware calls the region
 * that the first copy has opened. These functions share the state that both need. Elsewhere, they do nothing.
 */
import { VERSION } from '../build.js'
import { node } from './platform.js'

const isReloadable = node?.execArgv?.includes('--hot') === true

const keyOf = (name: string): symbol => Symbol.for(`sojourn.${VERSION}.${name}`)

/** Returns the value that the first copy of the calling module has passed under this name. */
export const keptAcrossReloads = <T>(name: string, value: T): T => {
  if (!isReloadable) return value
  const globals = globalThis as Record<symbol, T>
  globals[keyOf(name)] ??= value
  return globals[keyOf(name)]!
}

/** Makes `instanceof` true for the instances of every copy of a class. */
export const recognizeAcrossReloads = (name: string, Class: { readonly prototype: object }): void => {
  if (!isReloadable) return
  const brand = keyOf(name)
  Object.defineProperty(Class.prototype, brand, { value: true })
  Object.defineProperty(Class, Symbol.hasInstance, { value: (value: unknown) => brand in Object(value) })
}
