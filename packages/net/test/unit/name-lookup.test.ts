/** How connections share DNS lookups. */
import dns from 'node:dns'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { lookUpAddresses, sharedLookup } from '@sojourn/net'
import { describe, expect, it, vi } from 'vitest'
import { holdLookups } from '#support/held-lookups.js'

const ADDRESSES = [{ address: '127.0.0.1', family: 4 }]
const outcomeOf = (host: string) => lookUpAddresses(host).catch(({ code }) => code)

describe('[DNS-1] shared lookups', () => {
  it.each([ADDRESSES, 'ENOTFOUND'].map((outcome) => ({ outcome })))(
    'all callers get the outcome of one lookup, and it is not cached: $outcome',
    async ({ outcome }) => {
      await using lookups = holdLookups()
      const outcomes = Promise.all(['us.localhost', 'us.localhost'].map(outcomeOf))
      expect(lookups.names()).toEqual(['us.localhost'])
      await lookups.answer(outcome)
      expect(await outcomes).toEqual([outcome, outcome])
      void outcomeOf('us.localhost')
      expect(lookups.names()).toEqual(['us.localhost'])
    },
  )

  it('a caller that asks for another address family, or for a list, gets its own lookup', async () => {
    await using lookups = holdLookups()
    for (const options of [{}, { family: 0 }, { family: 6 }, { all: true }])
      sharedLookup('us.localhost', options, () => {})
    expect(lookups.names()).toHaveLength(3)
  })

  it('names whose server has not answered take turns until it answers, and delay no other name', async () => {
    await using lookups = holdLookups()
    const peers = ['us.localhost', 'ap.localhost']
    peers.forEach(outcomeOf)
    await lookups.answer('EAI_AGAIN')

    void outcomeOf('db.localhost')
    peers.forEach(outcomeOf)
    await nextTurn()
    expect(lookups.names()).toEqual(['db.localhost', 'us.localhost'])
    await lookups.answer(ADDRESSES)
    expect(lookups.names()).toEqual(['ap.localhost'])
    await lookups.answer(ADDRESSES)

    peers.forEach(outcomeOf)
    expect(lookups.names()).toEqual(peers)
  })

  it('passes an error that the lookup throws to the callback', async () => {
    const error = new TypeError('invalid name')
    using _ = vi.spyOn(dns, 'lookup').mockImplementation(() => {
      throw error
    })
    expect(await new Promise((resolve) => sharedLookup('us.localhost', {}, resolve))).toBe(error)
  })
})
