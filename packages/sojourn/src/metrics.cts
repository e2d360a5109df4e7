/** For CommonJS: the same as `metrics.ts`. */
export * from './metrics.js'
