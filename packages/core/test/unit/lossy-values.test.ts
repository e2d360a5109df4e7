/** Warnings for values that a session returns as a different type. */
import { expect, it, onTestFinished, vi } from 'vitest'

it.each([
  ['Buffer', Buffer.from('ab')],
  ['Map', new Map([['a', 1]])],
  ['Set', new Set([1])],
])('[EXPR-5] storing a %s causes one warning, because it is read back as another type', async (type, value) => {
  // A process gives each warning once.
  vi.resetModules()
  const { toPlain } = await import('../../../middleware/src/plain.js')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  for (const data of [{ bytes: Uint8Array.of(1) }, { list: [value] }, { value }]) toPlain(data)
  expect(warn.mock.calls.map(([message]) => message)).toEqual([expect.stringContaining(`a ${type} in a session`)])
})
