/**
 * Notes which fields a request of @fastify/session or koa-session uses. Both copy the result of `get` into an object of
 * their own, and let no store choose another. So the property `session` of their request shows a proxy of that copy.
 */
import { SessionWatcher } from '@sojourn/middleware'
import { requestOf } from './requests.js'

type Fields = Record<string, unknown>

/** The members of koa-session use private fields, which a proxy lacks. So they run on the copy itself. */
class KoaWatcher extends SessionWatcher {
  override get(fields: Fields, key: string | symbol, receiver: unknown): unknown {
    if (!(key in Object.getPrototypeOf(fields))) return super.get(fields, key, receiver)
    const member = Reflect.get(fields, key)
    return typeof member === 'function' && key !== 'constructor' ? member.bind(fields) : member
  }

  override set(fields: Fields, key: string | symbol, value: unknown, receiver: unknown): boolean {
    return super.set(fields, key, value, key in Object.getPrototypeOf(fields) ? fields : receiver)
  }
}

/** Makes `request.session` give the proxy for as long as its value is the copy. */
const show = (request: object, watcher: SessionWatcher, get: () => unknown, set: (value: unknown) => void) => {
  const shown = (value: unknown) => (value === watcher.fields ? watcher.session : value)
  Object.defineProperty(request, 'session', { configurable: true, enumerable: true, get: () => shown(get()), set })
  return watcher
}

/** Returns the watcher of the proxy that the app gets in place of this copy, or undefined if its request is unknown. */
export const watchCopy = (copy: object, koaContext: object | undefined): SessionWatcher | undefined => {
  if (koaContext) {
    const appContext = Object.getPrototypeOf(koaContext)
    const get = () => Reflect.get(appContext, 'session', koaContext)
    return show(koaContext, new KoaWatcher(copy), get, (value) => Reflect.set(appContext, 'session', value, koaContext))
  }
  const request = requestOf(copy)
  if (request === undefined) return undefined
  let session: unknown = request.session
  const set = (value: unknown) => {
    session = value
  }
  return show(request, new SessionWatcher(copy), () => session, set)
}
