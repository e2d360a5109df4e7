/** Tests in virtual time what an app prints about its links. */
import type { Clock } from '@sojourn/core/internal'
import type { LinkStatus } from '@sojourn/wire'
import { expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { LinkNotices } from '../../src/links/link-notices.js'

it('[LINK-3] a link that is down or behind for a minute is printed once, and so is its recovery', async () => {
  const time = new WorldTime()
  const clock = { monotonic: () => time.now, after: (ms: number, run: () => void) => time.schedule(ms, run) } as Clock
  const printed: string[] = []
  let link: Partial<LinkStatus> = {}
  const notices = new LinkNotices({
    clock,
    links: () => ({ us: link as LinkStatus }),
    print: (text) => printed.push(text),
  })
  const stay = async (status: Partial<LinkStatus>, seconds: number) => {
    link = status
    notices.watch()
    await time.advance(seconds * 1_000)
    return printed.splice(0)
  }
  expect(await stay({ state: 'down' }, 50)).toEqual([])
  expect(await stay({ state: 'live' }, 600)).toEqual([])
  expect(await stay({ state: 'down' }, 40)).toEqual([])
  expect(await stay({ state: 'lagging', unackedBytes: 2_500_000 }, 600)).toEqual([
    expect.stringContaining('"us" has been down or behind for 60 s. 2.5 MB wait to be sent'),
  ])
  expect(await stay({ state: 'down' }, 600)).toEqual([])
  expect(await stay({ state: 'live' }, 600)).toEqual([expect.stringContaining('"us" is level again, after 124')])
})
