/** The parameters of `SojournStore`'s methods, for the warnings about ignored arguments. */
import { isBlankArgument, type LenientParameter, type MethodSignatures } from '@sojourn/core/internal'

const SESSION: LenientParameter = {
  name: 'session',
  allowed: 'the session object',
  takes: (value) => typeof value === 'object' && value !== null,
}

/** koa-session passes a lifetime in place of the callback, and then its options. */
const KOA_OPTIONS: LenientParameter = {
  name: 'koaOptions',
  allowed: 'a callback one place earlier',
  takes: (value) => typeof value !== 'function',
}

const ABOUT_ALL = {
  parameters: [
    {
      name: 'callback',
      allowed: 'a function',
      takes: (value: unknown) => typeof value === 'function' || isBlankArgument(value),
    },
  ],
  advice: 'It covers all sessions. For those of one user, call sessionsOf or endSubject of the region',
}

export const STORE_SIGNATURES: MethodSignatures = {
  get: { parameters: ['id', 'callback', KOA_OPTIONS] },
  set: { parameters: ['id', SESSION, 'callback', KOA_OPTIONS] },
  touch: { parameters: ['id', SESSION, 'callback'] },
  destroy: { parameters: ['id', 'callback'] },
  all: ABOUT_ALL,
  length: ABOUT_ALL,
  clear: ABOUT_ALL,
  lock: { parameters: ['middleware', 'options'] },
  follow: { parameters: ['middleware', 'options'] },
}
