/** The entry point of `@sojourn/identity`: session cookies, CSRF protection and JWTs. */

export { isHttpLocalhost } from './cookie-checks.js'
export { headerOf, type RequestHeaders } from './cookie-header.js'
export { type CsrfReason, type CsrfSession, checkCsrf, csrfToken } from './csrf-token.js'
export {
  FOLLOW_PREFIX,
  type FollowCookieScope,
  followCookieName,
  formatFollowCookie,
  LOGGED_OUT,
  readCookieFor,
  readFollowCookie,
} from './follow-cookie.js'
export type { SecretKey, SecretKeys } from './hmac.js'
export { type IssuerKeys, type Jwks, type LogoutKeys, readIssuerKeys } from './issuer-keys.js'
export type { KeyHalf } from './key-half.js'
export type { LogoutClaims, LogoutReason, LogoutSubject } from './logout-claims.js'
export { LOGOUT_OPTIONS, LOGOUT_RULES } from './logout-options.js'
export { type LogoutTokens, logoutTokens } from './logout-tokens.js'
export type {
  CheckCsrfOptions,
  CheckOriginOptions,
  CsrfTokenOptions,
  IssueOptions,
  LogoutTokensOptions,
  RefreshOptions,
  SerializeOptions,
  SessionCookieOptions,
  SessionTokensOptions,
  VerifyOptions,
} from './options.generated.js'
export { CHECK_CSRF_OPTIONS, COOKIE_OPTIONS, CSRF_TOKEN_OPTIONS, ORIGIN_OPTIONS, SERIALIZE_OPTIONS } from './options.js'
export {
  checkOrigin,
  type OriginReason,
  type OriginVerdict,
  type WrittenRequest,
} from './request-origin.js'
export {
  type CookieSession,
  type CookieSource,
  type CookieValue,
  DEADLINE_OFFSET,
  type FindableSessions,
  type FrameworkCookie,
  hasDeadline,
  type SessionCookie,
  SPARE_SUFFIX,
  sessionCookie,
  standInMarker,
} from './session-cookie.js'
export { type Refreshed, type SessionTokens, sessionTokens } from './session-tokens.js'
export type { TokenSession, TokenSessions } from './sessions.js'
export { signedIdIn } from './signed-id.js'
export type { TokenAlgorithm } from './token-algorithms.js'
export type { TokenClaims, TokenReason } from './token-claims.js'
export type { PublicJwk, TokenKey, TokenKeys } from './token-keys.js'
export { type Audience, ISSUE_OPTIONS, REFRESH_OPTIONS, TOKENS_OPTIONS, VERIFY_OPTIONS } from './token-options.js'
