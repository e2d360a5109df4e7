/** How a session counts for its user while its logout waits for a prior read. */
import type { Session } from '@sojourn/core'
import { withContext } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { describe, expect, it } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

const ADA = { subject: 'ada' } as const
const LOCAL = { write: 'local' } as const

const LOGOUTS: Record<string, (replica: Replica, session: Session<object>) => Promise<unknown>> = {
  end: (replica, { id }) => replica.end(id),
  endHandle: (replica, { handle }) => replica.endHandle(handle),
  'a local end behind a write': (replica, { id }) => Promise.all([replica.touch(id), replica.end(id, LOCAL)]),
}

const handlesIn = async (replica: Replica) => {
  const handles: string[] = []
  for await (const { handle } of replica.sessionsOf('ada')) handles.push(handle)
  return handles
}

describe.each(['refuse', 'endOldest'] as const)('with atLimit %s', (atLimit) => {
  const open = (limits = {}) =>
    openRegions(
      ['eu', 'us'],
      { consistency: { read: 'all', write: 'all' }, session: { maxPerSubject: 2, atLimit }, limits },
      { latencyMs: () => 20 },
    )

  it.each(Object.keys(LOGOUTS))('%s makes room for a login at once', async (name) => {
    await using regions = await open()
    const { eu, us } = regions
    const phone = await eu.create({}, ADA)
    const old = await eu.create({}, ADA)
    const [, listed, next] = await Promise.all([LOGOUTS[name]!(eu, old), handlesIn(eu), eu.create({}, ADA)])
    expect(listed).not.toContain(old.handle)
    await regions.settled()
    for (const replica of [eu, us]) expect(await handlesIn(replica)).toEqual([phone.handle, next.handle])
  })

  it('the end of a retired id hides no session', async () => {
    await using regions = await open()
    const { eu } = regions
    const { id, handle } = await eu.create({}, ADA)
    await eu.rotate(id)
    expect(await Promise.all([eu.end(id), handlesIn(eu)])).toEqual([false, [handle]])
  })

  it('a session stays listed while a step-up waits to end it, so that its device can be logged out', async () => {
    await using regions = await open()
    const { eu } = regions
    const { id, handle } = await eu.create({}, ADA)
    const ending = eu.end(id, withContext({ reason: 'rotated' } as const, { hasSuccessor: true }))
    // The first round trip of 40 ms asks for a logout, and the second is the prior read.
    await new Promise<void>((resolve) => eu.runtime.clock.after(60, resolve))
    expect(await Promise.all([handlesIn(eu), ending])).toEqual([[handle], true])
  })

  it('a session counts again if its logout fails', async () => {
    await using regions = await open({ maxPendingQuorumBytes: 1 })
    const { eu } = regions
    const phone = await eu.create({}, ADA)
    const old = await eu.create({}, ADA)
    regions.stall('eu', 'us')
    // This write fills the queue of quorums, so the logout is refused after its read. It outlasts the limit's grace.
    const filling = eu.create({}, { timeout: '1500ms' }).catch(() => {})
    const ending = eu.end(old.id, { timeout: '100ms' }).catch((error) => error)
    const next = await eu.create({}, { ...ADA, ...LOCAL })
    expect(await ending).toMatchObject({ code: 'OVERLOADED' })
    await filling
    expect(await handlesIn(eu)).toEqual((atLimit === 'refuse' ? [phone, old] : [old, next]).map(({ handle }) => handle))
  })
})
