/** Checks and builds the address at which the other processes of a region reach this one. */
import { reportUnsafe } from '@sojourn/core/internal'
import { isPublicAddress } from '@sojourn/net'

const HOST_AND_PORT = /^(\[[\da-f:.]+\]|[\w.-]+)(?::(\d{1,5}))?$/i

/** True for `host`, `host:port` and `[IPv6 address]:port`. */
export const isValidAdvertise = (text: string): boolean => {
  const [, host, port] = HOST_AND_PORT.exec(text) ?? []
  return host !== undefined && (port === undefined || (Number(port) >= 1 && Number(port) <= 65_535))
}

/** Returns the URL that other processes dial. @param advertise replaces the host, and the port if it has one */
export const advertisedUrl = (listenerUrl: string, advertise: string | undefined): string => {
  if (advertise === undefined) return listenerUrl
  const port = listenerUrl.slice(listenerUrl.lastIndexOf(':') + 1)
  // Only an IPv6 address without brackets does not match.
  const [, host = `[${advertise}]`, advertisedPort = port] = HOST_AND_PORT.exec(advertise) ?? []
  return `ws://${host}:${advertisedPort}`
}

/** Warns of unencrypted calls at a public address. In a private network, HTTP requests expose the same ids anyway. */
export const reportPublicCalls = (url: string): void => {
  const [, ipv6, host = ipv6 ?? ''] = /^ws:\/\/(?:\[(.*)\]|([^:/]*))/.exec(url) ?? []
  if (isPublicAddress(host))
    reportUnsafe(
      'Instances call each other unencrypted at a public address, so the network can read ids and data. Set processes.host to a private address, or set tls',
    )
}
