/**
 * Makes it cheap to add properties to Express's requests and responses.
 *
 * Express changes the prototype of both objects. Up to Node.js 22, every property that is added afterwards gives the
 * object a unique hidden class, so all inline caches miss. Objects in V8's dictionary mode share one hidden class.
 * Putting our members on Express's prototypes instead would change apps and routes that have no sessions.
 */

/** True up to Node.js 22. From Node.js 24 on, dictionary mode is the slower choice. */
const HAS_SLOW_PROPERTIES = Number.parseFloat(process.versions.v8) <= 12.4

/** Deletes and redefines a property, which switches the object to dictionary mode. Only its key order changes. */
const redefine = (object: object, key: string): void => {
  const property = Object.getOwnPropertyDescriptor(object, key)
  if (property && Object.isExtensible(object) && Reflect.deleteProperty(object, key))
    Object.defineProperty(object, key, property)
}

/** Puts a request and its response in dictionary mode. Ignores requests of other frameworks, which have no `res`. */
export const useDictionaryMode = (request: object): void => {
  const { res } = request as { readonly res?: { readonly req?: object } }
  if (!HAS_SLOW_PROPERTIES || res?.req !== request) return
  redefine(request, 'res')
  redefine(res, 'req')
}
