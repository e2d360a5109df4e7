/** The name of `proxy.js` in Next.js 15. */
export { proxy as middleware } from './sessions.js'

export const config = { runtime: 'nodejs' }
