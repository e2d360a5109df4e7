/** Updates with a function while the session's shard changes its owner. */
import { join } from 'node:path'
import { openRegion, type Region } from '@sojourn/region'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

const HANDOVERS = 5
const UPDATES_AFTER_CLOSE = 20

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

it('[LIN-1] an update is not lost if it is retried at a new owner to which its process has no connection yet', async () => {
  for (let handover = 0; handover < HANDOVERS; handover++) {
    const options = { region: 'eu', location: join(await temporary(), 'eu'), shards: 1, fsync: 'never' } as const
    const open = async () => opened.add(await openRegion({ ...options, consistency: { timeout: '60s' } }))
    const owner = await open()
    const { id } = await owner.create({ n: 0 })
    const others = [await open(), await open()]
    for (const region of others) await region.get(id)

    let closing: Promise<void> | undefined
    let total = 0
    const count = async (region: Region) => {
      for (let done = 0; done < UPDATES_AFTER_CLOSE; done++, total++)
        await region.update<{ n: number }>(id, (draft) => {
          draft.n += 1
          closing ??= owner.close()
        })
    }
    await Promise.all(others.map(count))
    await closing
    expect((await others[0]!.get(id))!.data).toEqual({ n: total })
    await opened.close()
  }
})
