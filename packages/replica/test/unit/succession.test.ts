/** Tests how a restarted replica confirms with its peers that its store was not rolled back or copied. */
import { type Ancestor, systemClock, type VectorEntry } from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'
import { Succession } from '../../src/actors.js'

const [OWN, LAST, LOST, US, AP] = ['a0', 'a1', 'a2', 'b0', 'c0'].map((byte) => byte.repeat(16)) as [
  string,
  string,
  string,
  string,
  string,
]
const HEAD = 7
const NOTED_MS = 5_000

const held = (...feeds: readonly string[]): VectorEntry[] => feeds.map((feed) => ({ feed, through: HEAD }))

const open = (regions: readonly string[], restored: readonly VectorEntry[] = []) => {
  let now = 0
  const peers = new Map(regions.map((region) => [region, null]))
  const store = { actor: OWN, lineage: held(LAST), recovered: { progress: { vector: restored } } }
  const clock = { ...systemClock, monotonic: () => now }
  const succession = new Succession({ store, clock, settings: { peers } } as never)
  return {
    peers,
    succession,
    pass: (ms: number) => {
      now += ms
    },
    helloFrom: (
      region: string,
      vector: readonly VectorEntry[],
      feed = region === 'us' ? US : AP,
      lineage: Ancestor[] = [],
    ) => succession.recordHello(region, { feed, lineage, vector }),
    /** Simulates a response from the peer, and waits until the peer has persisted this incarnation. */
    settled(region: string) {
      succession.recordResponse(region)
      now += NOTED_MS
      return succession.isConfirmed
    },
  }
}

describe('detecting that a store was rolled back', () => {
  test("a store trusts its previous run once every peer has that run's writes and has had time to persist the new run", () => {
    const { succession, helloFrom, pass, settled } = open(['us', 'ap'])
    helloFrom('us', held(LAST))
    expect(settled('us')).toBe(false)
    helloFrom('ap', held(LAST))
    pass(NOTED_MS)
    expect(succession.isConfirmed).toBe(false)
    succession.recordResponse('ap')
    pass(NOTED_MS - 1)
    expect(succession.isConfirmed).toBe(false)
    pass(1)
    expect(succession.isConfirmed).toBe(true)
  })

  test.each([
    ['has dropped its feed', held()],
    ['has more of its commits than the store', [{ feed: LAST, through: HEAD + 1 }]],
    ['reports an unknown feed', held(LAST, LOST)],
    ['reports a later feed instead', held(LOST)],
  ])('a store does not trust its previous run if a peer %s', (_what, vector) => {
    const { helloFrom, settled } = open(['us'])
    helloFrom('us', vector)
    expect(settled('us')).toBe(false)
  })

  test('a store never trusts its previous run once a peer has contradicted it, whatever that peer reports later', () => {
    const { helloFrom, settled } = open(['us'])
    helloFrom('us', held(LOST))
    helloFrom('us', held(LAST))
    expect(settled('us')).toBe(false)
  })

  test('a store judges its previous run by the progress that a peer reported before it met the current run', () => {
    const [met, unmet] = [open(['us']), open(['us'])]
    met.helloFrom('us', held(LAST))
    met.helloFrom('us', held(OWN))
    expect(met.settled('us')).toBe(true)
    unmet.helloFrom('us', held(OWN))
    expect(unmet.settled('us')).toBe(false)
    // The `hello` of the other connection was written first, and arrived last.
    unmet.helloFrom('us', held(LAST))
    expect(unmet.settled('us')).toBe(true)
  })

  test('a store needs a new confirmation of its previous run after a peer restarts', () => {
    const { succession, helloFrom, settled } = open(['us'])
    helloFrom('us', held(LAST))
    expect(settled('us')).toBe(true)
    helloFrom('us', held(LAST))
    expect(succession.isConfirmed).toBe(true)
    helloFrom('us', held(LAST), 'b1'.repeat(16))
    expect(succession.isConfirmed).toBe(false)
    expect(settled('us')).toBe(true)
  })

  test('a store trusts its previous run once unknown write streams turn out to belong to other regions', () => {
    const { helloFrom, settled } = open(['us', 'ap'], held('d0'.repeat(16)))
    helloFrom('us', held(LAST, 'd0'.repeat(16), 'c1'.repeat(16)))
    helloFrom('ap', held(LAST), 'c2'.repeat(16))
    settled('us')
    expect(settled('ap')).toBe(false)
    helloFrom('ap', held(OWN), 'c2'.repeat(16), held('c1'.repeat(16)))
    expect(settled('ap')).toBe(true)
  })

  test('a store stops trusting its previous run as soon as a region is added', () => {
    const { succession, peers, helloFrom, settled } = open(['us'])
    helloFrom('us', held(LAST))
    expect(settled('us')).toBe(true)
    peers.set('ap', null)
    expect(succession.isConfirmed).toBe(false)
  })
})
