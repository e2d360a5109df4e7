/** The SHA-256 of runtimes without node:crypto. */
import { createHash } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'

it('a text has the same hash without node:crypto as on Node.js', async () => {
  vi.resetModules()
  onTestFinished(() => void vi.resetModules())
  const builtins = vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined)
  const { sha256Of, isUtf8 } = await import('../../src/base/ports/platform.js').finally(() => builtins.mockRestore())
  expect(isUtf8, 'the module found no part of Node.js').toBeUndefined()
  for (const text of ['', 'abc', 'Zoë 🍵\0', 'a lone \ud800', 'x'.repeat(56), 'x'.repeat(1_000)])
    expect(sha256Of(text)).toBe(createHash('sha256').update(text).digest('hex'))
})
