/** Streams the status and the activity of every region. */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import type { RegionUpdate } from '@sojourn/wire'
import type { ServerSentEvent } from './answers.js'
import type { AdminCaller } from './calls.js'
import { askStatus } from './cluster.js'
import type { AskedRegion } from './compare.js'

const INTERVAL_MS = 1_000

const updateOf = async (asked: AskedRegion, after: number): Promise<RegionUpdate> => {
  // The status is useful without the activity, which older versions lack.
  const activity = asked.client.ask('activity', { after }).catch(() => undefined)
  const update = await askStatus(asked)
  return update.status ? { ...update, activity: await activity } : update
}

/**
 * Asks each region at its own pace, so that a silent one does not delay the others. The id of an event holds the time
 * of each region's last sample, so a caller can resume at any server.
 */
export const liveUpdates = async function* (
  regions: () => readonly AskedRegion[],
  { lastEventId, signal }: AdminCaller,
  clock: Clock,
): AsyncGenerator<ServerSentEvent> {
  const cursors = new URLSearchParams(lastEventId)
  const cursorOf = (region: string) => Number(/^\d{1,15}$/.exec(cursors.get(region) ?? '') ?? 0)
  const asking = new Map<string, Promise<RegionUpdate>>()
  for (let delayMs = 0; !signal.aborted; delayMs = INTERVAL_MS) {
    for (const asked of regions().filter(({ region }) => !asking.has(region))) {
      const after = cursorOf(asked.region)
      const ask = () => (signal.aborted ? { region: asked.region } : updateOf(asked, after))
      asking.set(asked.region, sleep(clock, delayMs).then(ask))
    }
    const update = await Promise.race(asking.values())
    asking.delete(update.region)
    const last = update.activity?.samples.at(-1)
    if (last) cursors.set(update.region, String(last.at))
    yield { id: cursors.toString(), data: update }
  }
}
