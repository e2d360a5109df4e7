/** The live stream behind the console's overview: the status and new activity samples of each region, every second. */
import { type Clock, sleep } from '@sojourn/core/internal'
import type { RegionUpdate } from '@sojourn/wire'
import type { ServerSentEvent } from './answers.js'
import type { AdminCaller } from './calls.js'
import { askStatus } from './cluster.js'
import type { RegionTarget } from './compare.js'

const INTERVAL_MS = 1_000

const fetchUpdate = async (target: RegionTarget, after: number): Promise<RegionUpdate> => {
  // Older versions lack the activity call, and the status is useful without it.
  const activity = target.client.ask('activity', { after }).catch(() => undefined)
  const update = await askStatus(target)
  return update.status ? { ...update, activity: await activity } : update
}

/**
 * Polls each region independently, so that a slow one does not delay the others. The id of an event holds the time of
 * each region's last sample, so a caller can resume at any server.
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
  for (let delayMs = 0; !signal.aborted; delayMs = INTERVAL_MS) {
    for (const target of regions().filter(({ region }) => !pendingPolls.has(region))) {
      const after = lastSampleTimeOf(target.region)
      const poll = () => (signal.aborted ? { region: target.region } : fetchUpdate(target, after))
      pendingPolls.set(target.region, sleep(clock, delayMs).then(poll))
    }
    const update = await Promise.race(pendingPolls.values())
    pendingPolls.delete(update.region)
    const lastSample = update.activity?.samples.at(-1)
    if (lastSample) lastSampleTimes.set(update.region, String(lastSample.at))
    yield { id: lastSampleTimes.toString(), data: update }
  }
}
