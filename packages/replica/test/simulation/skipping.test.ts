/** A region that has skipped a write counts toward no quorum of that session, and still counts for the others. */
import { sessionKey } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { TrafficWatch } from '#support/simulation/traffic-watch.js'
import { type Machines, type Regions, steppedClock, withRegions } from '#support/simulation/virtual-regions.js'
import { MAX_PROOFS, SkippingPeers } from '../../src/agreement/skipping-peers.js'

const TWO_DAYS_MS = 2 * 86_400_000
const all = { write: 'all' } as const
const expectUnmet = (call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code: 'QUORUM_UNMET' })

type Name = 'eu' | 'us' | 'ap'

interface Skipped extends Machines<Name> {
  /** A session that eu created while its clock was far ahead, and that the others have skipped. */
  readonly skippedId: string
  /** Another session, which they have confirmed since. */
  readonly id: string
  readonly traffic: TrafficWatch
}

const withSkipped = (test: (regions: Regions<Name>, skipped: Skipped) => Promise<void>) => {
  let errorMs = 0
  const clock = steppedClock()
  const each = { eu: { ports: { clock: { ...clock, now: () => clock.now() + errorMs } } } }
  const traffic = new TrafficWatch()
  const options = { seed: 1, ports: { clock }, each, wrapTransport: traffic.wrap }
  return withRegions(['eu', 'us', 'ap'], options, async (regions, machines) => {
    await regions.cutAll()
    // A running region would not trust a jump of its clock.
    const restartWith = async (nextErrorMs: number) => {
      await regions.shut('eu')
      errorMs = nextErrorMs
      await regions.reopen('eu')
    }
    await restartWith(TWO_DAYS_MS)
    const skipped = await regions.eu.create({ role: 'admin' })
    await restartWith(0)
    regions.healAll()
    const { id } = await regions.eu.create({}, { ...all, timeout: '30s' })
    expect(regions.us.status().totals.refusedItems).toBeGreaterThan(0)
    await test(regions, { ...machines, skippedId: skipped.id, id, traffic })
  })
}

describe('[QUO-3] [QUO-5] a region that has skipped a session', () => {
  it('does not count toward its writes, even if they change nothing', () =>
    withSkipped(async ({ eu }, { skippedId }) => {
      const demote = () =>
        eu.update(skippedId, (draft) => void Object.assign(draft, { role: 'guest' }), { ...all, touch: false })
      await expectUnmet(demote())
      await expectUnmet(demote())
    }))

  it('fails a quorum read of it', () =>
    withSkipped(({ us }, { skippedId }) => expectUnmet(us.get(skippedId, { read: 'all' }))))

  it('confirms its logout', () =>
    withSkipped(async ({ eu }, { skippedId }) => {
      expect(await eu.end(skippedId, all)).toBe(true)
    }))

  it('gets the later writes of another session only once', () =>
    withSkipped(async ({ eu, us }, { id, traffic, time }) => {
      await time.sleep(1_000)
      await eu.update(id, { n: 0 }, all)
      const types = await traffic.typesDuring(async () => {
        for (let n = 1; n <= 5; n++) await eu.update(id, { n }, all)
      })
      expect(eu.runtime.writes.skipping.has('us')).toBe(true)
      expect(types).not.toContain('ahead')
      expect((await us.get(id))?.data.n).toBe(5)
    }))

  it('must confirm a session again after a third region has changed it', () =>
    withSkipped(async ({ eu, ap }, { id, time }) => {
      const { handle } = await eu.update(id, { n: 0 }, all)
      await ap.update(id, { n: 1 })
      await time.sleep(1_000)
      const { skipping } = eu.runtime.writes
      expect([skipping.needsProof('us', [handle]), skipping.needsProof('ap', [handle])]).toEqual([true, false])
    }))

  it('confirms the writes of other sessions through a relay', () =>
    withSkipped(async (regions, { time }) => {
      await regions.cut('eu', 'us')
      await time.sleep(3_000)
      const { id } = await regions.eu.create({ n: 1 }, all)
      expect((await regions.us.get(id))?.data).toEqual({ n: 1 })
    }))

  it('confirms a write once its full storage has room again', () =>
    withSkipped(async ({ eu, us }, { time, disks }) => {
      const { fullParts } = disks.get('us')!
      fullParts.add('journal')
      const waiting = eu.create({ n: 1 }, { ...all, timeout: '30s' })
      await time.sleep(500)
      fullParts.clear()
      expect((await us.get((await waiting).id))?.data).toEqual({ n: 1 })
    }))
})

describe('[QUO-5] the proof that a skipping peer has a record', () => {
  const key = sessionKey('proven')
  const otherKeys = (count: number) => Array.from({ length: count }, (_, n) => sessionKey(`session ${n}`))

  it.each<[string, boolean, (peers: SkippingPeers) => unknown]>([
    ['a local write', true, (peers) => peers.onCommitted([{ key, source: 'local' }])],
    ["that peer's write", true, (peers) => peers.onCommitted([{ key, source: 'us' }])],
    ["a third region's write", false, (peers) => peers.onCommitted([{ key, source: 'ap' }])],
    ['another skip', false, (peers) => peers.add('us')],
    ['the end of the link', false, (peers) => peers.onLinkEnded('us')],
    ['as many proofs as the limit', true, (peers) => peers.beginProofs('us', otherKeys(MAX_PROOFS - 1))],
    ['more proofs than the limit', false, (peers) => peers.beginProofs('us', otherKeys(MAX_PROOFS))],
  ])('holds after %s that precedes the confirmation: %s', (_, holds, happen) => {
    const peers = new SkippingPeers()
    peers.add('us')
    const [proof] = peers.beginProofs('us', [key])
    happen(peers)
    expect(peers.needsProof('us', [key])).toBe(true)
    proof!.isConfirmed = true
    expect(peers.needsProof('us', [key])).toBe(!holds)
  })
})
