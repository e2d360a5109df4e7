/** The part of `@sojourn/wire` that needs no module of Node.js, for edge runtimes. */

export * from './admin-ends.js'
export * from './call-rates.js'
export * from './json-calls.js'
export * from './move-text.js'
export * from './pasted-id.js'
export * from './shard-ranges.js'
