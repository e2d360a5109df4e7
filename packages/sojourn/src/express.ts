/** The entry point `sojourn/express`: everything in `@sojourn/express`. */
import type { AnyData, ReadOptions, WriteOptions } from '@sojourn/core'
import { session as expressSession } from '@sojourn/express'
import type { Callback, MiddlewareOptions, SessionMethods } from '@sojourn/middleware'
import type { SessionData as AppFields } from 'express-session'
import type { RegionAccess } from './region-access.js'

export * from '@sojourn/express'
export type * from './adapter-types.js'

/**
 * Adds the members of Sojourn's session to `request.session`, whose type comes from @types/express-session. An app that
 * keeps express-session imports `SojournStore` from `sojourn`, which adds nothing.
 */
declare module 'express-session' {
  // A field of the app hides the member of the same name, here as at run time.
  interface Session extends Omit<Pick<SessionMethods, 'handle' | 'remember' | 'flash'>, keyof AppFields> {
    /** Saves now, instead of with the response. With `write`, it waits until a quorum of regions holds the session. */
    save(options?: WriteOptions, callback?: Callback): Promise<void>
    /** Reads the session again, and discards unsaved changes. With `read`, it asks a quorum of regions. */
    reload(options?: Pick<ReadOptions, 'read' | 'timeout'>, callback?: Callback): Promise<void>
    /** Ends the session in all regions. With `write`, it waits until a quorum of them knows that. */
    destroy(options?: WriteOptions, callback?: Callback): Promise<void>
    /** Ends the session and starts a new one, which keeps the listed fields. */
    regenerate(keep?: readonly string[], callback?: Callback): Promise<void>
  }
}

type Middleware = (...args: Parameters<ReturnType<typeof expressSession>>) => void

/**
 * Middleware that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions: await openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = expressSession as <T extends object = AnyData>(
  options: MiddlewareOptions<NoInfer<T>>,
) => Middleware & RegionAccess
