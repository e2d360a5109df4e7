/** The status and the warnings of a region whose peer is absent, or has a clone. */
import { expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const start = async () => {
  const world = new MovingWorld('reports')
  onTestFinished(() => world.close())
  const open = (region: string, peer: string) =>
    world.open(`${region}-1`, {
      location: `db-${region}`,
      shards: 1,
      secret: SECRET,
      peers: { [peer]: `ws://${peer}:7100` },
    })
  const [eu, us] = [await open('eu', 'us'), await open('us', 'eu')]
  for (let count = 0; count < 5; count++) await eu.region.create({}, { write: 'all', timeout: '10s' })
  return { world, eu, us }
}

const linksOf = ({ region }: Running) => region.status().shards[0]?.replica?.links

it("an absent peer's acknowledgements count after a restart and a crash, but not for a new peer", async () => {
  const { world, eu, us } = await start()
  await world.stop(us)
  await eu.region.create({})
  const second = await world.restart(eu, eu.options)
  expect(linksOf(second)).toMatchObject({ us: { unacked: 1 } })
  await second.region.create({})
  world.kill(second.host)
  const third = await world.open('eu-2', { ...eu.options, peers: { us: null, sa: null } })
  await world.until(() => linksOf(third) !== undefined)
  expect(linksOf(third)).toMatchObject({ us: { unacked: 2 }, sa: { unacked: 7 } })
  third.region.removePeer('us')
  third.region.addPeer('us', null)
  expect(linksOf(third)).toMatchObject({ us: { unacked: 7 } })
})

it('a refused clone and the region that refuses it each warn once, and neither blames the network', async () => {
  const { world, eu, us } = await start()
  await world.stop(us)
  world.cloneDatabase('db-us', 'db-staging')
  const real = await world.open('us-1', us.options)
  await world.after(20_000)
  expect(eu.notices).toEqual([])
  const clone = await world.open('staging-1', { ...us.options, region: 'us', location: 'db-staging' })
  await world.after(150_000)
  expect(eu.notices).toEqual([expect.stringContaining('a second deployment claims to be "us"')])
  expect(real.notices).toEqual([])
  expect(clone.notices).toEqual([
    expect.stringContaining('is refused: LINK_REGION_TAKEN'),
    expect.stringContaining('It is down (LINK_REGION_TAKEN)'),
  ])
})
