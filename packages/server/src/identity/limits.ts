/** The limits of the identity listener, as settings: those of every HTTP listener, plus bodies and key sets. */
import { limit } from '@sojourn/core/internal'
import { HTTP_LIMITS } from '../http-limits.js'

export const IDENTITY_LIMITS = {
  ...HTTP_LIMITS,
  maxBodyBytes: limit(16_384, 'Bytes of a request body'),
  maxKeysBytes: limit(262_144, 'Bytes of a JWKS'),
  maxKeysMs: limit(5_000, 'Milliseconds until a JWKS must have arrived from its URL'),
}
