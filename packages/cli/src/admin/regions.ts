/** Finds the regions that a command asks, and describes those that do not answer. */
import { SojournError } from '@sojourn/core/internal'
import type { AdminStatus } from '@sojourn/wire'
import type { AdminClient } from './admin-client.js'

export interface RegionReport {
  /** The name, or the address if the region did not answer. */
  readonly region: string
  /** Undefined if its address is unknown. */
  readonly client: AdminClient | undefined
  readonly status: AdminStatus | undefined
  /** The reason for a missing status. */
  readonly why: string | undefined
}

const whyOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

interface RegionAnswer extends RegionReport {
  readonly error?: unknown
}

const ask = async (client: AdminClient): Promise<RegionAnswer> => {
  try {
    const status = await client.ask('status', {})
    return { region: status.region, client, status, why: undefined }
  } catch (error) {
    return { region: client.name, client, status: undefined, why: whyOf(error), error }
  }
}

/**
 * Asks the given regions, and those whose admin address the first answer contains, for their status.
 * @throws UNAVAILABLE, or the error of a single region, if none answered
 */
export const askRegions = async (clients: readonly AdminClient[]): Promise<RegionReport[]> => {
  const given = await Promise.all(clients.map(ask))
  const answered = new Map(given.flatMap((each) => (each.status ? [[each.region, each] as const] : [])))
  const silent = given.filter(({ status }) => status === undefined)
  const [first] = answered.values()
  if (first === undefined) throw silent.length === 1 ? silent[0]!.error : noneOf(silent)
  const others = first.status!.members.filter(({ region }) => !answered.has(region))
  const named = await Promise.all(
    others.map(async ({ region, admin }): Promise<RegionReport> => {
      if (admin === undefined)
        return { region, client: undefined, status: undefined, why: whyUnasked(first.client!, silent) }
      const client = first.client!.at(admin)
      const before = silent.find((each) => each.client?.url.href === client.url.href)
      return { ...(before ?? (await ask(client))), region }
    }),
  )
  const isNamed = (each: RegionReport) => named.some(({ client }) => client?.url.href === each.client?.url.href)
  const nameless = silent.filter((each) => !isNamed(each))
  return [...answered.values(), ...named, ...nameless].sort((a, b) => (a.region < b.region ? -1 : 1))
}

/** True for the client of `--location`, whose user may have no server. */
export const isLocation = ({ url }: AdminClient): boolean => url.protocol === 'file:'

/** Explains why a region was not asked. It may be one of the given regions that did not answer. */
const whyUnasked = (client: AdminClient, silent: readonly RegionReport[]): string => {
  const addresses = silent.map(({ region }) => region).join(', ')
  const maybe = silent.length > 0 ? `, unless it has the address ${addresses}, which did not answer` : ''
  return `${isLocation(client) ? 'its --location was not given' : 'its admin address is not known here (--admin, admin.peers)'}${maybe}`
}

const noneOf = (silent: readonly RegionReport[]): SojournError =>
  new SojournError('UNAVAILABLE', `no region answered: ${silent.map(({ why }) => why).join('; ')}`)
