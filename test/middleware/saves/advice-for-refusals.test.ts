/** The log of the advice that a refused request's error leaves out. */
import { SojournError } from '@sojourn/core'
import { expect, it, onTestFinished, vi } from 'vitest'

it('[ORDER-4] a process logs each advice once, and at most 20', async () => {
  // Other tests of this process have used up its warnings.
  vi.resetModules()
  const { publicRefusal } = await import('../../../packages/middleware/src/request/refusals.js')
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  const advice = Array.from({ length: 21 }, (_, index) => `declare field ${index}`)
  for (const text of advice.flatMap((each) => [each, each])) publicRefusal(new SojournError('SESSION_CONFLICT', text))
  expect(warning.mock.calls.map(([text]) => text)).toEqual(advice.slice(0, 20))
})
