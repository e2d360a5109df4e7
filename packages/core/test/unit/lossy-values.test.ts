/** Warnings for values that a session returns as a different type. */
import { expect, it, onTestFinished, vi } from 'vitest'

const freshToPlain = async () => {
  // A process gives each warning once.
  vi.resetModules()
  const { toPlain } = await import('../../../middleware/src/snapshots/plain.js')
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  return { toPlain, messages: () => warn.mock.calls.map(([message]) => message) }
}

it('[EXPR-5] a field named __proto__ is left out with a warning', async () => {
  const { toPlain, messages } = await freshToPlain()
  expect(toPlain(JSON.parse('{ "form": { "__proto__": 1, "name": "Ada" } }'))).toEqual({ form: { name: 'Ada' } })
  expect(messages()).toEqual([expect.stringContaining('__proto__')])
})

it.each([
  ['Buffer', Buffer.from('ab')],
  ['Map', new Map([['a', 1]])],
  ['Set', new Set([1])],
])('[EXPR-5] storing a %s causes one warning, because it is read back as another type', async (type, value) => {
  const { toPlain, messages } = await freshToPlain()
  for (const data of [{ bytes: Uint8Array.of(1) }, { list: [value] }, { value }]) toPlain(data)
  expect(messages()).toEqual([expect.stringContaining(`a ${type} in a session`)])
})
