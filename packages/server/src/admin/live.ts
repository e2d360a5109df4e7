/**
 * The live stream behind the console's overview: the status and new activity samples of every region, once a second.
 */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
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
  const cursors = new URLSearchParams(lastEventId)
  const cursorOf = (region: string) => Number(/^\d{1,15}$/.exec(cursors.get(region) ?? '') ?? 0)
  const pending = new Map<string, Promise<RegionUpdate>>()
  for (let delayMs = 0; !signal.aborted; delayMs = INTERVAL_MS) {
    for (const target of regions().filter(({ region }) => !pending.has(region))) {
      const after = cursorOf(target.region)
      const ask = () => (signal.aborted ? { region: target.region } : fetchUpdate(target, after))
      pending.set(target.region, sleep(clock, delayMs).then(ask))
    }
    const update = await Promise.race(pending.values())
    pending.delete(update.region)
    const last = update.activity?.samples.at(-1)
    if (last) cursors.set(update.region, String(last.at))
    yield { id: cursors.toString(), data: update }
  }
}
