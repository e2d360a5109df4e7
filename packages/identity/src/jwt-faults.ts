/**
 * Helpers that session tokens and logout tokens share, to turn failures of the `jose` library into errors that reveal
 * nothing of the token.
 */
import { decodeProtectedHeader, errors } from 'jose'

type JwtFault = 'malformed' | 'expired' | 'signature'

/**
 * Parses the header of a JWT, without verifying it.
 * @param form the pattern of a valid token
 * @throws the result of `refusal('malformed')`
 */
export const headerOf = (
  jwt: string,
  form: RegExp,
  refusal: (fault: JwtFault) => Error,
): { readonly [name: string]: unknown } => {
  if (!form.test(jwt)) throw refusal('malformed')
  try {
    return decodeProtectedHeader(jwt)
  } catch {
    throw refusal('malformed')
  }
}

/** Replaces an error from `jose`, because it contains the token's claims. Returns any other error unchanged. */
export const withoutClaims = (
  error: unknown,
  refusal: (fault: JwtFault) => Error,
  claimRefusal: (error: errors.JWTClaimValidationFailed) => Error,
): unknown => {
  if (error instanceof errors.JWTExpired) return refusal('expired')
  if (error instanceof errors.JWSSignatureVerificationFailed) return refusal('signature')
  if (error instanceof errors.JWTClaimValidationFailed) return claimRefusal(error)
  return error instanceof errors.JOSEError ? refusal('malformed') : error
}
