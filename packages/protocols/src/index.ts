/**
 * The entry point of `@sojourn/protocols`: the Redis and Memcached protocols of `sojourn serve`.
 *
 * Each key is a session. `connection.ts` runs a client's commands, and only `redis/dialogue.ts` and
 * `memcached/dialogue.ts` know the protocols. `keyspace/keys.ts` decides whether a key is a session, a lock or an
 * alias, and `keyspace/session-store.ts` turns the command into session calls.
 */
/// <reference types="node" preserve="true" />
export { Keyspace } from './keyspace/keyspace.js'
export { type AskKeyOwner, answerAsOwner, type OwnerRequest } from './keyspace/owners.js'
export { ProtocolListener } from './listener.js'
export { MemcachedDialogue } from './memcached/dialogue.js'
export { KEYSPACE_OPTIONS, PROTOCOL_LIMITS } from './options.js'
export { RedisDialogue } from './redis/dialogue.js'
