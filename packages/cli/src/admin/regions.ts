/** Collects the status of every region for commands such as `sojourn status`, or the reason why it is missing. */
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

const errorText = (error: unknown): string => (error instanceof Error ? error.message : String(error))

interface RegionAnswer extends RegionReport {
  readonly error?: unknown
}

const fetchStatus = async (client: AdminClient): Promise<RegionAnswer> => {
  try {
    const status = await client.ask('status', {})
    return { region: status.region, client, status, why: undefined }
  } catch (error) {
    return { region: client.name, client, status: undefined, why: errorText(error), error }
  }
}

/**
 * Asks the given regions, and those whose admin address the first answer contains, for their status.
 * @throws UNAVAILABLE, or the error of a single region, if none answered
 */
export const fetchRegionReports = async (clients: readonly AdminClient[]): Promise<RegionReport[]> => {
  const answers = await Promise.all(clients.map(fetchStatus))
  const answered = new Map(answers.flatMap((each) => (each.status ? [[each.region, each] as const] : [])))
  const unreachable = answers.filter(({ status }) => status === undefined)
  const [first] = answered.values()
  if (first === undefined) throw unreachable.length === 1 ? unreachable[0]!.error : noAnswerError(unreachable)
  const otherMembers = first.status!.members.filter(({ region }) => !answered.has(region))
  const memberReports = await Promise.all(
    otherMembers.map(async ({ region, admin }): Promise<RegionReport> => {
      if (admin === undefined)
        return { region, client: undefined, status: undefined, why: explainNotQueried(first.client!, unreachable) }
      const client = first.client!.withUrl(admin)
      const earlierFailure = unreachable.find((each) => each.client?.url.href === client.url.href)
      return { ...(earlierFailure ?? (await fetchStatus(client))), region }
    }),
  )
  const isMember = (each: RegionReport) =>
    memberReports.some(({ client }) => client?.url.href === each.client?.url.href)
  const unidentified = unreachable.filter((each) => !isMember(each))
  return [...answered.values(), ...memberReports, ...unidentified].sort((a, b) => (a.region < b.region ? -1 : 1))
}

/** True if the client attaches to a region by `--location`, instead of calling a server. */
export const isLocationClient = ({ url }: AdminClient): boolean => url.protocol === 'file:'

/** Explains why a member was not queried. Its address is unknown, so it may be one of the unreachable addresses. */
const explainNotQueried = (client: AdminClient, unreachable: readonly RegionReport[]): string => {
  const addresses = unreachable.map(({ region }) => region).join(', ')
  const caveat = unreachable.length > 0 ? `, unless it has the address ${addresses}, which did not answer` : ''
  return `${isLocationClient(client) ? 'its --location was not given' : 'its admin address is not known here (--admin, admin.peers)'}${caveat}`
}

const noAnswerError = (unreachable: readonly RegionReport[]): SojournError =>
  new SojournError('UNAVAILABLE', `no region answered: ${unreachable.map(({ why }) => why).join('; ')}`)
