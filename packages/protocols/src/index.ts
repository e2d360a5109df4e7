/** The entry point of `@sojourn/protocols`: the Redis and Memcached protocols of `sojourn serve`. */
/// <reference types="node" preserve="true" />
export { Keyspace, type KeyspaceOptions } from './keyspace/keyspace.js'
export { type AskKeyOwner, answerAsOwner, type OwnerRequest } from './keyspace/owners.js'
export { type ListenerOptions, ProtocolListener } from './listener.js'
export { MemcachedDialogue } from './memcached/dialogue.js'
export { KEYSPACE_OPTIONS, PROTOCOL_LIMITS } from './options.js'
export { RedisDialogue } from './redis/dialogue.js'
