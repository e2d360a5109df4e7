/** Quorum reads that wait for the first links of a replica. */
import type { Timer } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { FirstLinks } from '../../src/peering/first-links.js'

it('[QUO-1] a read that has stopped waiting for links makes room for the next one', async () => {
  let now = 0
  let fireTimer = () => {}
  const after = (_ms: number, callback: () => void): Timer => {
    fireTimer = callback
    return { hold() {}, release() {}, cancel() {} }
  }
  const clock = { monotonic: () => now, after }
  const settings = { limits: { maxPendingQuorums: 1 }, linkTimeoutMs: 5_000 }
  const firstLinks = new FirstLinks({ clock, settings, links: new Map() } as never)
  for (const deadline of [100, 200]) {
    const waiting = firstLinks.waitForLinks(1, deadline)
    await expect(firstLinks.waitForLinks(1, deadline)).rejects.toThrow('OVERLOADED')
    now = deadline
    fireTimer()
    await waiting
  }
})
