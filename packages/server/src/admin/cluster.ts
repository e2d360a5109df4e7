/** Reaches the admin API of every region with the caller's token, as the command line does. */
import { type Clock, isSojournError, messageOf, SojournError, sleep } from '@sojourn/core/internal'
import type { TlsOptions } from '@sojourn/net'
import type { AdminAnswer, AdminRequest, MemberStatus, RegionUpdate } from '@sojourn/wire'
import { AdminClient, type SettingNames } from './client.js'
import { type AskedRegion, compareRegions, verdictOf } from './compare.js'

const NAMES: SettingNames = { address: 'admin.peers', authorities: 'admin.tls.caFile' }
/** The default time in which differences may be writes in flight. */
const VERIFY_WAIT_MS = 10_000

/** Each region checks the token itself. */
export const otherRegions = (
  members: readonly MemberStatus[],
  token: string | undefined,
  tls: TlsOptions,
): AskedRegion[] =>
  members.map(({ region, admin }) => ({
    region,
    client: admin === undefined ? NO_ADDRESS : peer(region, new AdminClient(new URL(admin), token, tls, NAMES)),
  }))

/** A refusal by a peer must not look like one by this server, after which the console would sign out. */
const peer = (region: string, client: AdminClient): AskedRegion['client'] => ({
  ask: (name, request) =>
    client.ask(name, request).catch((cause: unknown) => {
      if (!isSojournError(cause) || cause.code === 'UNAVAILABLE') throw cause
      throw new SojournError('UNAVAILABLE', `the request to ${region} failed: ${messageOf(cause)}`, { cause })
    }),
})

const NO_ADDRESS = {
  ask: () => Promise.reject(new SojournError('UNAVAILABLE', 'its admin address is not known here. Set admin.peers')),
}

/** The status of a region, or the reason why there is none. */
export const askStatus = async ({ region, client }: AskedRegion): Promise<RegionUpdate> => {
  try {
    const status = await client.ask('status', {})
    if (status.region === region) return { region, status }
    return { region, why: `the region ${JSON.stringify(status.region)} answers at its admin address` }
  } catch (error) {
    if (isSojournError(error)) return { region, why: messageOf(error) }
    throw error
  }
}

/** Compares the regions that answer. */
export const verifyCluster = async (
  regions: readonly AskedRegion[],
  { repair = false, waitMs = VERIFY_WAIT_MS }: AdminRequest<'verify'>,
  clock: Clock,
): Promise<AdminAnswer<'verify'>> => {
  const asked = await Promise.all(regions.map(askStatus))
  const present = regions.filter((_, index) => index === 0 || asked[index]!.status)
  const options = { repair, waitMs, clock, pause: (ms: number) => sleep(clock, ms) }
  return verdictOf(await compareRegions(present, options, { report: () => {} }), asked)
}
