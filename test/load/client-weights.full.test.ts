/** Checks the byte weights that the gateway charges for watches and remembered replies against real heap use. */
import type { FromClient } from '@sojourn/wire'
import { afterEach, describe, expect, it } from 'vitest'
import { heldBytes } from '#support/heap.js'
import { direct, joined } from '#support/hostile/client.js'
import { say, status, tokens, watch } from '#support/hostile/client-flood.js'
import { hex } from '#support/hostile/peer.js'
import { Opened } from '#support/regions/serve.js'
import { WEIGHTS } from '../../packages/gateway/src/limits.js'

const opened = new Opened()
afterEach(() => opened.close())

const MB = 1024 * 1024

describe('the memory of watches on cached sessions', () => {
  it("[BUDGET-1] a server uses no memory for clients' watches on 200,000 unknown ids", async () => {
    const served = await opened.serve({ tokens })
    const caller = await joined(direct(served), { token: 'read' })
    await say(caller, 4_000, (n) => watch(n + 1, `warm ${n}`))
    const before = await heldBytes()
    await say(caller, 200_000, (n) => watch(4_001 + n, `unknown ${n}`))
    caller.heard.length = 0
    expect(await heldBytes()).toBeLessThan(before + 4 * MB)
    expect(status(served)).toMatchObject({ watched: 0, kept: { watches: 0, requests: 0 } })
  })

  it("[BUDGET-1] clients' watches on cached sessions use no more memory than the server accounts for", async () => {
    const limits = { maxWatched: 100_000 }
    const served = await opened.serve({ tokens, limits, region: { limits: { maxCacheEntries: 1 } } })
    const count = 30_000
    for (let n = 0; n < count; n += 1_000)
      await Promise.all(Array.from({ length: 1_000 }, (_, m) => served.replica.create({}, { id: `id ${n + m}` })))
    const caller = await joined(direct(served), { token: 'read' })
    await say(caller, 10, (n) => watch(n + 1, `id ${n}`))
    const before = await heldBytes()
    await say(caller, count, (n) => watch(11 + n, `id ${n}`))
    caller.heard.length = 0
    const each = ((await heldBytes()) - before) / count
    expect(status(served)).toMatchObject({ watched: count, kept: { watches: count * WEIGHTS.watch } })
    expect(each).toBeGreaterThan(50)
    expect(each).toBeLessThan(WEIGHTS.watch)
  })
})

describe('the replies that a server remembers for retries', () => {
  const increment = (number: number): FromClient => ({
    type: 'increment',
    number,
    id: 'a',
    path: '/n',
    by: 1,
    options: {},
  })

  it("[BUDGET-1] a token that floods the server neither exceeds the limit on remembered replies nor evicts other tokens' replies", async () => {
    const max = 2 * MB
    const served = await opened.serve({ tokens, limits: { maxRememberedBytesInAll: max, maxAwayClients: 1_000 } })
    await served.replica.create({ n: 0, text: 'x'.repeat(4_000) }, { id: 'a' })
    const client = hex(16)
    const victim = await joined(direct(served), { token: 'victim', client })
    victim.say(increment(1))
    const answer = await victim.hears('foundWho')
    const before = await heldBytes()
    for (let n = 0; n < 40; n++) {
      const hog = await joined(direct(served), { token: 'hog' })
      await say(hog, 500, (m) => increment(m + 1), 500)
      hog.heard.length = 0
      expect(status(served).kept.replies).toBeLessThanOrEqual(max)
      // Answers for disconnected clients are kept until they return.
      hog.socket.terminate()
    }
    // 80 MB of answers.
    expect(status(served).kept.replies).toBeGreaterThan(max / 2 - 10_000)
    expect(status(served).exceeded.replies).toBeGreaterThan(19_000)
    expect(await heldBytes()).toBeLessThan(before + max + 10 * MB)
    // The victim has been idle for so long that it may have been disconnected.
    const again = await joined(direct(served), { token: 'victim', client })
    again.say(increment(1))
    expect(await again.hears('foundWho')).toEqual(answer)
    expect(await served.replica.get('a')).toMatchObject({ data: { n: 20_001 } })
  })

  it('[BUDGET-1] the replies that a server remembers for retries use no more memory than it accounts for', async () => {
    const limits = { maxRemembered: 100_000, maxRememberedBytes: 100 * MB, maxRememberedBytesInAll: 200 * MB }
    const served = await opened.serve({ tokens, limits })
    await served.replica.create({ n: 0 }, { id: 'a' })
    const caller = await joined(direct(served))
    await say(caller, 1_000, (n) => increment(n + 1))
    const [before, counted] = [await heldBytes(), status(served).kept.replies]
    await say(caller, 40_000, (n) => increment(1_001 + n))
    caller.heard.length = 0
    const bytes = (await heldBytes()) - before
    expect(bytes).toBeGreaterThan(40_000 * 100)
    expect(bytes).toBeLessThan(status(served).kept.replies - counted)
  })
})
