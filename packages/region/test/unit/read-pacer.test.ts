/** The pace at which an overloaded app gets its sessions. The event loop is real, and the time is not. */
import { blameClockOf, Call, type Clock, systemClock } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { ReadPacer } from '../../src/health/read-pacer.js'

const HANDLER_MS = 200

const start = (isNeeded = true) => {
  const state = { now: 0, turn: 0, version: 1 }
  const idleTimer = { cancel() {}, hold() {}, release() {} }
  const clock: Clock = { ...systemClock, monotonic: () => state.now, after: () => idleTimer }
  blameClockOf(clock).watch()
  const pacer = new ReadPacer({ clock, perform: () => state.version, isNeeded: () => isNeeded })
  const read = () => pacer.read(new Call('get', ['id']))
  return { state, read }
}

it('a calm process answers at once, and so does a blocked one on which nothing depends', () => {
  const alone = start(false)
  alone.state.now += 5_000
  expect([start().read(), alone.read()]).toEqual([1, 1])
})

it.each([
  [HANDLER_MS, 5],
  [1, 1],
])('in a blocked process, five handlers of %d ms run in %d turns of the event loop', async (ms, turnCount) => {
  const { state, read } = start()
  state.now += 5_000
  const countTurns = () => ++state.turn < 10 && setImmediate(countTurns)
  countTurns()
  const handle = async () => {
    await read()
    state.now += ms
    return state.turn
  }
  const turns = await Promise.all(Array.from({ length: 5 }, handle))
  expect([new Set(turns).size, turns]).toEqual([turnCount, turns.toSorted()])
})
