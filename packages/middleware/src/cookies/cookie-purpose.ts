/**
 * Says why a request offers a list of `Set-Cookie` headers to its response, which `shared-caches.ts` needs to know.
 * Adapters pass these lists on as plain arrays, so the purpose is kept beside the array, and a copy loses it.
 */

type CookiePurpose =
  /** The list is empty, and the response stays as it is. */
  | 'none'
  /** The list is empty, but the response may show a session's data, so shared caches must not store it. */
  | 'privacy'
  /** The cookies only extend the expiry, which a later response can do just as well. */
  | 'renewal'
  /** A renewal for a session that has been in use for half its idle timeout without getting a new cookie. */
  | 'overdue-renewal'
  /** The browser must get the cookies, as after a login or a logout. */
  | 'change'

const purposes = new WeakMap<readonly string[], CookiePurpose>()

/** Records the purpose of a list, and returns that list. */
export const setPurpose = (cookies: readonly string[], purpose: CookiePurpose): readonly string[] => {
  purposes.set(cookies, purpose)
  return cookies
}

export const purposeOf = (cookies: readonly string[]): CookiePurpose =>
  purposes.get(cookies) ?? (cookies.length > 0 ? 'change' : 'none')

/** Sets no cookie, but makes the response private. */
export const ONLY_PRIVATE = setPurpose([], 'privacy')

/** Returns true for cookies that only extend the expiry. */
export const isRenewal = (cookies: readonly string[]): boolean => {
  const purpose = purposeOf(cookies)
  return purpose === 'renewal' || purpose === 'overdue-renewal'
}
