/**
 * Classifies the errors of Node.js and ws into a few kinds of connection faults, for status and metrics, and turns them
 * into readable messages.
 */
import { type ConnectionFault, type ErrorCode, isSojournError, messageOf } from '@sojourn/core/internal'

/** Prefixes of Node's codes for TLS and certificate errors. */
const TLS_FAULT =
  /^(ERR_TLS|ERR_SSL|EPROTO|CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|HOSTNAME_MISMATCH|INVALID_CA|ERR_OSSL)/

/** Codes of libuv, c-ares and Node's HTTP client. */
const FAULTS_BY_CODE: { readonly [code: string]: ConnectionFault } = {
  ECONNREFUSED: 'refused',
  ENOTFOUND: 'unknown-host',
  EAI_AGAIN: 'unknown-host',
  EAI_FAIL: 'unknown-host',
  EAI_NODATA: 'unknown-host',
  EAI_NONAME: 'unknown-host',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  ETIMEDOUT: 'timeout',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  EHOSTDOWN: 'unreachable',
  ENETDOWN: 'unreachable',
  EADDRNOTAVAIL: 'unreachable',
}

/** The messages of ws for invalid handshake responses, which have no code (lib/websocket.js). */
const FAULTS_BY_MESSAGE: readonly (readonly [RegExp, ConnectionFault])[] = [
  [/^Unexpected server response: (101|200|426)/, 'not-websocket'],
  [/^Unexpected server response/, 'http-status'],
  [/^Opening handshake has timed out/, 'timeout'],
  [/^(Invalid Sec-WebSocket|Invalid Upgrade header|Server sent)/, 'not-websocket'],
  [/^socket hang up/, 'reset'],
]

export const faultOf = (error: Error & { readonly code?: string }): ConnectionFault => {
  const { code = '', message } = error
  if (code === 'ERR_TLS_HANDSHAKE_TIMEOUT') return 'timeout'
  if (TLS_FAULT.test(code)) return 'tls'
  // Node's HTTP parser failed, so the other side does not speak HTTP.
  if (code.startsWith('HPE_')) return 'not-websocket'
  return FAULTS_BY_CODE[code] ?? FAULTS_BY_MESSAGE.find(([text]) => text.test(message))?.[1] ?? 'other'
}

/** Returns the error code for an invalid frame, or undefined for other errors. */
export const frameFault = ({ code }: Error & { code?: string }): ErrorCode | undefined => {
  if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') return 'FRAME_TOO_LARGE'
  return code?.startsWith('WS_ERR_') ? 'FRAME_INVALID' : undefined
}

/**
 * Returns a readable reason if a connection failed because of TLS, and otherwise undefined.
 * @example await sendHttpRequest(url, request).catch((error) => console.log(tlsFault(error) ?? 'nobody answers'))
 */
export const tlsFault = (error: Error): string | undefined => {
  // `sendHttpRequest` has already named a mismatch of keys from the secret.
  if (isSojournError(error)) return messageOf(error)
  return faultOf(error) === 'tls' ? errorText(error) : undefined
}

/**
 * Returns a one-line message. It unwraps the AggregateError that Node.js throws for a host with several addresses,
 * which has no message, and replaces OpenSSL's message for EPROTO, which has several lines of numbers.
 */
export const errorText = (error: Error): string => {
  const { errors, code = '' } = error as AggregateError & { readonly code?: string }
  if (code === 'EPROTO') return 'the other side does not speak TLS as this one does (EPROTO)'
  const texts = Array.isArray(errors) ? errors.map((cause: Error) => cause.message) : [error.message || code]
  return [...new Set(texts)].join('; ')
}
