/**
 * Lets a server query the admin API of the other regions, for the console's overview and for `verify`. It forwards the
 * caller's token, so the caller gets no more access than with the command line.
 */
import { type Clock, isSojournError, messageOf, rejection, SojournError, sleep } from '@sojourn/core/internal'
import type { TlsOptions } from '@sojourn/net'
import type { AdminAnswer, AdminRequest, MemberStatus, RegionUpdate } from '@sojourn/wire'
import type { ServerSentEvent } from './answers.js'
import type { AdminCaller } from './calls.js'
import { AdminClient, type SettingNames } from './client.js'
import { compareRegions, type RegionTarget } from './compare.js'

const SETTING_NAMES: SettingNames = { address: 'admin.peers', authorities: 'admin.tls.caFile' }
/** How long `verify` waits by default for differences that may only be writes in flight. */
const VERIFY_WAIT_MS = 10_000
const LIVE_INTERVAL_MS = 1_000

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
  ask: () => rejection(new SojournError('UNAVAILABLE', 'its admin address is not known here. Set admin.peers')),
}

/** Returns the status of a region, or the reason why it is unavailable. */
const askStatus = async ({ region, client }: RegionTarget): Promise<RegionUpdate> => {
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
  return compareRegions(reachable, statuses, options, { report: () => {} })
}

const fetchUpdate = async (target: RegionTarget, after: number): Promise<RegionUpdate> => {
  // The status is useful without the activity.
  const activity = target.client.ask('activity', { after }).catch(() => undefined)
  const update = await askStatus(target)
  return update.status ? { ...update, activity: await activity } : update
}

/**
 * Streams the status and new activity samples of each region to the console. Each region is polled independently, so
 * that a slow one does not delay the others. The id of an event holds the time of each region's last sample, so a
 * caller can resume at any server.
 */
export const streamLiveUpdates = async function* (
  regions: () => readonly RegionTarget[],
  { lastEventId, signal }: AdminCaller,
  clock: Clock,
): AsyncGenerator<ServerSentEvent> {
  const lastSampleTimes = new URLSearchParams(lastEventId)
  // The event id comes from the caller, so anything but a timestamp counts as 0.
  const lastSampleTimeOf = (region: string) => Number(/^\d{1,15}$/.exec(lastSampleTimes.get(region) ?? '') ?? 0)
  const pendingPolls = new Map<string, Promise<RegionUpdate>>()
  // Each round starts a poll for every region that has none running, and yields the first poll to finish.
  for (let delayMs = 0; !signal.aborted; delayMs = LIVE_INTERVAL_MS) {
    for (const target of regions().filter(({ region }) => !pendingPolls.has(region))) {
      const after = lastSampleTimeOf(target.region)
      const poll = () => (signal.aborted ? { region: target.region } : fetchUpdate(target, after))
      pendingPolls.set(target.region, sleep(clock, delayMs).then(poll))
    }
    const update = await Promise.race([...pendingPolls.values()])
    pendingPolls.delete(update.region)
    const lastSample = update.activity?.samples.at(-1)
    if (lastSample) lastSampleTimes.set(update.region, String(lastSample.at))
    yield { id: lastSampleTimes.toString(), data: update }
  }
}
