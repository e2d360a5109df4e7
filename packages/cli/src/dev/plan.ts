/** Chooses the region names and ports for `sojourn dev`. The resulting list is called the plan. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { invalidFlagError, usageError } from '../flags/flags.js'

const MAX_REGIONS = 9
const DEFAULT_NAMES = ['eu', 'us', 'ap', 'sa', 'af', 'me', 'ca', 'in', 'oc']
export const HOST = '127.0.0.1'
/** Each region needs a port for links, one for clients and one for admin. */
const PORTS_PER_REGION = 3
const MAX_PORT = 65_535

/** The name of a region and the ports of its three listeners. */
export interface RegionPlan {
  readonly name: string
  readonly links: number
  readonly clients: number
  readonly admin: number
}

const REGIONS_ALLOWED = `a number from 1 to ${MAX_REGIONS}, or as many names of lower-case letters, digits and dashes, such as eu,us`

/** Parses `--regions`, a number or a list, into region names. @throws INVALID_OPTION */
export const parseRegions = (text: string, flag: string): readonly string[] => {
  if (/^[1-9]$/.test(text)) return DEFAULT_NAMES.slice(0, Number(text))
  const names = text.split(',').map((name) => name.trim())
  // The pattern is strict, because the names become file names.
  const areNames = names.every((name) => /^[a-z][a-z0-9-]{0,31}$/.test(name))
  if (areNames && names.length <= MAX_REGIONS && new Set(names).size === names.length) return names
  throw invalidFlagError(flag, text, REGIONS_ALLOWED)
}

export const createPlan = (names: readonly string[], ports: readonly number[]): RegionPlan[] =>
  names.map((name, index) => {
    const [links, clients, admin] = ports.slice(index * PORTS_PER_REGION)
    return { name, links: links!, clients: clients!, admin: admin! }
  })

/** Returns consecutive ports for all regions. @throws INVALID_OPTION if they exceed 65535 */
export const consecutivePorts = (first: number, regionCount: number): number[] => {
  const ports = Array.from({ length: regionCount * PORTS_PER_REGION }, (_, index) => first + index)
  if (ports.at(-1)! <= MAX_PORT) return ports
  throw usageError(
    'port',
    `--port is ${first}, and ${regionCount} regions need ${ports.length} ports from there on; give at most ${MAX_PORT - ports.length + 1}`,
  )
}

/** Returns ports that are free now. Another process may still take one before it is used. */
export const findFreePorts = async (regionCount: number): Promise<number[]> => {
  // Hold all ports at the same time, so that none is chosen twice.
  const servers = Array.from({ length: regionCount * PORTS_PER_REGION }, () => createServer().listen(0, HOST))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}
