/**
 * The two ways in which `SojournStore` controls the cookie that express-session sends.
 *
 * express-session sends its cookie before its own save has finished, and does not ask the store. So it could replace
 * the browser's session with one that has ended, or that is never stored. The store therefore holds the response
 * until the session is saved, and can take the cookie of an ended session out of it.
 */
import type { ServerResponse } from 'node:http'
import { andThen, type MaybePromise } from '@sojourn/core/internal'
import { answerFailure, holdResponse } from '../responses/held-response.js'
import type { StoreRequest } from './requests.js'

const HEADER_HOOK = Symbol('sojourn.watch')

interface HeaderHook {
  /** The original method. */
  readonly writeHead: ServerResponse['writeHead']
  /** The ids whose cookies the response must not send. */
  readonly endedIds: string[]
  /** The `Set-Cookie` headers that the store has added. */
  ownCookies: readonly string[]
  /** True once {@link holdUntilSettled} has been called for the response. */
  isHeld: boolean
}

interface HookedResponse extends ServerResponse {
  [HEADER_HOOK]?: HeaderHook
}

/** False for the stub of a socket library. */
export const isHoldable = (response: ServerResponse | undefined): response is ServerResponse =>
  typeof response?.flushHeaders === 'function'

/**
 * Holds the response back until `settle` is done. If that fails, the app's error handler answers instead.
 * @param settle returns further `Set-Cookie` headers. A stream calls it again at its end, with `isLate`
 */
export const holdUntilSettled = (
  request: StoreRequest,
  settle: (isLate: boolean) => MaybePromise<readonly string[]>,
): void => {
  const response = request.res
  if (!isHoldable(response)) return
  // Install the header hook before the hold, because the hold replays its calls on the methods that it finds now.
  const hook = hookOf(response)
  if (hook.isHeld) return
  hook.isHeld = true
  const onFailure = (error: unknown) => (request.next ? request.next(error) : answerFailure(response, error))
  const remember = (cookies: readonly string[]) => {
    hook.ownCookies = cookies
    return cookies
  }
  holdResponse(response, (isLate) => (isLate ? settle(isLate) : andThen(settle(isLate), remember)), onFailure)
}

/** Keeps the cookie of an ended session out of the response, where it could overwrite that of a concurrent login. */
export const omitCookie = (request: object | undefined, id: string): void => {
  const response = (request as StoreRequest | undefined)?.res
  if (typeof response?.setHeader === 'function') hookOf(response).endedIds.push(id)
}

/** Returns the hook of a response, and installs it at the first call. */
const hookOf = (response: HookedResponse): HeaderHook => {
  if (!response[HEADER_HOOK]) {
    response[HEADER_HOOK] = { writeHead: response.writeHead, endedIds: [], ownCookies: [], isHeld: false }
    response.writeHead = writeHead
  }
  return response[HEADER_HOOK]
}

/**
 * Replaces a response's `writeHead`. It arranges the cookies in `setHeader`, because express-session adds its cookie
 * only inside its own `writeHead`. All responses share this function, so that they keep a common V8 hidden class.
 */
function writeHead(this: HookedResponse, ...args: unknown[]): HookedResponse {
  const hook = this[HEADER_HOOK]!
  const { setHeader } = this
  // express-session's cookie has the value `s:<id>.<signature>`.
  const isLive = (line: unknown) =>
    !hook.endedIds.some((id) => `${line}`.includes(`=${encodeURIComponent(`s:${id}.`)}`))
  // The session's cookie comes before the store's, because some gateways pass on only the first.
  const rankOf = (line: string) => Number(hook.ownCookies.includes(line))
  const arrange = (lines: string[]) => lines.filter(isLive).sort((a, b) => rankOf(a) - rankOf(b))
  if (hook.endedIds.length > 0 || hook.ownCookies.length > 0)
    this.setHeader = (name, value) =>
      setHeader.call(this, name, /^set-cookie$/i.test(name) ? arrange([value].flat() as string[]) : value)
  return Reflect.apply(hook.writeHead, this, args)
}
