/** Checks that peers and readers see only the state of a record that the journal has accepted. */
import { decodeRecord, recordVersion } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { keyOf, StoreWorld } from '#support/stores/store-world.js'

it('[DOC-2] peers are sent the journaled state of a record, never a pending commit that may still fail', async () => {
  const world = new StoreWorld({ seed: 1, fsync: 'everysec', limits: {}, appendMs: 50, isRemote: false })
  await world.open()
  const key = keyOf(1)
  void world.create(key, 10)
  await world.time.advance(1_000)
  const shown = async () => {
    const reading = await world.store.read(key)
    return reading.state === 'held' ? recordVersion(reading.record) : reading.state
  }
  const sent = async () => {
    const held = await world.store.journaled(key)
    if (held.state !== 'held') return held.state
    expect(recordVersion(decodeRecord(held.encoded))).toBe(recordVersion(held.record))
    return recordVersion(held.record)
  }
  const first = await sent()
  expect(await shown()).toBe(first)
  // One commit is pending, and another one follows it.
  for (const value of ['a', 'b']) {
    void world.change(key, [{ kind: 'set', path: '/text', value }])
    await world.time.advance(0.01)
    expect(await shown()).not.toBe(first)
    expect(await sent()).toBe(first)
  }
  world.disk.fullParts.add('journal')
  await world.time.advance(1_000)
  expect(await shown()).toBe(first)
  expect(await sent()).toBe(first)
})

it('[GUAR-1] a read that waits for its row does not return a commit that is still pending', async () => {
  const key = keyOf(1)
  let overtaken = 0
  // The seed decides whether the row of the write or that of the read arrives first.
  for (let seed = 1; seed <= 10; seed++) {
    const world = new StoreWorld({ seed, fsync: 'everysec', limits: {}, appendMs: 50, isRemote: true })
    await world.open()
    await world.settled(world.create(key, 10))
    await world.stop('close')
    await world.open()
    const { store } = world
    const answer = async () => {
      const seen = await store.readCommitted(key)
      if (store.head > store.committed) overtaken++
      expect(seen).toMatchObject({ sequence: store.committed })
    }
    void world.change(key, [{ kind: 'set', path: '/text', value: 'a' }])
    await world.settled(answer())
  }
  expect(overtaken).toBeGreaterThan(0)
})
