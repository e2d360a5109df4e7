/** The entry point `sojourn/identity`: everything in `@sojourn/identity`. */
export type { EndReceipt } from '@sojourn/core'
export * from '@sojourn/identity'
