/**
 * Finds the request behind a session object. The API of stores passes only an id and that object, but `SojournStore`
 * needs the request for locks, cookies, and the device of a login.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Session } from 'express-session'
import { keepsSessionOpen } from '../drafts/field-uses.js'
import { inspecting } from '../drafts/watched-fields.js'
import { decodeUserAgent } from '../logins/logins.js'

/** The fields that the requests of all supported frameworks have. */
interface AnyRequest {
  readonly headers?: { readonly 'user-agent'?: string | undefined; readonly cookie?: string | undefined }
  readonly session?: object | null
  readonly sessionStore?: object
}

/** The fields that express-session and Express add to a request. */
export interface StoreRequest {
  readonly session?: Session | null
  readonly sessionID: string
  readonly sessionStore: { generate?(request: object): void }
  readonly httpVersionMajor?: number
  readonly secure?: boolean
  readonly res?: ServerResponse | undefined
  readonly next?: (error: unknown) => void
}

/** A session object, which has these fields if it comes from express-session. */
export interface SessionWithRequest {
  readonly cookie?: { readonly secure?: unknown }
  readonly req?: StoreRequest
}

/** Returns a session's request. express-session keeps it in `req`, and @fastify/session under a symbol. */
export const requestOf = (session: { readonly req?: AnyRequest }): AnyRequest | undefined => {
  if (session.req !== undefined) return session.req
  return inspecting(() => valueOfSymbol(session, 'request'))
}

/** Returns a property whose symbol another module keeps to itself. */
const valueOfSymbol = <T>(object: object, name: string): T | undefined => {
  const symbol = Object.getOwnPropertySymbols(object).find(({ description }) => description === name)
  return symbol && Reflect.get(object, symbol)
}

/** The places in which Node.js keeps a request's response: the socket for HTTP/1, and the stream for HTTP/2. */
interface NodeRequest {
  readonly socket?: { readonly _httpMessage?: ServerResponse | null }
  readonly stream?: object
}

/**
 * Gives a request its `res`, as Express does. Connect and plain Node.js servers do not, and express-session never shows
 * the response to a store. Without it, a login could not get its new cookie, and a failed save could not fail.
 */
export const linkResponse = (request: object): void => {
  if ('res' in request || keepsSessionOpen(request)) return
  const { socket, stream } = request as NodeRequest
  const response = socket?._httpMessage ?? (stream && valueOfSymbol<ServerResponse>(stream, 'response'))
  if (response?.req === request) Object.assign(request, { res: response })
}

/** Like {@link linkResponse}, for a pipelined request, whose socket still has the previous response. */
export const linkPipelinedResponse = ({ request, response }: { request: IncomingMessage; response: object }): void => {
  if ((request as NodeRequest).socket?._httpMessage) Object.assign(request, { res: response })
}

/** Matches a cookie of express-session by its default name, or by the form of its default id. */
const EXPRESS_SESSION_COOKIE = /(?:^|[; ])connect\.sid=s%3A|=s%3A[\w-]{32}\./

/**
 * Returns true if express-session has probably rejected the signature of the request's cookie. The store is told
 * neither that nor the cookie's name, so it looks for a cookie of the usual form on a request that has got no id.
 */
export const hasRejectedSignature = ({ sessionID, headers }: AnyRequest & { readonly sessionID?: string }): boolean =>
  !sessionID && EXPRESS_SESSION_COOKIE.test(headers?.cookie ?? '')

/** Returns true for a session object of @fastify/session. */
export const isFastifySession = (session: object): boolean => 'encryptedSessionId' in session

/** The argument that koa-session passes in place of a callback: options with the request's context. */
export interface KoaCall {
  readonly ctx?: object
}

/** Returns the Koa context in an argument of a store call, or undefined for other middleware. */
export const koaContextIn = (argument: unknown): object | undefined => {
  const ctx = typeof argument === 'object' ? (argument as KoaCall | null)?.ctx : undefined
  return typeof ctx === 'object' && ctx !== null ? ctx : undefined
}

/** Returns the User-Agent of the session's request. */
export const userAgentOf = (session: object, koaContext: AnyRequest | undefined): string | undefined =>
  decodeUserAgent((koaContext ?? requestOf(session))?.headers?.['user-agent'])
