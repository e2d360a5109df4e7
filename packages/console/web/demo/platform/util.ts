/** The part of `node:util` that the replica uses, for the demo in the browser. */
export const types = { isPromise: (value: unknown): boolean => value instanceof Promise }
