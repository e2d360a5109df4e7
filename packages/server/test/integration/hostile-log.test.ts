/** Log lines that a peer, or an unauthenticated caller, can cause. */
import { systemClock } from '@sojourn/core/internal'
import { logReplica, openLog } from '@sojourn/server'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { connect, linkAs } from '#support/hostile/peer.js'
import { a, changes, closeBoth, expectService, openBoth } from '#support/hostile/region.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

// A pause of the machine that is longer than the timeout would reconnect the honest link, which is logged.
beforeEach(() => openBoth({ links: { heartbeat: 50, timeout: '10m', maxReconnectDelay: 100, digestInterval: '1h' } }))
afterEach(closeBoth)

interface LogLine {
  readonly peer?: string
  readonly msg: string
  readonly suppressed?: number
}

/** The log of `a`, and a clock that tests advance. */
const logged = () => {
  const lines: LogLine[] = []
  let later = 0
  const due: { at: number; readonly call: () => void }[] = []
  const monotonic = () => later
  const after = (delayMs: number, call: () => void) => {
    const timer = { at: later + delayMs, call }
    due.push(timer)
    const cancel = () => {
      timer.at = Number.POSITIVE_INFINITY
    }
    return { cancel, hold: () => {}, release: () => {} }
  }
  const log = openLog('info', 'a', { write: (line) => void lines.push(JSON.parse(line) as LogLine) })
  logReplica(a, log, { ...systemClock, monotonic, after })
  const pass = (ms: number) => {
    later += ms
    for (const { at, call } of due.splice(0)) if (at <= later) call()
  }
  return { lines, pass }
}

it('a flapping link causes ten log lines a minute, and then one with its final state', async () => {
  const { lines, pass } = logged()
  const times = 40
  for (let n = 0; n < times; n++) {
    const before = changes.length
    const peer = await linkAs(a, 'b')
    peer.socket.terminate()
    await until(() => changes.slice(before).some(({ region, state }) => region === 'b' && state === 'down'), 'the end')
  }
  const seen = changes.filter(({ region }) => region === 'b').length
  expect(seen).toBeGreaterThanOrEqual(2 * times)
  expect(lines).toHaveLength(10)
  pass(1_000)
  expect(lines).toHaveLength(11)
  expect(lines.at(-1)).toMatchObject({ peer: 'b', msg: 'link down' })
  expect(lines.reduce((sum, { suppressed = 0 }) => sum + suppressed, lines.length)).toBe(seen)
  await expectService()
})

it('unauthenticated callers cause no log lines', async () => {
  const { lines } = logged()
  const remotes = await Promise.all(Array.from({ length: 30 }, () => connect(a)))
  for (const remote of remotes) remote.sendBytes(seeded(1).bytes(50))
  await until(() => remotes.every(({ ended }) => ended), 'all to be refused')
  await expectService()
  expect(lines).toEqual([])
})
