/**
 * Loads `node:http` on first use. An `import` would read all its exports, and one of them loads the whole
 * implementation of `fetch`, which adds about 40 ms to the start of every app.
 */
import type * as Http from 'node:http'

export const loadHttp = (): Pick<
  typeof Http,
  'Agent' | 'createServer' | 'globalAgent' | 'request' | 'setGlobalProxyFromEnv'
> => process.getBuiltinModule('node:http')
