/**
 * Lets the load generator decide which requests renew their session.
 *
 * By default, Sojourn writes a renewal if the last one is 90 seconds old. The share of such requests would depend on
 * the speed of the machine and on the order of the rows. So the store gets a short `touchGranularity`, after which a
 * renewal is due, and the middleware is told that none is due unless the request is for `/renew`. The owner would
 * renew the session of an `open`, so other requests read with `get`. A request for `/renew` takes the same path through
 * Sojourn as one of a user who has paused.
 */
import type { LazySession } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { RequestHandler } from 'express'

/** Longer than a request, so that it does not renew its session both at its start and at its end. */
export const TOUCH_GRANULARITY_MS = 200

/** Returns the handler that must come before the session middleware. It affects all sessions of this process. */
export const renewOnlyOnRequest = ({ prototype }: typeof LazySession, region: Region | undefined): RequestHandler => {
  const renewingCookies = new Set<string>()
  const mayRenew = (id: string) => {
    for (const cookie of renewingCookies) if (cookie.includes(id)) return true
    return false
  }
  const { isRenewed } = prototype
  prototype.isRenewed = function (idleTimeoutMs) {
    return !mayRenew(this.id) || isRenewed.call(this, idleTimeoutMs)
  }
  if (region) {
    const { open } = region
    region.open = (id, options) => (mayRenew(id) ? open.call(region, id, options) : region.getNow(id, options))
  }
  return ({ url, headers: { cookie = '' } }, res, next) => {
    if (url === '/renew') {
      renewingCookies.add(cookie)
      res.once('finish', () => renewingCookies.delete(cookie))
    }
    next()
  }
}
