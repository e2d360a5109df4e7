/** The entry point `sojourn/engines`: the database engines, and the contract for writing another one. */
export type { SharedEngine, SharedStorage } from '@sojourn/core'
export { igniteEngine } from '@sojourn/engines/ignite'
export { mongodbEngine } from '@sojourn/engines/mongodb'
export { type PostgresOptions, postgresEngine } from '@sojourn/engines/postgres'
export { type EngineOptions, redisEngine } from '@sojourn/engines/redis'
export * from '@sojourn/store/contract'
