/** For CommonJS: the same as `nuxt.ts`. */
export * from './nuxt.js'
