/** Tests in virtual time what an app prints about its links. */
import type { Clock } from '@sojourn/core/internal'
import type { LinkStatus } from '@sojourn/wire'
import { expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { LinkNotices } from '../../src/links/link-notices.js'

/** Returns a function that keeps a link in a state for some time, and returns the notices of that time. */
const watchLink = () => {
  const time = new WorldTime()
  const clock = {
    now: () => time.now,
    monotonic: () => time.now,
    after: (ms: number, run: () => void) => time.schedule(ms, run),
  } as Clock
  const printed: string[] = []
  let link: Partial<LinkStatus> = {}
  const notices = new LinkNotices({
    clock,
    links: () => ({ us: link as LinkStatus }),
    print: (text) => printed.push(text),
  })
  return async (status: Partial<LinkStatus>, seconds: number, { hasEvent = true } = {}) => {
    link = status
    if (hasEvent) notices.watch()
    await time.advance(seconds * 1_000)
    return printed.splice(0)
  }
}

it('a link that is down or lagging for a minute is printed once, and so is its recovery', async () => {
  const stay = watchLink()
  expect(await stay({ state: 'down' }, 50)).toEqual([])
  expect(await stay({ state: 'live' }, 600)).toEqual([])
  expect(await stay({ state: 'down' }, 40)).toEqual([])
  expect(await stay({ state: 'lagging', unackedBytes: 2_500_000 }, 600)).toEqual([
    expect.stringContaining('"us" has been down or lagging for 60 s. 2.5 MB wait to be sent'),
  ])
  expect(await stay({ state: 'down' }, 600)).toEqual([])
  expect(await stay({ state: 'live' }, 600)).toEqual([expect.stringContaining('"us" has recovered after 124')])
})

const RELAYED = { state: 'relayed', via: 'ap', lag: 0 } as const

it('a relayed peer causes no notice until the relay ends', async () => {
  const stay = watchLink()
  expect(await stay(RELAYED, 600)).toEqual([])
  expect(await stay({ state: 'down' }, 70, { hasEvent: false })).toEqual([
    expect.stringContaining('Logouts do not cross'),
  ])
  expect(await stay(RELAYED, 10, { hasEvent: false })).toEqual([expect.stringContaining('is relayed through ap')])
})

it('a catch-up that stalls is printed as stalled', async () => {
  const stay = watchLink()
  expect(await stay({ state: 'live', standing: 'behind' }, 10)).toEqual([])
  expect(await stay({ state: 'live', standing: 'alone' }, 70, { hasEvent: false })).toEqual([
    expect.stringContaining('It is stalled'),
  ])
})

it.each([
  ['LINK_TLS', 'LINK_TLS', 'certificate has\nexpired', 'is refused: LINK_TLS: certificate has?expired'],
  ['LINK_UNREACHABLE', 'http-status', 'Unexpected server response: 403', 'A proxy must allow this region'],
] as const)('a lasting refusal is printed once, also if the peer is relayed: %s', async (code, reason, why, text) => {
  const lastError = { code, reason, why, at: 0 }
  for (const link of [{ state: 'down' } as const, RELAYED]) {
    const stay = watchLink()
    expect(await stay({ ...link, lastError }, 6)).toEqual([])
    expect(await stay({ ...link, lastError }, 40)).toEqual([expect.stringContaining(text)])
    expect(await stay({ state: 'live', lastError }, 10)).toEqual([expect.stringContaining('has recovered')])
  }
})

it('a refused clone is not printed as stalled while one of its attempts is open', async () => {
  const lastError = { code: 'LINK_REGION_TAKEN', reason: 'LINK_REGION_TAKEN', why: 'a clone', at: 0 } as const
  expect(await watchLink()({ state: 'live', standing: 'alone', lastError }, 70)).toEqual([
    expect.stringContaining('is refused: LINK_REGION_TAKEN: a clone'),
    expect.stringContaining('It is down (LINK_REGION_TAKEN)'),
  ])
})
