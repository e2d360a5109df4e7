/** Turns failures of the `jose` library into errors that reveal nothing of a token, for access and logout tokens. */
import { tryOrUndefined } from '@sojourn/core/internal'
import { decodeProtectedHeader, errors } from 'jose'

type JwtFault = 'malformed' | 'expired' | 'signature'

/** Parses a JWT's header without verifying it. @throws `toError('malformed')`, also if `pattern` does not match */
export const parseJwtHeader = (
  jwt: string,
  pattern: RegExp,
  toError: (fault: JwtFault) => Error,
): { readonly [name: string]: unknown } => {
  const header = pattern.test(jwt) && tryOrUndefined(() => decodeProtectedHeader(jwt))
  if (!header) throw toError('malformed')
  return header
}

/** Replaces an error from `jose`, because it contains the token's claims. Returns any other error unchanged. */
export const sanitizeJoseError = (
  error: unknown,
  toError: (fault: JwtFault) => Error,
  toClaimError: (error: errors.JWTClaimValidationFailed) => Error,
): unknown => {
  if (error instanceof errors.JWTExpired) return toError('expired')
  if (error instanceof errors.JWSSignatureVerificationFailed) return toError('signature')
  if (error instanceof errors.JWTClaimValidationFailed) return toClaimError(error)
  return error instanceof errors.JOSEError ? toError('malformed') : error
}
