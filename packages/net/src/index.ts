/** The entry point of `@sojourn/net`: sockets, TLS, backoff, frame batches and small HTTP. */
/// <reference types="node" preserve="true" />
export { AdmittedConnections } from './admitted-connections.js'
export { Backoff, jitteredDelay } from './backoff.js'
export { dialStream } from './byte-stream.js'
export { certificateRefusal, checkIdentityOr, type HostOf, verifiedCertificate } from './certificate.js'
export { ConnectionBudget, type UnauthenticatedStatus } from './connection-budget.js'
export type { Fetch } from './fetch.js'
export { FrameBatch } from './frame-batch.js'
export {
  BEARER_CHALLENGE,
  bodyOf,
  type HttpAnswer,
  MAX_BODY_BYTES,
  parseJson,
  readBody,
  readBodyBytes,
  readLines,
  sendHttpRequest,
  sendHttpResponse,
  tryParseJson,
} from './http.js'
export { openEndpoint } from './http-endpoint.js'
export { decodeBody, parseJsonBatch, parseJsonBody } from './json-body.js'
export { listenError, listenOn } from './listening.js'
export { dialLocally, isListening, type LocalListener, listenLocally } from './local-socket.js'
export {
  lookUpAddresses,
  sharedLookup,
  slowlyResolvedAddresses,
  useSharedLookup,
  withLookupDelay,
} from './name-lookup.js'
export { globalProxy, trustAuthorities, trustedAuthorities, useGlobalProxy } from './network-defaults.js'
export { ownAddress, sourceAddress } from './source-address.js'
export { readText } from './text-file.js'
export { type CreateServer, TlsFiles } from './tls.js'
export type { DialTarget, TlsOptions } from './tls-targets.js'
export { checkTokenKey, type ListenerTokens, tokenDialTarget } from './token-keys.js'
export { dialWebSocket, interceptClose, type SocketConnection, type SocketHandler } from './websocket.js'
export { tlsFault } from './websocket-faults.js'
export { listenForWebSockets, type RequestHandler } from './websocket-listener.js'
