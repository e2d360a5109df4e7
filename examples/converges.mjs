/**
 * A property test for your own session: runs random requests in three partitioned regions, heals the partition, and
 * checks the merged session. Install `fast-check` 5 or later, and run `node converges.mjs`.
 *
 * It prints nothing if the property holds. Without `counters`, it fails with two views in different regions, one of
 * which is lost.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { openRegion } from 'sojourn'

// Your session, its merge options and your handlers.
const initial = { views: 0, cart: [] }
const options = { counters: ['/views'], merge: ['/cart'] }
const handlers = {
  view: (session) => session.views++,
  add: (session, step) => session.cart.push({ sku: step }),
}

// Each region dials those that were opened before it, and accepts links from the rest (`null`).
const common = { location: ':memory:', secret: 'the secret of this test', listen: { port: 0 } }
const urlOf = (region) => `ws://127.0.0.1:${region.address.port}`
const eu = await openRegion({ ...common, region: 'eu', peers: { us: null, ap: null } })
const us = await openRegion({ ...common, region: 'us', peers: { eu: urlOf(eu), ap: null } })
const ap = await openRegion({ ...common, region: 'ap', peers: { eu: urlOf(eu), us: urlOf(us) } })
const regions = [eu, us, ap]
// Wait for all links, because a new cluster merges arrays only once its regions have met.
for (const region of regions) await region.create({}, { write: 'all', timeout: '30s' })

const requests = fc.array(fc.record({ at: fc.nat(2), handler: fc.constantFrom(...Object.keys(handlers)) }))
const converges = fc.property(requests, async (history) => {
  const { id } = await eu.create(initial, { write: 'all', timeout: '30s' })
  for (const region of regions) region.isolate()
  for (const [step, { at, handler }] of history.entries()) {
    const { data: base } = await regions[at].get(id)
    const session = structuredClone(base)
    handlers[handler](session, step)
    await regions[at].replace(id, session, { base, ...options })
  }
  for (const region of regions) region.rejoin()
  await Promise.all(regions.map((region) => region.replicated({ timeout: '30s' })))

  // Your invariants.
  const count = (name) => history.filter(({ handler }) => handler === name).length
  const results = await Promise.all(regions.map((region) => region.get(id)))
  for (const { data } of results) {
    assert.deepEqual(data, results[0].data)
    assert.equal(data.views, count('view'))
    assert.equal(data.cart.length, count('add'))
  }
})
await fc.assert(converges, { numRuns: 30 }).finally(() => Promise.all(regions.map((region) => region.close())))
