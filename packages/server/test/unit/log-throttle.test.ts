/** The logging of repeated events. */
import { EventEmitter } from 'node:events'
import type { Clock, Timer } from '@sojourn/core/internal'
import type { ReplicaEvents, ReplicaStatus } from '@sojourn/replica'
import { LogThrottle, logReplica, openLog } from '@sojourn/server'
import { describe, expect, it } from 'vitest'
import { OwnShards } from '../../../region/src/admin/own-shards.js'

/** Time that only passes on request. */
const steppedTime = () => {
  let now = 0
  let timers: { readonly at: number; readonly call: () => void }[] = []
  const clock: Clock = {
    now: () => now,
    monotonic: () => now,
    soon: (call) => call(),
    endOfTurn: (call) => call(),
    after(delayMs, call): Timer {
      const timer = { at: now + delayMs, call }
      timers.push(timer)
      return {
        hold: () => {},
        release: () => {},
        cancel: () => {
          timers = timers.filter((each) => each !== timer)
        },
      }
    },
  }
  return {
    clock,
    pass(ms: number) {
      now += ms
      const due = timers.filter(({ at }) => at <= now)
      timers = timers.filter(({ at }) => at > now)
      for (const { call } of due) call()
    },
  }
}

const opened = () => {
  const lines: { msg: string; n?: number; suppressed?: number }[] = []
  const { clock, pass } = steppedTime()
  const throttle = new LogThrottle(openLog('info', 'eu', { write: (line) => void lines.push(JSON.parse(line)) }), clock)
  const line = (name: string, n: number) => ({ name, level: 'info' as const, body: { n }, message: name })
  return {
    lines,
    pass,
    throttle,
    line,
    shown: () => lines.splice(0).map(({ msg, n, suppressed }) => [msg, n, suppressed]),
  }
}

describe('the log throttle', () => {
  it('the log throttle writes each kind of event once a minute, with the number of suppressed lines', () => {
    const { throttle, line, pass, shown } = opened()
    for (let n = 0; n < 5; n++) throttle.write(line('a', n))
    throttle.write(line('b', 0))
    expect(shown()).toEqual([
      ['a', 0, undefined],
      ['b', 0, undefined],
    ])
    pass(60_000)
    expect(shown()).toEqual([])
    throttle.write(line('a', 5))
    throttle.write(line('b', 1))
    expect(shown()).toEqual([
      ['a', 5, 4],
      ['b', 1, undefined],
    ])
  })

  it('the log throttle writes a few state changes a minute, and after that only a state that lasts a second', () => {
    const { throttle, line, pass, shown } = opened()
    for (let n = 0; n < 1_000; n++) throttle.writeState(line('link us', n), 3)
    expect(shown()).toEqual([0, 1, 2].map((n) => ['link us', n, undefined]))
    pass(999)
    expect(shown()).toEqual([])
    pass(1)
    expect(shown()).toEqual([['link us', 999, 996]])
    // After a quiet minute, the next line is logged again.
    pass(60_000)
    throttle.writeState(line('link us', 1_000), 3)
    expect(shown()).toEqual([['link us', 1_000, undefined]])
  })

  it('the log throttle keeps to its limit in every minute while a state keeps flapping', () => {
    const { throttle, line, pass, lines } = opened()
    for (let n = 0; n < 6_000; n++) {
      throttle.writeState(line('link us', n), 3)
      pass(100)
    }
    throttle.close()
    // Ten minutes with three lines each, the last of which has the current state, and the final suppressed line.
    expect(lines.length).toBeLessThanOrEqual(10 * 3 + 1)
    expect(lines.at(-1)!.n).toBe(5_999)
    expect(lines.reduce((sum, { suppressed = 0 }) => sum + suppressed, lines.length)).toBe(6_000)
  })

  it('the log throttle resets its counters when it tracks too many kinds of events', () => {
    const { throttle, line, shown } = opened()
    for (let n = 0; n < 1_024; n++) throttle.write(line(`thing ${n}`, n))
    throttle.write(line('thing 0', 0))
    expect(shown()).toHaveLength(1_024)
    throttle.write(line('one more', 0))
    throttle.write(line('thing 0', 1))
    expect(shown()).toEqual([
      ['one more', 0, undefined],
      ['thing 0', 1, undefined],
    ])
  })
})

describe('the log of links', () => {
  type State = ReplicaEvents['link'][0]['state']

  const linked = (shards: number) => {
    const lines: string[] = []
    const us = { state: 'live' }
    const events = new EventEmitter()
    const settings = { processes: { runsShards: true } }
    const ownShards = new OwnShards({
      settings,
      replicas: { size: shards },
      onOwnShards: events.on.bind(events),
    } as never)
    const log = logReplica(
      Object.assign(ownShards, { status: () => ({ links: { us } }) as unknown as ReplicaStatus }),
      openLog('info', 'eu', { write: (line) => void lines.push(JSON.parse(line).msg) }),
      steppedTime().clock,
    )
    const change = (state: State) => events.emit('link', { region: 'us', state })
    return { lines, log, change }
  }

  it('"link up" is logged at once, even after many state changes of the link', () => {
    const { lines, change } = linked(1)
    for (let n = 0; n < 50; n++) change(n % 2 ? 'live' : 'lagging')
    change('down')
    change('up')
    expect(lines.slice(-2)).toEqual(['link down', 'link up'])
  })

  it("with several shards, the log shows the link's combined state, not that of each shard", () => {
    const { lines, change } = linked(2)
    for (const state of ['live', 'up', 'live'] as const) change(state)
    expect(lines).toEqual(['link up', 'link live'])
  })

  it('"link up" is logged when the server gives up the only shard whose link was down', () => {
    const { lines, log, change } = linked(2)
    change('down')
    log.update()
    expect(lines).toEqual(['link down', 'link up', 'link live'])
  })
})
