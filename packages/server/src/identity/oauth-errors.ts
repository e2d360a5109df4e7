/** Converts Sojourn errors to the error responses of OAuth 2.0 (RFC 6749, 5.2), for the identity listener. */
import { httpStatusOf, isSojournError, messageOf } from '@sojourn/core/internal'
import type { HttpAnswer } from '@sojourn/net'

type OAuthError = 'invalid_request' | 'invalid_client' | 'insufficient_scope' | 'temporarily_unavailable'

/** The OAuth error for each HTTP status. Any other status is treated as a server error. */
const OAUTH_ERRORS: { readonly [status: number]: OAuthError } = {
  400: 'invalid_request',
  401: 'invalid_client',
  403: 'insufficient_scope',
  413: 'invalid_request',
  503: 'temporarily_unavailable',
}

const RETRY_AFTER_SECONDS = '1'

const headersFor = (status: number): { readonly [name: string]: string } => {
  if (status === 401) return { 'www-authenticate': 'Basic realm="sojourn", Bearer realm="sojourn"' }
  if (status === 403) return { 'www-authenticate': 'Bearer realm="sojourn", error="insufficient_scope"' }
  if (status === 503) return { 'retry-after': RETRY_AFTER_SECONDS }
  // After a 413 the rest of the body is not read, so the connection cannot be reused.
  return status === 413 ? { connection: 'close' } : {}
}

/** Replaces the characters that RFC 6749 forbids in `error_description`. */
const sanitize = (text: string): string => text.replaceAll('"', "'").replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, '?')

/** Builds an error response. @param message a human-readable description that quotes no input of the caller */
export const errorAnswer = (status: number, error: OAuthError | 'server_error', message: string): HttpAnswer => ({
  status,
  headers: headersFor(status),
  json: { error, error_description: sanitize(message) },
})

/** Converts an error to a response. @param onError called with unexpected errors */
export const toOAuthErrorAnswer = (thrown: unknown, onError: (error: unknown) => void): HttpAnswer => {
  if (isSojournError(thrown)) {
    // An invalid JWT gets 400, not 401: the JWT is only a parameter, and the caller has its own credentials.
    const status = thrown.code === 'TOKEN_INVALID' ? 400 : httpStatusOf(thrown.code)
    const oauthError = OAUTH_ERRORS[status]
    if (oauthError !== undefined) return errorAnswer(status, oauthError, messageOf(thrown))
  }
  onError(thrown)
  return errorAnswer(500, 'server_error', 'the server failed. Its log has the error')
}
