/** Checks and builds the address at which the other processes of a region reach this one. */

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
