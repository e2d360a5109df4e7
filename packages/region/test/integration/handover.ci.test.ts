/** Writes of one member while another one hands the store over. */
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { afterEach, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { closeOpened, temporary } from '#support/regions/replica.js'

afterEach(closeOpened)

it('[PROC-2] a write is applied once, even if its shard changes owner before the answer is sent', async () => {
  const location = join(await temporary(), 'eu')
  const [owner, other] = [await openRegion({ region: 'eu', location }), await openRegion({ region: 'eu', location })]
  const { id } = await other.create({ n: 0 })
  const closed = new Promise<void>((resolve, reject) => {
    owner.on('updated', () => void owner.close().then(resolve, reject))
  })
  for (let n = 1; n < 4; n++) expect((await other.increment(id, '/n')).data).toEqual({ n })
  await closed
  await other.close()
})

it.each([1, 4])(
  "[PROC-2] calls that were made before a region's close() are still answered (%i shards)",
  async (shards) => {
    const options = { region: 'eu', location: join(await temporary(), 'eu'), secret: SECRET, shards }
    await using owner = await openRegion(options)
    const leaving = await openRegion({ ...options, processes: { timeout: '50s' } })
    const created = await Promise.all(Array.from({ length: 8 }, () => owner.create({ n: 0 }, { subject: 'ada' })))
    const { id } = created[0]!
    // Each of these takes several round trips.
    const updates = Array.from({ length: 100 }, () => leaving.update(id, (data) => void data.n++))
    const [{ ended }] = await Promise.all([leaving.endOthers(id), ...updates, leaving.close()])
    expect(ended).toBe(7)
    expect((await owner.get(id))?.data).toEqual({ n: 100 })
  },
)

it('[PROC-2] a session list that is read after close() fails instead of waiting for a shard owner', async () => {
  const region = await openRegion({ region: 'eu', location: join(await temporary(), 'eu') })
  const list = region.sessions()[Symbol.asyncIterator]()
  await region.close()
  await expect(list.next()).rejects.toMatchObject({ code: 'REPLICA_CLOSED' })
})
