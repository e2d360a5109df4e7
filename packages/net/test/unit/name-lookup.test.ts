/** How connections share DNS lookups. */
import { Socket } from 'node:dgram'
import dns from 'node:dns'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { systemClock } from '@sojourn/core/internal'
import { lookUpAddresses, sharedLookup, withLookupDelay } from '@sojourn/net'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { holdLookups } from '#support/held-lookups.js'

const ADDRESSES = [{ address: '127.0.0.1', family: 4 }]
const outcomeOf = (host: string) => lookUpAddresses(host).catch(({ code }) => code)

let now = 0
beforeEach(() => {
  // Expires the answers that an earlier test has left.
  now += 60_000
  const clock = vi.spyOn(systemClock, 'monotonic').mockImplementation(() => now)
  return () => clock.mockRestore()
})

describe('shared lookups', () => {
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

describe('slow lookups', () => {
  const NAME = 'slow.localhost'
  const MOVED = [{ address: '127.0.0.2', family: 4 }]

  /** Returns what a caller gets if the name server answers after this time. */
  const lookUp = async (ms: number, answer: typeof ADDRESSES | string, host = NAME) => {
    await using lookups = holdLookups()
    const outcome = outcomeOf(host)
    now += ms
    await lookups.answer(answer)
    return await outcome
  }

  it.each([
    { tookMs: 999, ageMs: 0, isKept: false },
    { tookMs: 1_000, ageMs: 29_999, isKept: true },
    { tookMs: 1_000, ageMs: 30_000, isKept: false },
  ])('an answer that took $tookMs ms is used $ageMs ms later: $isKept', async ({ tookMs, ageMs, isKept }) => {
    await lookUp(tookMs, ADDRESSES)
    now += ageMs
    expect(await lookUp(0, MOVED)).toEqual(isKept ? ADDRESSES : MOVED)
  })

  it.each([0, 5_000])('a changed address costs one attempt, if the next lookup takes %i ms', async (ms) => {
    await lookUp(5_000, ADDRESSES)
    expect(await lookUp(ms, MOVED)).toEqual(ADDRESSES)
    expect(await lookUp(ms, MOVED)).toEqual(MOVED)
  })

  it('a slow failure is not kept', async () => {
    await lookUp(5_000, 'ENOTFOUND')
    expect(await lookUp(0, ADDRESSES)).toEqual(ADDRESSES)
  })

  it('at most 256 answers are kept', async () => {
    {
      await using lookups = holdLookups()
      for (let index = 0; index <= 256; index++) void outcomeOf(`${index}.localhost`)
      now += 5_000
      await lookups.answer(ADDRESSES)
    }
    expect(await lookUp(0, MOVED, '0.localhost')).toEqual(MOVED)
    expect(await lookUp(0, MOVED, '1.localhost')).toEqual(ADDRESSES)
  })

  it('a timeout names DNS only while connections to its host wait for a slow lookup', async () => {
    await using lookups = holdLookups()
    void outcomeOf(NAME)
    expect(withLookupDelay('late', [NAME])).toBe('late')
    now += 1_000
    expect(withLookupDelay('late', [NAME])).toBe(`late: the DNS lookup of ${NAME} has not finished`)
    expect(withLookupDelay('late', ['other.localhost'])).toBe('late')
    await lookups.answer(ADDRESSES)
    await outcomeOf(NAME)
    now += 1_000
    expect(withLookupDelay('late', [NAME])).toBe('late')
  })
})

describe('a name with IPv4 and IPv6 addresses', () => {
  const V4 = { address: '127.0.0.1', family: 4 }
  const V6 = { address: '::1', family: 6 }

  it.each([
    { v4: undefined, v6: 'ENETUNREACH', dialed: [V4] },
    { v4: undefined, v6: 'EAFNOSUPPORT', dialed: [V4] },
    { v4: 'ENETUNREACH', v6: undefined, dialed: [V6] },
    { v4: undefined, v6: undefined, dialed: [V4, V6] },
    { v4: undefined, v6: 'EMFILE', dialed: [V4, V6] },
    { v4: 'ENETUNREACH', v6: 'ENETUNREACH', dialed: [V4, V6] },
  ])('loses only an address without a route, and never the last: errors $v4 and $v6', async ({ v4, v6, dialed }) => {
    await using lookups = holdLookups()
    using _source = vi.spyOn(Socket.prototype, 'address').mockReturnValue({ address: '', family: '', port: 0 })
    using _route = vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (
      this: Socket,
      _,
      address: unknown,
    ) {
      const code = address === V4.address ? v4 : v6
      if (code) this.emit('error', Object.assign(new Error(code), { code }))
      else this.emit('connect')
    })
    const outcome = outcomeOf('both.localhost')
    await lookups.answer([V4, V6])
    expect(await outcome).toEqual(dialed)
  })
})
