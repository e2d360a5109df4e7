/** The parameters of `SojournStore`'s methods, so that they refuse other arguments. */
import {
  isBlankArgument,
  type LenientParameter,
  type MethodSignatures,
  rejection,
  synchronous,
} from '@sojourn/core/internal'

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

/** Gives a refusal to the callback, wherever the app has put it, or otherwise to the promise. */
const fail = (error: Error, args: readonly unknown[]): Promise<void> => {
  const callback = args.find((argument) => typeof argument === 'function')
  return callback ? Promise.resolve(error).then((refusal) => void callback(refusal)) : rejection(error)
}

const ABOUT_ALL = {
  fail,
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
  get: { parameters: ['id', 'callback', KOA_OPTIONS], fail },
  set: { parameters: ['id', SESSION, 'callback', KOA_OPTIONS], fail },
  touch: { parameters: ['id', SESSION, 'callback'], fail },
  destroy: { parameters: ['id', 'callback'], fail },
  all: ABOUT_ALL,
  ids: ABOUT_ALL,
  length: ABOUT_ALL,
  clear: ABOUT_ALL,
  lock: synchronous(['middleware', 'options']),
  follow: synchronous(['middleware', 'options']),
}
