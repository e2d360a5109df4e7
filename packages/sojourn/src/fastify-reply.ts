/**
 * Makes a Fastify reply appear sent while it waits for its save. Otherwise, Fastify would run the handler after a hook
 * that has already replied, and would reply again for a handler that does not return its reply.
 */
import { AsyncLocalStorage, executionAsyncResource } from 'node:async_hooks'
import type { Http2ServerResponse } from 'node:http2'
import { finished } from 'node:stream'
import type { FastifyReply, FastifyRequest } from 'fastify'

/** Ends the wait for the save. `proceed` hands the reply on to the later `onSend` hooks, or to the error handler. */
export type ReleaseReply = (proceed: () => void) => void

const SENT = { value: true, configurable: true }

/** Returns a function that restores the reply. */
const pretendSent = (reply: FastifyReply, then: FastifyReply['then']): (() => void) => {
  // biome-ignore lint/suspicious/noThenProperty: a reply is a thenable.
  Object.defineProperties(reply, { sent: SENT, then: { value: then, configurable: true } })
  return () => {
    Reflect.deleteProperty(reply, 'then')
    Reflect.deleteProperty(reply, 'sent')
  }
}

/** Like `reply.then`, which would wait forever if the client has left, or an HTTP/2 response has already closed. */
const whenEnded = (reply: FastifyReply, ...[onEnded, onFailed]: Parameters<FastifyReply['then']>): void => {
  if ((reply.raw as unknown as Partial<Http2ServerResponse>).stream?.destroyed) void Promise.resolve().then(onEnded)
  else if (reply.sent) onEnded()
  else
    finished(reply.raw, (error) => (error && error.code !== 'ERR_STREAM_PREMATURE_CLOSE' ? onFailed(error) : onEnded()))
}

/** Holds a reply whose payload is a stream. As without sessions, `await reply` waits for the end of the response. */
export const holdStreamedReply = (reply: FastifyReply): ReleaseReply => {
  const deferredThens: Parameters<FastifyReply['then']>[] = []
  const restore = pretendSent(reply, (...callbacks) => void deferredThens.push(callbacks))
  return (proceed) => {
    restore()
    for (const [onEnded, onFailed] of deferredThens) {
      const resume = () => {
        // If the client has left during the save, the response closes without an end.
        if (!reply.sent) Object.defineProperty(reply, 'sent', SENT)
        onEnded()
      }
      whenEnded(reply, resume, onFailed)
    }
    proceed()
  }
}

/** Holds any other reply. `await reply` returns at once, so the app's next changes are saved before the response. */
export const holdWholeReply = (reply: FastifyReply): ReleaseReply => {
  let wasAwaited = false
  const restore = pretendSent(reply, (onEnded) => {
    wasAwaited = true
    onEnded()
  })
  return (proceed) => {
    restore()
    if (wasAwaited) sendAwaited(reply, proceed)
    else proceed()
  }
}

/** Has the token of the reply that the running code is sending. Timers would keep the reply itself in memory. */
const sender = new AsyncLocalStorage<symbol>()

const TOKEN = Symbol('sojourn.sender')

/** Returns a property whose symbol Fastify keeps to itself. */
const internalOf = (request: FastifyRequest, name: string): unknown => {
  const key = Object.getOwnPropertySymbols(request).find(({ description }) => description === name)
  return key && Reflect.get(request, key)
}

/** True while the timer of Fastify's option `handlerTimeout` runs. It was set before the reply had a sender. */
const isTimingOut = (request: FastifyRequest): boolean =>
  internalOf(request, 'fastify.request.timeoutTimer') === executionAsyncResource()

const SENT_EXCEPT_FOR_SENDER: PropertyDescriptor & ThisType<FastifyReply & { [TOKEN]: symbol }> = {
  configurable: true,
  get() {
    const maySend = sender.getStore() === this[TOKEN] || isTimingOut(this.request)
    return !maySend || Reflect.get(Object.getPrototypeOf(this), 'sent', this)
  },
}

type Done = (...result: unknown[]) => void
type Hook = (request: FastifyRequest, reply: FastifyReply, payload: unknown, done: Done) => unknown

const resumingAsSender =
  (hook: Hook): Hook =>
  (request, reply, payload, done) => {
    const token: symbol | undefined = Reflect.get(reply, TOKEN)
    if (token === undefined) return hook(request, reply, payload, done)
    const result = hook(request, reply, payload, (...values) => sender.run(token, done, ...values))
    // Only a native promise continues in the context of its caller, and an app may have replaced the global `Promise`.
    return typeof Object(result).then === 'function' ? (async () => result)() : result
  }

const preparedRoutes = new WeakSet<object>()

/**
 * Makes the route's sending hooks continue in the context of the reply's sender. One with a callback can lose that
 * context, as behind a pool of connections. Fastify would then find the reply sent, and never answer.
 */
const keepSenderInHooks = (request: FastifyRequest): void => {
  const route = internalOf(request, 'fastify.context') as { [name: string]: Hook[] | null } | undefined
  if (route === undefined || preparedRoutes.has(route)) return
  preparedRoutes.add(route)
  // In place, because Fastify is already running one of these lists.
  for (const hooks of [route.preSerialization, route.onSend, route.onError])
    hooks?.splice(0, hooks.length, ...hooks.map(resumingAsSender))
}

/**
 * Sends a reply for which `await reply` has already returned. A compressor or an error handler can delay it further.
 * If a guard returns meanwhile, Fastify must find `sent` true, or it runs the route's handler. But an error handler can
 * only answer if `sent` is false. So only the async context that sends the reply sees the real value, and so does
 * Fastify's timeout, which must end a hook that hangs.
 */
const sendAwaited = (reply: FastifyReply, proceed: () => void): void => {
  const token = Symbol()
  const { send } = reply
  Object.defineProperty(reply, 'sent', SENT_EXCEPT_FOR_SENDER)
  keepSenderInHooks(reply.request)
  // An error handler can lose the context, too.
  Object.assign(reply, {
    [TOKEN]: token,
    send: (payload: unknown) => sender.run(token, () => send.call(reply, payload)),
  })
  sender.run(token, proceed)
}
