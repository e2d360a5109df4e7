/** Tests the warnings of an app about its peers, and the manual's steps to remove a region. */
import type { RegionOptions } from '@sojourn/region'
import { joinStatuses } from '@sojourn/region/admin'
import { isKeepingUp } from '@sojourn/wire'
import { describe, expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const start = () => {
  const world = new MovingWorld('link warnings')
  onTestFinished(() => world.close())
  const open = (region: string, peer: string, more: Partial<RegionOptions> = {}) =>
    world.open(`${region}-1`, {
      location: region,
      shards: 2,
      secret: SECRET,
      peers: { [peer]: `ws://${peer}:7100` },
      ...more,
    })
  return { world, open }
}

const isLinked = ({ region }: Running): boolean => {
  const statuses = [...region.replicas.values()].map((replica) => replica.status())
  return statuses.length === 2 && Object.values(joinStatuses(region.region, statuses).links).every(isKeepingUp)
}

const noticesAbout = (words: string, { notices }: Running) => notices.filter((text) => text.includes(words))

it.each([
  ['does not know the secret', { secret: 'the secret of another cluster' }],
  ['differ in subjectKey', { subjectKey: 'another key for all subjects' }],
])('an app warns once of a peer that refuses it, with the cause: %s', async (cause, options) => {
  const { world, open } = start()
  const eu = await open('eu', 'us')
  await open('us', 'eu', options)
  await world.after(25_000)
  expect(noticesAbout('the link to "us" is refused', eu)).toEqual([expect.stringContaining(cause)])
})

describe('removing a region', () => {
  const LOGOUTS = {
    end: ({ region }: Running, id: string) => region.end(id),
    endSubject: ({ region }: Running) => region.endSubject('ada'),
  }

  const startWithLogin = async () => {
    const { world, open } = start()
    const eu = await open('eu', 'sa')
    const sa = await open('sa', 'eu')
    await world.until(() => isLinked(sa))
    const { id } = await sa.region.create({}, { subject: 'ada', write: 'all' })
    return { world, open, eu, sa, id }
  }

  it.each(Object.entries(LOGOUTS))(
    'a region that stops before it is removed delivers its last %s',
    async (_, logOut) => {
      const { world, eu, sa, id } = await startWithLogin()
      await logOut(sa, id)
      await world.stop(sa)
      expect(noticesAbout('logouts', sa)).toEqual([])
      const alone = await world.restart(eu, { ...eu.options, peers: {} })
      expect(await alone.region.get(id)).toBeUndefined()
    },
  )

  it.each(Object.entries(LOGOUTS))(
    'each close() warns of an unsent %s, until a link has delivered it',
    async (_, logOut) => {
      const { world, open, eu, sa, id } = await startWithLogin()
      eu.region.removePeer('sa')
      await logOut(sa, id)
      const second = await world.restart(sa, sa.options)
      await world.after(1_000)
      await world.stop(second)
      for (const run of [sa, second]) expect(noticesAbout('closed with logouts', run)).toHaveLength(1)
      expect(await eu.region.get(id)).toBeDefined()

      eu.region.addPeer('sa', null)
      const third = await open('sa', 'eu')
      await world.until(() => isLinked(third))
      await world.stop(third)
      expect(noticesAbout('logouts', third)).toEqual([])
      expect(await eu.region.get(id)).toBeUndefined()
    },
  )

  it("close() does not warn of other writes, or of a peer's own logouts", async () => {
    const { world, eu, sa, id } = await startWithLogin()
    await eu.region.end(id, { write: 'all' })
    world.kill(eu.host)
    await sa.region.create({})
    await world.stop(sa)
    expect(noticesAbout('logouts', sa)).toEqual([])
  })

  it('close() does not warn of logouts that were confirmed well before a partition and a restart', async () => {
    const { world, eu, sa, id } = await startWithLogin()
    await sa.region.end(id)
    await world.after(3_000)
    world.kill(eu.host)
    for (let count = 0; count < 10; count++) await sa.region.create({})
    const second = await world.restart(sa, sa.options)
    await world.after(1_000)
    await world.stop(second)
    for (const run of [sa, second]) expect(noticesAbout('logouts', run)).toEqual([])
  })
})
