/**
 * Recognizes loopback addresses and `Host` headers. A listener on loopback must check the header to resist DNS
 * rebinding, in which an attacker points a domain at the browser's own machine.
 */
import { isIPv4 } from 'node:net'

/** True if only this machine can reach the address. */
export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))

/** `name`, `name:port` or `[address]:port`, as the `Host` header has it. */
const HOST_HEADER_PATTERN = /^(?:\[([0-9a-f:.]+)\]|([^\s:/?#@\\[\]]+))(?::\d+)?$/i

/**
 * True if the request uses a loopback name or address, or a name from the settings.
 * @param header the request's `Host` header
 * @param allowedNames host names without a port, in upper or lower case
 */
export const isLocalHostHeader = (header: string | undefined, allowedNames: readonly string[]): boolean => {
  const [, address, name] = HOST_HEADER_PATTERN.exec(header ?? '') ?? []
  const host = (address ?? name)?.toLowerCase()
  return host !== undefined && (isLoopback(host) || allowedNames.some((allowed) => allowed.toLowerCase() === host))
}
