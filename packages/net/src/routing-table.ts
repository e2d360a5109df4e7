/** Asks the system's routing table how this machine would reach an IP address. */
import { createSocket } from 'node:dgram'
import type { LookupAddress } from 'node:dns'

const NO_ROUTE = /^(ENETUNREACH|EHOSTUNREACH|EADDRNOTAVAIL|EAFNOSUPPORT)$/
/** A socket needs a port to connect, but the route does not depend on it. */
const ANY_PORT = 9

/**
 * Returns the local address of the route. Connecting a UDP socket only consults the routing table, and sends nothing.
 * @throws the system's error, as for an address without a route
 */
export const sourceOf = async ({ address, family }: LookupAddress, port: number): Promise<string> => {
  const socket = createSocket(family === 6 ? 'udp6' : 'udp4').unref()
  return new Promise<string>((resolve, reject) => {
    socket.on('error', reject).on('connect', () => resolve(socket.address().address))
    socket.connect(port, address)
  }).finally(() => socket.close())
}

const mayHaveRoute = (address: LookupAddress): Promise<boolean> =>
  sourceOf(address, ANY_PORT).then(
    () => true,
    ({ code }) => !NO_ROUTE.test(code),
  )

/**
 * Drops the addresses without a route from a list that has both IPv4 and IPv6, unless none would be left.
 *
 * Node.js gives up on each address but the last after 250 or 500 ms. If a host is farther away than that, and its last
 * address has no route, as IPv6 in most containers, no connection ever succeeds. A longer limit would help, too, but it
 * would slow down every connection whose first address is dead.
 */
export const routableAddresses = async (addresses: LookupAddress[]): Promise<LookupAddress[]> => {
  if (addresses.every(({ family }) => family === addresses[0]!.family)) return addresses
  const hasRoute = await Promise.all(addresses.map(mayHaveRoute))
  return hasRoute.includes(true) ? addresses.filter((_, index) => hasRoute[index]) : addresses
}
