/** The connection limits and timeouts of the admin and identity listeners, as settings. */
import { limit, type SettingsOf } from '@sojourn/core/internal'

const HTTP_LIMITS = {
  maxConnections: limit(256, 'Authenticated connections. Beyond it: status 503'),
  maxUnauthenticated: limit(
    256,
    'Unauthenticated connections, probes included. A new one closes the one that was silent longest',
  ),
  maxUnauthenticatedPerAddress: limit(64, 'Unauthenticated connections from one address (IPv6: one /64 network)'),
  maxHeadersMs: limit(5_000, 'Milliseconds until the head of a request must have arrived'),
  maxRequestMs: limit(10_000, 'Milliseconds until the whole request must have arrived'),
  // Load balancers keep connections for 60 to 600 seconds, and answer 502 if the server closes one first.
  maxIdleMs: limit(
    620_000,
    'Milliseconds that a connection may be idle. Keep it longer than the idle timeout of a load balancer',
  ),
}

export type HttpLimits = SettingsOf<typeof HTTP_LIMITS>

export const ADMIN_LIMITS = {
  ...HTTP_LIMITS,
  maxStreams: limit(64, 'Open streams of Server-Sent Events. Beyond it: status 503'),
}

export const IDENTITY_LIMITS = {
  ...HTTP_LIMITS,
  maxBodyBytes: limit(16_384, 'Bytes of a request body'),
  maxKeysBytes: limit(262_144, 'Bytes of a JWKS'),
  maxKeysMs: limit(5_000, 'Milliseconds until a JWKS must have arrived from its URL'),
}
