/**
 * Makes new properties of Express's requests and responses cheap (ADR 60).
 *
 * Express changes the prototype of both. Up to Node.js 22, each later property then gives each object a hidden class
 * that no other has, so every inline cache misses. Objects in dictionary mode share one hidden class.
 */

/** With the V8 of Node.js 24, dictionary mode is the slower one. */
const HAS_SLOW_PROPERTIES = Number.parseFloat(process.versions.v8) <= 12.4

/** V8 switches an object to dictionary mode when a property is deleted. Only the order of its keys changes. */
const redefine = (object: object, key: string): void => {
  const property = Object.getOwnPropertyDescriptor(object, key)
  if (property && Object.isExtensible(object) && Reflect.deleteProperty(object, key))
    Object.defineProperty(object, key, property)
}

/** Ignores the requests of other frameworks, which have no `res`. */
export const useDictionaryMode = (request: object): void => {
  const { res } = request as { readonly res?: { readonly req?: object } }
  if (!HAS_SLOW_PROPERTIES || res?.req !== request) return
  redefine(request, 'res')
  redefine(res, 'req')
}
