/** Keys, peers and listeners of a region whose shards change their owner, in virtual time. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const [a, b] = ['a'.repeat(64), 'b'.repeat(64)]
const OLD = { keys: { a }, active: 'a' }
const BOTH = { keys: { a, b }, active: 'b' }
const secret = 'the secret of these tests, long enough'

const start = (seed: string) => {
  const world = new MovingWorld(seed)
  onTestFinished(() => world.close())
  return world
}

const fill = ({ region }: Running) => Promise.all(Array.from({ length: 12 }, (_, n) => region.create({ n })))

/** Ends all processes at once, so that no rekey in the background can finish. */
const countWithoutOldKey = async (world: MovingWorld, location: string) => {
  world.killAll()
  const { region } = await world.open('eu-9', { location, encryption: { keys: { b }, active: 'b' } })
  return region.count()
}

describe('rekey', () => {
  it.each([0, 4, 8, 12, 16, 20, 24, 28, 32])(
    'rekey covers all shards if it is called at step %i of a split',
    async (at) => {
      const world = start(`split ${at}`)
      const old = await world.open('eu-1', { location: 'dir', encryption: OLD })
      await fill(old)
      const next = await world.open('eu-2', { ...old.options, shards: 2 })
      await world.stop(old)
      let steps = 0
      let rekeying: Promise<void> | undefined
      world.stepping = () => {
        if (steps++ === at) rekeying = world.after(0).then(() => next.region.rekey(BOTH))
        return undefined
      }
      await world.until(() => rekeying !== undefined || next.region.status().shards.length === 2)
      await (rekeying ?? next.region.rekey(BOTH))
      expect(await countWithoutOldKey(world, 'dir')).toBe(12)
    },
  )

  it.each([0, 2, 10, 30, 60])(
    'rekey covers a shard that is handed to a process whose own rekey has finished (%i ms into the handover)',
    async (ms) => {
      const world = start(`handover ${ms}`)
      const first = await world.open('eu-1', { location: 'dir', shards: 2, encryption: OLD })
      await fill(first)
      const second = await world.open('eu-2', first.options)
      await second.region.rekey(BOTH)
      await world.until(() => first.region.roster.members.length === 2)
      await world.after(ms)
      await first.region.rekey(BOTH)
      expect(await countWithoutOldKey(world, 'dir')).toBe(12)
    },
  )

  it('rekey covers the shards of a process that has restarted since its own call', async () => {
    const world = start('restarted')
    const owner = await world.open('eu-1', { location: 'dir', encryption: OLD })
    await fill(owner)
    const early = await world.open('eu-2', owner.options)
    await early.region.rekey(BOTH)
    await world.stop(early)
    await world.stop(owner)
    const restarted = await world.open('eu-2', { location: 'dir', encryption: BOTH })
    const last = await world.open('eu-1', restarted.options)
    expect(last.region.replicas.size).toBe(0)
    await last.region.rekey(BOTH)
    expect(await countWithoutOldKey(world, 'dir')).toBe(12)
  })

  it('rekey does not start in an owner whose active key is still the old one', async () => {
    const world = start('not back')
    const first = await world.open('eu-1', { location: 'dir', encryption: OLD })
    await fill(first)
    await first.region.rekey(BOTH)
    const { region } = await world.restart(first, { location: 'dir', encryption: { ...BOTH, active: 'a' } })
    await (await world.open('eu-2', { location: 'dir', encryption: BOTH })).region.rekey()
    expect(region.replicas.get(0)!.status().encryption!.ringKeys).toContain('b')
  })

  it('rekey rejects if a shard has no owner, and says to keep the old keys', async () => {
    const world = start('no owner')
    const owner = await world.open('eu-1', { location: 'dir', encryption: OLD })
    const other = await world.open('eu-2', { location: 'dir', encryption: OLD })
    await owner.region.rekey(BOTH)
    await world.stop(owner)
    await expect(other.region.rekey(OLD)).rejects.toThrow('Keep the old keys, and repeat it in every process')
  })
})

describe('a process without shards', () => {
  it('a process without shards validates peers and keys, and applies its peers when it takes a shard over', async () => {
    const world = start('checks')
    const options = { location: 'dir', secret, peers: { us: null }, consistency: { write: 2 } }
    const owner = await world.open('eu-1', options)
    const { region } = await world.open('eu-2', options)
    expect(region.replicas.size).toBe(0)
    expect(() => region.on('expire' as 'expired', () => {})).toThrow('expired')
    expect(() => region.removePeer('us')).toThrow('consistency.write')
    await expect(region.rekey(BOTH)).rejects.toThrow('the store is not encrypted')
    region.addPeer('ap', null)
    expect([region.removePeer('us'), region.removePeer('us')]).toEqual([true, false])
    await world.stop(owner)
    await world.until(() => region.replicas.size === 1)
    expect(Object.keys(region.replicas.get(0)!.status().links)).toEqual(['ap'])
  })
})
