/** Tells public internet addresses from local and private ones, so that a webhook cannot reach internal services. */
import type { LookupAddress } from 'node:dns'
import { BlockList, isIP } from 'node:net'
import { SojournError } from '@sojourn/core/internal'

const subnets = (family: 'ipv4' | 'ipv6', ranges: string): BlockList => {
  const list = new BlockList()
  for (const [address, bits] of ranges.split(/\s+/).map((range) => range.split('/')))
    list.addSubnet(address!, Number(bits), family)
  return list
}

/** The special-purpose ranges of RFC 6890, and multicast. */
const SPECIAL_V4 = subnets(
  'ipv4',
  `0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24
   192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3`,
)
const GLOBAL_V6 = subnets('ipv6', '2000::/3')
/** Includes Teredo and 6to4, which can lead to any IPv4 address. */
const SPECIAL_V6 = subnets('ipv6', '2001::/23 2001:db8::/32 2002::/16 3fff::/20')

/**
 * Returns false for private and special-purpose addresses, and for host names.
 * @example isPublicAddress('10.0.2.7') // false
 */
export const isPublicAddress = (address: string): boolean =>
  isIP(address) === 4
    ? !SPECIAL_V4.check(address, 'ipv4')
    : isIP(address) === 6 && GLOBAL_V6.check(address, 'ipv6') && !SPECIAL_V6.check(address, 'ipv6')

export type Resolver = (host: string) => Promise<LookupAddress[]>

/** Resolves a name, or takes an IP address as it is. @throws INVALID_OPTION unless all addresses are public */
export const publicAddresses = async (host: string, resolve: Resolver): Promise<LookupAddress[]> => {
  const addresses = isIP(host) ? [{ address: host, family: isIP(host) }] : await resolve(host)
  const refused = addresses.find(({ address }) => !isPublicAddress(address))
  if (refused === undefined) return addresses
  throw new SojournError('INVALID_OPTION', `${refused.address} is not a public address. Set allowPrivate to use it`)
}
