/** The longest session id, which is the same in all interfaces. */
import {
  ByteWriter,
  CALL_OPTIONS,
  checkId,
  isSojournError,
  MAX_ID_CHARS,
  resolveId,
  sessionKey,
} from '@sojourn/core/internal'
import { readFromClient, writeFromClient } from '@sojourn/wire'
import { expect, it } from 'vitest'

/** In UTF-8, a character takes 1, 2, 3 or (as two UTF-16 code units) 4 bytes. */
const LONGEST = ['x', 'é', '漢', '🚲'].map((character) => character.repeat(MAX_ID_CHARS / character.length))

it.each(LONGEST)('[OPT-4] a session id of the maximum length can be chosen, looked up and sent (%.2s…)', (id) => {
  const { takes } = CALL_OPTIONS.CreateOptions.id
  expect(checkId(id)).toBe(id)
  expect(takes(id, 'id', 'create')).toBe(true)
  const out = new ByteWriter()
  writeFromClient(out, { type: 'touch', number: 1, id, options: {} })
  expect([...readFromClient(out.finish(), 10_000)]).toMatchObject([{ type: 'touch', id }])
  expect(takes(`${id}x`, 'id', 'create')).toBe(false)
})

it('a string that cannot be a session id maps to a key that no session has', () => {
  const none = resolveId('')
  for (const odd of ['x'.repeat(MAX_ID_CHARS + 1), 'x'.repeat(100_000), 'a\ud800', '\udc00', '\0']) {
    expect(CALL_OPTIONS.CreateOptions.id.takes(odd, 'id', 'create'), JSON.stringify(odd).slice(0, 20)).toBe(false)
    expect(resolveId(odd)).toEqual(none)
    expect(sessionKey(odd)).toBe(none.key)
  }
  for (const fit of ['a\0', 'é', '漢', '-']) expect(resolveId(fit)).not.toEqual(none)
  for (const mistake of [undefined, null, 7, {}, Promise.resolve('id')])
    expect(() => checkId(mistake as never)).toThrow(
      expect.toSatisfy((error: unknown) => isSojournError(error, 'INVALID_OPTION')),
    )
})
