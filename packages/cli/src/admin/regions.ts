/** Collects the status of each region for commands such as `sojourn status`, or the reason why it is missing. */
import { errorMessage, SojournError } from '@sojourn/core/internal'
import { type AdminStatus, withRelayedAs } from '@sojourn/wire'
import type { AdminClient } from './admin-client.js'
import type { LocationClient } from './location-client.js'

export interface RegionReport {
  /** The name, or the address if the region did not answer. */
  readonly region: string
  /** Undefined if the region was not asked, because its address is unknown. */
  readonly client: AdminClient | undefined
  readonly status: AdminStatus | undefined
  /** The reason for a missing status. */
  readonly why: string | undefined
  /** True for a given address that did not answer, and may be that of any region without a client. */
  readonly isUnidentified?: boolean
}

const fetchStatus = async (client: AdminClient): Promise<RegionReport & { readonly error?: unknown }> => {
  try {
    const answer = await client.ask('status', {})
    const status = { ...answer, replica: withRelayedAs('relayed', answer.replica) }
    return { region: status.region, client, status, why: undefined }
  } catch (error) {
    return { region: client.name, client, status: undefined, why: errorMessage(error), error }
  }
}

/**
 * Asks the given regions for their status, and then the other members that the first successful answer lists.
 * @throws UNAVAILABLE if none answered; with only one client, that client's error
 */
export const fetchRegionReports = async (clients: readonly AdminClient[]): Promise<RegionReport[]> => {
  const answers = await Promise.all(clients.map(fetchStatus))
  const answered = new Map(answers.flatMap((report) => (report.status ? [[report.region, report] as const] : [])))
  const unreachable = answers.filter(({ status }) => status === undefined)
  const [first] = answered.values()
  if (first === undefined) throw unreachable.length === 1 ? unreachable[0]!.error : noAnswerError(unreachable)
  const otherMembers = first.status!.members.filter(({ region }) => !answered.has(region))
  const memberReports = await Promise.all(
    otherMembers.map(async ({ region, admin }): Promise<RegionReport> => {
      if (admin === undefined)
        return { region, client: undefined, status: undefined, why: explainNotQueried(first.client!, unreachable) }
      const client = first.client!.withUrl(admin)
      const earlierFailure = unreachable.find((report) => report.client?.url.href === client.url.href)
      return { ...(earlierFailure ?? (await fetchStatus(client))), region }
    }),
  )
  // An unreachable address gets its own row, unless it has turned out to belong to a member.
  const isMember = (report: RegionReport) =>
    memberReports.some(({ client }) => client?.url.href === report.client?.url.href)
  const unidentified = unreachable
    .filter((report) => !isMember(report))
    .map((report) => ({ ...report, isUnidentified: true }))
  return [...answered.values(), ...memberReports, ...unidentified].sort((a, b) => (a.region < b.region ? -1 : 1))
}

/** True if the client attaches to a region by `--location`, instead of calling a server. */
export const isLocationClient = (client: AdminClient): client is LocationClient => client.url.protocol === 'file:'

/** Explains why a member was not queried. Its address is unknown, so it may be one of the unreachable addresses. */
const explainNotQueried = (client: AdminClient, unreachable: readonly RegionReport[]): string => {
  if (isLocationClient(client))
    return `its --location ${unreachable.length > 0 ? 'did not answer, or ' : ''}was not given`
  const addresses = unreachable.map(({ region }) => region).join(', ')
  const caveat = unreachable.length > 0 ? `, unless it has the address ${addresses}, which did not answer` : ''
  return `its admin address is not known here (--admin, admin.peers)${caveat}`
}

const noAnswerError = (unreachable: readonly RegionReport[]): SojournError =>
  new SojournError('UNAVAILABLE', `no region answered: ${unreachable.map(({ why }) => why).join('; ')}`)
