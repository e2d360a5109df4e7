/**
 * Creates the WebSocket transport for the links between regions. The same port also serves the HTTP requests with which
 * regions exchange their member lists.
 */
import type { Clock, Transport } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { webSocketTransport } from '@sojourn/replica'
import { regionHostResolver } from './certificates.js'
import type { ServerSettings } from './config/schema.js'
import type { MembershipPart } from './members/membership.js'

export const linkTransport = (
  settings: ServerSettings,
  tls: TlsFiles,
  membership: MembershipPart,
  clock: Clock,
): Transport =>
  webSocketTransport(clock, {
    name: 'links',
    option: 'links.port',
    allowedOrigins: settings.links.allowedOrigins,
    createServer: (options, handler) =>
      tls.createServer(options, (request, response) => {
        if (!membership.handle(request, response)) handler(request, response)
      }),
    tls,
    hostOf: regionHostResolver(settings),
  })
