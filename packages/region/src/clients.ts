/** The former name of `@sojourn/gateway`. */
export * from '@sojourn/gateway'
