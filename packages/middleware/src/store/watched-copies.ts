/**
 * Notes which fields a request of @fastify/session or koa-session uses. Both copy the result of `get` into an object of
 * their own, and let no store choose another. So the property `session` of their request shows a proxy of that copy.
 */
import { keepsSessionOpen, type RequestUses } from '../drafts/field-uses.js'
import { SessionWatcher } from '../drafts/watched-fields.js'
import { requestOf } from './requests.js'

type Fields = Record<string, unknown>

const isMember = (copy: object, key: string | symbol): boolean =>
  key !== 'constructor' && Object.hasOwn(Object.getPrototypeOf(copy), key)

/** @fastify/session looks for changes with a hash, which runs on the copy itself, because it is no use by the app. */
class FastifyWatcher extends SessionWatcher {
  override get(fields: Fields, key: string | symbol, receiver: unknown): unknown {
    const value = super.get(fields, key, receiver)
    const isHash = typeof key === 'symbol' && key.description === 'hash' && typeof value === 'function'
    return isHash ? value.bind(fields) : value
  }
}

/** The members of koa-session use private fields, which a proxy lacks. So they run on the copy itself. */
class KoaWatcher extends SessionWatcher {
  override get(fields: Fields, key: string | symbol, receiver: unknown): unknown {
    if (!isMember(fields, key)) return super.get(fields, key, receiver)
    if (key === 'toJSON') this.onSerialize([])
    const member = Reflect.get(fields, key)
    return typeof member === 'function' ? member.bind(fields) : member
  }

  override set(fields: Fields, key: string | symbol, value: unknown, receiver: unknown): boolean {
    return super.set(fields, key, value, isMember(fields, key) ? fields : receiver)
  }
}

/** Returns an object through which the present `session` of a request or a Koa context is read and assigned. */
const holderOf = (request: { session?: unknown }, isKoa: boolean): { session: unknown } => {
  if (!isKoa) return { session: request.session }
  const appContext = Object.getPrototypeOf(request)
  return {
    get session() {
      return Reflect.get(appContext, 'session', request)
    },
    set session(value) {
      Reflect.set(appContext, 'session', value, request)
    },
  }
}

/**
 * Gives the app a proxy in place of this copy. Returns it, or undefined if the copy's request is unknown, or is that of a socket.
 * @param givenContext koa-session 5 gives a store no context, but keeps it in the copy
 */
export const watchCopy = (copy: object, uses: RequestUses, givenContext: object | undefined): object | undefined => {
  const koaContext = givenContext ?? (copy as { readonly _ctx?: object })._ctx
  const request = koaContext ?? requestOf(copy)
  if (request === undefined) return undefined
  // Both frameworks wrap the request of Node.js.
  if (keepsSessionOpen(Reflect.get(request, koaContext ? 'req' : 'raw') ?? request)) return void uses.detach()
  const watcher = koaContext ? new KoaWatcher(copy) : new FastifyWatcher(copy)
  const holder = holderOf(request, koaContext !== undefined)
  watcher.reportTo(uses)
  Object.defineProperty(request, 'session', {
    configurable: true,
    enumerable: true,
    get: () => (holder.session === copy ? watcher.session : holder.session),
    set(value) {
      // Another object also deletes the fields that the request never saw.
      if (value !== copy && value !== watcher.session) uses.isWatched = false
      if (value !== watcher.session) holder.session = value
    },
  })
  return watcher.session
}
