/** The entry point `sojourn/edge`: the client for runtimes that have only `fetch`. */
export type * from '@sojourn/client/edge'
export { connect, isSojournError, PROFILES, SojournError, sessionKey } from '@sojourn/client/edge'
