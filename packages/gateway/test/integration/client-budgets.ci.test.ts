/** Limits on the memory that clients can make a server use: per connection, per token, and in total. */
import type { Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { type Caller, direct, joined, NOTHING } from '#support/hostile/client.js'
import { say, status, tokens, watch } from '#support/hostile/client-flood.js'
import { codeOf } from '#support/refusal.js'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'
import { WEIGHTS } from '../../src/limits.js'

const opened = new Opened()
afterEach(() => opened.close())

const MB = 1024 * 1024

describe('the budget for watched sessions', () => {
  it('[BUDGET-1] a read beyond the memory budget for cached sessions is answered, but the client may not cache it', async () => {
    const room = 1_000
    const limits = { maxWatchedBytesInAll: room * WEIGHTS.watch }
    const served = await opened.serve({ tokens, limits })
    for (let n = 0; n < room; n++) await served.replica.create({ n }, { id: `id ${n}` })
    const watchedBy = async (token: string) => {
      const answers = await say(await joined(direct(served), { token }), room, (n) => watch(n + 1, `id ${n}`))
      expect(answers.filter(({ type }) => type === 'foundWho')).toHaveLength(room)
      return answers.filter((answer) => answer.type === 'foundWho' && answer.watched).length
    }
    expect(await watchedBy('one')).toBe(room / 2)
    // Another connection with the same token gets no more; another token gets as much.
    expect(await watchedBy('one')).toBe(0)
    expect(await watchedBy('two')).toBe(room / 2)
    expect(await watchedBy('three')).toBe(0)
    expect(status(served)).toMatchObject({ watched: room, kept: { watches: room * WEIGHTS.watch } })
    expect(status(served).exceeded.watches).toBe(3 * room)
    await Promise.all(Array.from({ length: room }, (_, n) => served.replica.update(`id ${n}`, { n: -1 })))
    await until(() => status(served).kept.watches === 0, 'the changes to be sent')
  })
})

describe('the budget for requests in flight', () => {
  it('[BUDGET-1] a request beyond the byte budget of its connection, token or server fails with OVERLOADED', async () => {
    const gate = new Gate()
    const limits = { maxInFlightBytes: 400_000, maxInFlightBytesInAll: 1_000_000 }
    const served = await opened.serve({ tokens, limits, around: gate.around })
    const clients = await Promise.all(
      ['one', 'one', 'two'].map((token) => opened.connect({ url: served.url, token, timeout: '30s' })),
    )
    gate.shut()
    // Each weighs a little more than 102,048 bytes.
    const create = (n: number) => clients[n]!.create({ text: 'x'.repeat(50_000) })
    const calls = [0, 0, 0].map(create)
    await until(() => status(served).inFlight === 3, 'the calls to be under way')
    const refusals = { connection: await codeOf(create(0)), token: undefined as unknown }
    expect(refusals.connection).toMatchObject({ code: 'OVERLOADED', limit: 400_000 })
    calls.push(create(1))
    await until(() => status(served).inFlight === 4, 'one more of the same token')
    refusals.token = await codeOf(create(1))
    expect(refusals.token).toMatchObject({ code: 'OVERLOADED', limit: 500_000 })
    expect((refusals.token as Error).message).toContain('maxInFlightBytesInAll')
    calls.push(create(2))
    await until(() => status(served).inFlight === 5, 'one of another token')
    expect(status(served).kept.requests).toBeGreaterThan(510_000)
    gate.open()
    await Promise.all(calls)
    await until(() => status(served).kept.requests === 0, 'the budget to be given back')
  })

  it('[BUDGET-1] the requests of a closed connection count against the memory budget until they finish', async () => {
    const gate = new Gate()
    const served = await opened.serve({ tokens, around: gate.around })
    gate.shut()
    const caller = await joined(direct(served))
    caller.say({ type: 'create', number: 1, data: NOTHING, options: {} })
    await until(() => gate.held === 1, 'the call to be under way')
    caller.socket.terminate()
    await until(() => status(served).connections === 0, 'the end of the connection')
    expect(status(served).kept.requests).toBeGreaterThan(0)
    gate.open()
    await until(() => status(served).kept.requests === 0, 'the answer')
  })
})

describe('the budget for scans', () => {
  it('[BUDGET-1] the server limits concurrent scans for each token and in total', async () => {
    const served = await opened.serve({ tokens, limits: { maxScans: 3, maxScansInAll: 4 } })
    for (let n = 0; n < 300; n++) await served.replica.create({ n })
    const begun = async (token: string) => {
      const client = await opened.connect({ url: served.url, token })
      const scan = client.sessions()[Symbol.asyncIterator]()
      return codeOf(scan.next())
    }
    for (const _ of 'ab') await expect(begun('one')).rejects.toThrow('resolved')
    expect(await begun('one')).toMatchObject({ code: 'OVERLOADED', limit: 2 })
    for (const _ of 'ab') await expect(begun('two')).rejects.toThrow('resolved')
    expect(await begun('three')).toMatchObject({ code: 'OVERLOADED', limit: 4 })
    expect(status(served).kept.scans).toBe(4 * WEIGHTS.scan)
    // They end with their connections, even while a page is being prepared.
    const again = await opened.serve({ tokens })
    for (let n = 0; n < 300; n++) await again.replica.create({ n })
    const busy = await joined(direct(again))
    busy.say({ type: 'scan', number: 1 })
    await until(() => status(again).totals.requests === 1, 'it to begin')
    busy.socket.terminate()
    await until(() => status(again).connections === 0, 'the end of the connection')
    await until(() => status(again).kept.requests === 0, 'the page')
    expect(status(again).kept.scans).toBe(0)
  })
})

describe('the budget for buffered frames', () => {
  it('[BUDGET-1] when unread replies exceed their budget, the server disconnects the clients that have the most', async () => {
    const max = 2 * MB
    const limits = { maxBufferedBytes: MB, maxBufferedBytesInAll: max, maxTokenPercent: 100 }
    const served = await opened.serve({ tokens, limits })
    await served.replica.create({ text: 'x'.repeat(50_000) }, { id: 'a' })
    const other = await opened.connect({ url: served.url })
    const slow = await Promise.all(Array.from({ length: 4 }, () => joined(direct(served))))
    for (const caller of slow) {
      caller.socket.pause()
      for (let number = 1; number <= 1_500; number++)
        caller.say({ type: 'get', number, id: 'a', watch: false, options: {} })
    }
    let most = 0
    await until(async () => {
      await other.get('unknown')
      most = Math.max(most, status(served).kept.answers)
      return (status(served).totals.refused.OVERLOADED ?? 0) >= 2
    }, 'two to be cut off')
    expect(most).toBeLessThanOrEqual(max)
    expect(status(served).exceeded.answers).toBeGreaterThanOrEqual(2)
    for (const { socket } of slow) socket.terminate()
  })

  it('[BUDGET-1] when partial frames exceed their budget, the server disconnects the clients that have the most', async () => {
    const max = 3 * MB
    const served = await opened.serve({ tokens, limits: { maxFrameBytesInAll: max, maxTokenPercent: 100 } })
    const other = await opened.connect({ url: served.url })
    const length = 1_000_000
    const header = Buffer.from([0x82, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4])
    header.writeUInt32BE(length, 6)
    const slow: Caller[] = []
    const refused = () => status(served).totals.refused.OVERLOADED ?? 0
    for (const bytes of [900_000, 900_000, 900_000, 950_000, 850_000]) {
      const caller = await joined(direct(served))
      slow.push(caller)
      const [before, cut] = [status(served).kept.frames, refused()]
      rawOf(caller).write(Buffer.concat([header, Buffer.alloc(bytes)]))
      await until(() => status(served).kept.frames >= before + bytes || refused() > cut, 'it to come')
      expect(status(served).kept.frames).toBeLessThanOrEqual(max)
    }
    // The fourth exceeded the limit, and then the fifth; each time a connection that used more was closed.
    await until(() => slow.filter(({ ended }) => ended !== undefined).length === 2, 'two to be cut off')
    expect(slow[4]!.ended).toBeUndefined()
    expect(refused()).toBe(2)
    await other.create({ text: 'x'.repeat(50_000) })
    for (const { socket } of slow) socket.terminate()
    await until(() => status(served).connections === 1, 'their end')
    await until(() => status(served).kept.frames === 0, 'nothing to be left')
  })
})

const rawOf = ({ socket }: Caller): Socket => (socket as unknown as { readonly _socket: Socket })._socket
