/** The part of `@sojourn/net` that needs no socket, for edge runtimes. */
export { jitteredDelay } from './backoff.js'
export { type Fetch, systemFetch } from './fetch.js'
