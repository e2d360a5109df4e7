/**
 * Finds the local IP address from which this machine reaches another host. A process advertises it to the other
 * processes of its region.
 */

import { networkInterfaces } from 'node:os'
import { lookUpAddresses } from './name-lookup.js'
import { sourceOf } from './routing-table.js'

/**
 * Returns the local address that a connection to the host would have. Undefined without a route, or for an unknown
 * name.
 * @example await sourceAddress('db.example.net', 5432) // '10.0.2.7'
 */
export const sourceAddress = async (host: string, port: number): Promise<string | undefined> => {
  for (const address of await lookUpAddresses(host).catch(() => [])) {
    const source = await sourceOf(address, port).catch(() => undefined)
    if (source !== undefined) return source
  }
  return undefined
}

/** True for loopback and link-local addresses, which other machines cannot be expected to reach. */
const isLocalAddress = (address: string): boolean => /^(127\.|169\.254\.|::1$|fe[89ab].:)/i.test(address)

/**
 * Returns the address at which other machines most likely reach this one.
 * @param source the local address of its route to the shared database
 * @example ownAddress() // '10.0.2.7'
 */
export const ownAddress = (source?: string, interfaces = networkInterfaces()): string => {
  const interfaceAddresses = Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .flatMap(({ internal, family, address }) => (!internal && family === 'IPv4' ? address : []))
  const candidates = source === undefined ? interfaceAddresses : [source, ...interfaceAddresses]
  return candidates.find((address) => !isLocalAddress(address)) ?? interfaceAddresses[0] ?? '127.0.0.1'
}
