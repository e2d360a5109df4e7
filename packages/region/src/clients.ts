/** Keeps the entry point `@sojourn/region/clients` working. It is the former name of `@sojourn/gateway`. */
export * from '@sojourn/gateway'
