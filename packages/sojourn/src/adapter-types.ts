/**
 * The types that every adapter exports. With `declaration`, an app can export its middleware or a session only if an
 * entry point that it imports has names for their types.
 */
export type { AnyData, SessionApi, SessionKey } from '@sojourn/core'
export type { AppSession, MiddlewareOptions, SessionMethods, SessionsAccess } from '@sojourn/middleware'
export type { Region } from '@sojourn/region'
export type { RegionAccess } from './region-access.js'
