/**
 * Lets a server query the admin API of the other regions, for the console's overview and for `verify`. It forwards the
 * caller's token, so the caller gets no more access than with the command line.
 */
import { type Clock, isSojournError, messageOf, SojournError, sleep } from '@sojourn/core/internal'
import type { TlsOptions } from '@sojourn/net'
import type { AdminAnswer, AdminRequest, MemberStatus, RegionUpdate } from '@sojourn/wire'
import { AdminClient, type SettingNames } from './client.js'
import { compareRegions, type RegionTarget, toVerifyAnswer } from './compare.js'

const SETTING_NAMES: SettingNames = { address: 'admin.peers', authorities: 'admin.tls.caFile' }
/** How long `verify` waits by default for differences that may only be writes in flight. */
const VERIFY_WAIT_MS = 10_000

/** Returns an admin client for each other region. The region itself checks the forwarded token. */
export const createPeerTargets = (
  members: readonly MemberStatus[],
  token: string | undefined,
  tls: TlsOptions,
): RegionTarget[] =>
  members.map(({ region, admin }) => ({
    region,
    client:
      admin === undefined
        ? CLIENT_WITHOUT_ADDRESS
        : withPeerErrors(region, new AdminClient(new URL(admin), token, tls, SETTING_NAMES)),
  }))

/** Reports a peer's errors as UNAVAILABLE. Otherwise a token refused by a peer would sign the console out. */
const withPeerErrors = (region: string, client: AdminClient): RegionTarget['client'] => ({
  ask: (name, request) =>
    client.ask(name, request).catch((cause: unknown) => {
      if (!isSojournError(cause) || cause.code === 'UNAVAILABLE') throw cause
      throw new SojournError('UNAVAILABLE', `the request to ${region} failed: ${messageOf(cause)}`, { cause })
    }),
})

const CLIENT_WITHOUT_ADDRESS = {
  ask: () => Promise.reject(new SojournError('UNAVAILABLE', 'its admin address is not known here. Set admin.peers')),
}

/** Returns the status of a region, or the reason why it is unavailable. */
export const askStatus = async ({ region, client }: RegionTarget): Promise<RegionUpdate> => {
  try {
    const status = await client.ask('status', {})
    if (status.region === region) return { region, status }
    return { region, why: `the region ${JSON.stringify(status.region)} answers at its admin address` }
  } catch (error) {
    if (isSojournError(error)) return { region, why: messageOf(error) }
    throw error
  }
}

/** Compares the records of the reachable regions. The first region is this one, and always takes part. */
export const verifyCluster = async (
  regions: readonly RegionTarget[],
  { repair = false, waitMs = VERIFY_WAIT_MS }: AdminRequest<'verify'>,
  clock: Clock,
): Promise<AdminAnswer<'verify'>> => {
  const statuses = await Promise.all(regions.map(askStatus))
  const reachable = regions.filter((_, index) => index === 0 || statuses[index]!.status)
  const options = { repair, waitMs, clock, pause: (ms: number) => sleep(clock, ms) }
  return toVerifyAnswer(await compareRegions(reachable, options, { report: () => {} }), statuses)
}
