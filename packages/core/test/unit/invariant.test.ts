import { checksCostlyInvariants, invariant, type SojournError, watchInvariants } from '@sojourn/core/internal'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'

const WATCHERS = Symbol.for('sojourn.invariantWatchers')

// Takes away the watcher of the tests, which production does not have.
beforeEach(() => {
  vi.stubGlobal(WATCHERS, undefined)
})
afterEach(() => {
  vi.unstubAllGlobals()
  vi.restoreAllMocks()
})

const nextTick = () => new Promise((resolve) => setImmediate(resolve))

it('[INVARIANT-1] reports only the first violation of each invariant, after the step that broke it', async () => {
  const faults: string[] = []
  const report = ({ message }: SojournError) => faults.push(message)
  invariant(true, 'water is wet', report)
  for (const statement of ['ice is warm', 'ice is warm', 'fire is cold']) invariant(false, statement, report)
  expect(faults).toEqual([])
  await nextTick()
  expect(faults).toEqual([
    'INVARIANT_BROKEN: expected that ice is warm. Please report this bug of Sojourn',
    'INVARIANT_BROKEN: expected that fire is cold. Please report this bug of Sojourn',
  ])
})

it('[INVARIANT-1] prints a violation that has no reporter, or whose reporter throws', async () => {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  invariant(false, 'stones float')
  invariant(false, 'corks sink', () => {
    throw new Error('a broken listener')
  })
  await nextTick()
  expect(emitWarning.mock.calls).toEqual([
    [expect.stringContaining('stones float'), { type: 'SojournWarning', code: 'SOJOURN_FAULT' }],
    [expect.stringContaining('corks sink'), { type: 'SojournWarning', code: 'SOJOURN_FAULT' }],
  ])
})

it('[INVARIANT-1] a watcher gets every violation at once, and none is reported until it stops', async () => {
  const report = vi.fn()
  const onViolation = vi.fn()
  const stopWatching = watchInvariants({ onViolation, isThorough: false })
  invariant(false, 'pigs fly', report)
  invariant(false, 'pigs fly', report)
  expect(onViolation).toHaveBeenCalledTimes(2)
  await nextTick()
  expect(report).not.toHaveBeenCalled()

  stopWatching()
  invariant(false, 'pigs fly', report)
  await nextTick()
  expect([onViolation.mock.calls.length, report.mock.calls.length]).toEqual([2, 1])
})

it('[INVARIANT-1] costly invariants are checked only for a thorough watcher', () => {
  expect(checksCostlyInvariants()).toBe(false)
  watchInvariants({ onViolation: () => {}, isThorough: false })
  expect(checksCostlyInvariants()).toBe(false)
  watchInvariants({ onViolation: () => {}, isThorough: true })
  expect(checksCostlyInvariants()).toBe(true)
})
