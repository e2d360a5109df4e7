/** The order of calls that are not awaited, while shards move between real processes. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { openRegion, type Region } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'

type Steps = { last: number; before?: number }

/** Each returns the number of the previous write, as far as it can know it. */
const CALLS: readonly ((region: Region, id: string, n: number, previous: number) => Promise<number | undefined>)[] = [
  (region, id, n, previous) => region.update(id, { last: n }).then(() => previous),
  (region, id) => region.get<Steps>(id).then((session) => session?.data.last),
  (region, id, n) =>
    region
      .update<Steps>(id, (data) => void Object.assign(data, { before: data.last, last: n }))
      .then(({ data }) => data.before),
]
const READ = 1

it.each([
  { shards: 1, members: 2 },
  { shards: 1, members: 3 },
  { shards: 4, members: 2 },
  { shards: 4, members: 3 },
])(
  '[NET-16] [PROC-2] calls keep their order while $shards shards move between $members processes',
  async ({ shards, members }) => {
    const location = await mkdtemp(join(tmpdir(), 'sojourn-order-'))
    const regions: Region[] = []
    onTestFinished(async () => {
      for (const region of regions) await region.close()
      await rm(location, { recursive: true })
    })
    while (regions.length < members)
      regions.push(await openRegion({ region: 'eu', location, shards, processes: { timeout: '60s' } }))
    const [leaving, caller] = regions as [Region, Region]
    const sessions = await Promise.all(
      Array.from({ length: 4 }, async () => ({ id: (await caller.create<Steps>({ last: -1 })).id, last: -1 })),
    )

    const [seen, expected]: [Promise<number | undefined>[], number[]] = [[], []]
    let closing: Promise<void> | undefined
    for (let n = 0; n < 600; n++) {
      if (n === 30) closing = leaving.close()
      const [session, kind] = [sessions[n % sessions.length]!, n % CALLS.length]
      seen.push(CALLS[kind]!(caller, session.id, n, session.last))
      expected.push(session.last)
      if (kind !== READ) session.last = n
      if (n % 5 === 0) await nextTurn()
    }
    expect(await Promise.all(seen)).toEqual(expected)
    for (const { id, last } of sessions) expect((await caller.get<Steps>(id))?.data.last).toBe(last)
    await closing
  },
)
