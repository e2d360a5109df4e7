/** Encrypted regions that are killed under load and during a rekey. */
import { type Encryption, openReplica, type Replica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { type Acknowledged, nothingAcknowledged, openRegionProcess } from '#support/processes/region-process.js'
import { contents } from '#support/regions/region.js'
import { refuses } from '#support/regions/replica.js'
import { emptyPlace, ringOf } from '#support/stores/encrypted.js'
import { until } from '#support/until.js'

const WORKERS = 16

const open = async (location: string, encryption?: Encryption): Promise<Replica> => {
  const replica = await openReplica({ region: 'a', location, ...(encryption && { encryption }) })
  replica.on('fault', (fault) => expect.fail(fault.message))
  return replica
}

/** Checks that every acknowledged write is present. */
const expectKept = async (replica: Replica, { counts, ended }: Acknowledged): Promise<void> => {
  for (const [id, count] of counts) {
    const session = await replica.get(id)
    if (ended.has(id)) expect(session, 'an ended session').toBeUndefined()
    // It may have been ending at the time of the kill.
    else if (session !== undefined) expect(session.data.n).toBeGreaterThanOrEqual(count)
  }
  const alive = [...counts.keys()].filter((id) => !ended.has(id)).length
  expect(alive - (await contents(replica)).sessions.length).toBeLessThanOrEqual(WORKERS)
}

const only = (ring: ReturnType<typeof ringOf>, id: string) => ({ keys: { [id]: ring.keys[id]! }, active: id })

describe('an encrypted region', () => {
  test('an encrypted region survives repeated kills and rekeys under load, and never needs an old key', async () => {
    const location = await emptyPlace()
    const ring = ringOf('a', 'b', 'c', 'd')
    const acknowledged = nothingAcknowledged()
    const ids = ['a', 'b', 'c', 'd']
    for (const [round, active] of ids.entries()) {
      const before = only(ring, ids[Math.max(0, round - 1)]!)
      const region = await openRegionProcess({ region: 'a', location, encryption: before }, acknowledged)
      const known = acknowledged.counts.size
      await region.load({ workers: WORKERS })
      await until(() => acknowledged.counts.size > known + 64, 'load')
      await region.rekey({ ...ring, active })
      const { encryption } = await region.status()
      expect(encryption).toEqual({
        active,
        ringKeys: [active],
        dataKeys: 1,
        waiting: 0,
        isRekeying: false,
        failure: undefined,
      })
      await until(() => acknowledged.counts.size > known + 128, 'load')
      await region.kill()
      await using replica = await open(location, only(ring, active))
      await expectKept(replica, acknowledged)
      expect(replica.status()).toMatchObject({ totals: { corrupt: 0 }, encryption: { ringKeys: [active], waiting: 0 } })
    }
    await refuses(openReplica({ region: 'a', location, encryption: only(ring, 'a') }), 'ENCRYPTION_KEY')
  })

  test('a region that is killed during a rekey keeps all sessions, and needs only the new key', async () => {
    const location = await emptyPlace()
    const ring = ringOf('old', 'new')
    const acknowledged = nothingAcknowledged()
    const count = 4_000
    const sessions = new Set<string>()
    const filled = await open(location, only(ring, 'old'))
    for (let n = 0; n < count; n++) sessions.add((await filled.create({ n })).id)
    await filled.close()

    const region = await openRegionProcess({ region: 'a', location, encryption: only(ring, 'old') }, acknowledged)
    expect((await region.status()).encryption).toMatchObject({ ringKeys: ['old'], waiting: 0 })
    const over = region.rekey({ ...ring, active: 'new' }).catch(() => {})
    await until(async () => {
      const { encryption } = await region.status()
      return encryption!.isRekeying && encryption!.dataKeys > 1
    }, 'a rekey')
    await region.kill()
    await over

    await using replica = await open(location, only(ring, 'new'))
    for (const id of sessions) expect(await replica.get(id)).toBeDefined()
    expect(replica.status().encryption).toMatchObject({ active: 'new', ringKeys: ['new'], waiting: count })
    const rekeying = replica.rekey()
    await until(() => {
      const { waiting, isRekeying } = replica.status().encryption!
      return isRekeying && waiting < count
    }, 'progress')
    await rekeying
    expect(replica.status().encryption).toMatchObject({ dataKeys: 1, waiting: 0, isRekeying: false })
    for (const id of sessions) expect(await replica.get(id)).toBeDefined()
  })
})
