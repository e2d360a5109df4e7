/** The entry point `sojourn/express`: everything in `@sojourn/express`. */
import type { AnyData } from '@sojourn/core'
import { session as expressSession } from '@sojourn/express'
import type { MiddlewareOptions } from '@sojourn/middleware'
import type { RegionAccess } from './region-access.js'

export * from '@sojourn/express'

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
