/** Support for koa-session, which calls a store with the request's context where express-session passes a callback. */

/** The argument that koa-session passes in place of a callback: options with the request's context. */
export interface KoaCall {
  readonly ctx?: object
}

/** Returns the Koa context in the arguments of a store call, or undefined for other middleware. */
export const findKoaContext = (...args: readonly unknown[]): object | undefined => {
  for (const arg of args) {
    const ctx = typeof arg === 'object' && arg !== null ? (arg as KoaCall).ctx : undefined
    if (typeof ctx === 'object' && ctx !== null) return ctx
  }
  return undefined
}
