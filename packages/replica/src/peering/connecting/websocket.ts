/** The default transport for links between regions: WebSockets, with TLS between machines. */
import type { Clock, Connection, ConnectionHandler, Transport } from '@sojourn/core/internal'
import {
  type CreateServer,
  certificateRefusal,
  dialWebSocket,
  type HostOf,
  listenForWebSockets,
  lookUpAddresses,
  type SocketConnection,
  type TlsFiles,
} from '@sojourn/net'
import { LINK_PROTOCOL } from '@sojourn/wire'

/** The options of the transport, mainly for TLS. */
export interface WebSocketOptions {
  /** Creates the server for incoming links. Default: `createServer` of `node:http`, without TLS. */
  readonly createServer?: CreateServer
  /** The name of the listener for errors. Default: `listen`. */
  readonly name?: string
  /** The option that errors name. Default: `listen`. */
  readonly option?: string
  /** Origins of web pages that may connect. Default: none. */
  readonly allowedOrigins?: readonly string[]
  /** The certificates or keys for both directions, unless `createServer` is given. */
  readonly tls?: TlsFiles
  /**
   * Returns the host name that a region's verified certificate must contain as a subject alternative name, or undefined
   * to refuse the region. Default: every valid certificate is accepted for every region.
   */
  readonly hostOf?: HostOf | undefined
}

/**
 * Creates a transport that uses the ws library.
 * @example const transport = webSocketTransport(systemClock, certificatesOf(settings).transport)
 */
export const webSocketTransport = (clock: Clock, options: WebSocketOptions = {}): Transport => {
  const { tls, hostOf, name = 'listen', option = 'listen', allowedOrigins = [] } = options
  const { createServer = tls?.createServer } = options
  return {
    dial: (url, handler, { maxFrameBytes, connectTimeoutMs, address }) => {
      const target = tls?.dialTarget(url) ?? { url, tls: undefined }
      const connection = dialWebSocket(target.url, withTlsErrorCode(handler, tls), {
        protocol: LINK_PROTOCOL,
        maxFrameBytes,
        connectTimeoutMs,
        address,
        isGuarded: true,
        tls: target.tls,
        clock,
      })
      return forLink(connection, hostOf)
    },

    addressesOf: async (url) => {
      const addresses = await lookUpAddresses(new URL(url).hostname.replace(/^\[|\]$/g, ''))
      return addresses.map(({ address }) => address)
    },

    listen: (address, accept, { maxFrameBytes, connectTimeoutMs, maxHandshakes, maxHandshakesPerAddress }) =>
      listenForWebSockets(
        {
          ...address,
          protocol: LINK_PROTOCOL,
          notice: 'This port takes links from Sojourn replicas (WebSocket).\n',
          name,
          option,
          maxFrameBytes,
          upgradeTimeoutMs: connectTimeoutMs,
          unauthenticated: { max: maxHandshakes, maxPerAddress: maxHandshakesPerAddress },
          allowedOrigins,
          clock,
          createServer,
        },
        (connection) => withTlsErrorCode(accept(forLink(connection, hostOf))),
      ),
  }
}

/** Prepares a connection for a link. With `hostOf`, it accepts only the region that the other side's certificate names. */
const forLink = (connection: SocketConnection, hostOf: HostOf | undefined): Connection => {
  connection.batchFrames?.()
  if (hostOf === undefined) return connection
  return Object.assign(connection, {
    refusalOf: (region: string) => certificateRefusal(connection.certificate, region, hostOf),
  })
}

const PROTOCOL_ADVICE = 'Check ws:// or wss:// in peers, and the option tls on both sides'

/**
 * Maps TLS failures to the error code LINK_TLS.
 * @param ownCertificate the certificate that this side presents
 */
const withTlsErrorCode = (handler: ConnectionHandler, ownCertificate?: TlsFiles): ConnectionHandler => {
  let isOpen = false
  return {
    opened: () => {
      isOpen = true
      handler.opened()
    },
    received: handler.received.bind(handler),
    drained: handler.drained.bind(handler),
    closed: (why, code, fault) => {
      // A server that refuses our certificate only resets the connection, so add the likely reason ourselves.
      const refusal = fault === 'reset' && !isOpen ? ownCertificate?.warning : undefined
      if (refusal !== undefined) handler.closed(`${why}. ${refusal}`, 'LINK_TLS', 'tls')
      else if (why.endsWith('(EPROTO)')) handler.closed(`${why}. ${PROTOCOL_ADVICE}`, 'LINK_TLS', fault)
      else handler.closed(why, code ?? (fault === 'tls' ? 'LINK_TLS' : undefined), fault)
    },
  }
}
