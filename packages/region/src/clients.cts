/** For CommonJS: the same as `clients.ts`. */
export * from '@sojourn/gateway'
