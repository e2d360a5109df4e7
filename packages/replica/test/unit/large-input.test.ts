/** Checks that data which is far too large or too deep is rejected before it is fully traversed. */
import { diff, editsFor, isSojournError } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'

const OPTIONS = { maxDepth: 32, maxBytes: 1_000 }
const refused = (code: string) => expect.toSatisfy((error: unknown) => isSojournError(error, code as never))

it.each([
  [
    'keys',
    (touch: () => void) => Object.fromEntries(Array.from({ length: 5_000 }, (_, n) => [`key ${n}`, trap(touch)])),
  ],
  ['items', (touch: () => void) => ({ list: Array.from({ length: 5_000 }, () => trap(touch)) })],
])('data with far too many %s is rejected without visiting each one', (_what, dataOf) => {
  let touched = 0
  const data = dataOf(() => touched++)
  expect(() => editsFor(data, OPTIONS)).toThrow(refused('SESSION_TOO_LARGE'))
  expect(touched).toBeLessThan(10)
})

it('an array with more items than a session has bytes is rejected before it is encoded, and the error names it', () => {
  expect(() => editsFor({ cart: Array(1_001).fill(0) }, OPTIONS)).toThrow(
    expect.objectContaining({ code: 'SESSION_TOO_LARGE', path: '/cart' }),
  )
  expect(editsFor({ cart: Array(990).fill(0) }, OPTIONS)).toHaveLength(1)
})

it('an array that merges have made far too long can still be shortened', () => {
  expect(diff({ cart: Array(5_000).fill(0) }, { cart: Array(4_999).fill(0) }, OPTIONS)).toHaveLength(1)
})

/** An object that reports when its fields are read. */
const trap = (touch: () => void): object =>
  new Proxy(
    {},
    {
      ownKeys() {
        touch()
        return []
      },
    },
  )

it('a session that already exceeds the size limit can be rewritten if it does not grow much', () => {
  const large = Object.fromEntries(Array.from({ length: 500 }, (_, n) => [`key ${n}`, 'x'.repeat(20)]))
  expect(diff({ all: large }, { all: { ...large, more: 1 } }, OPTIONS)).toHaveLength(1)
  expect(diff({ all: large }, { other: large }, OPTIONS)).toHaveLength(2)
  expect(() => diff({}, { other: large }, OPTIONS)).toThrow(refused('SESSION_TOO_LARGE'))
})

it('data nested 20,000 levels deep is rejected, even with an equally deep base', async () => {
  const deep = () => {
    let data = {}
    for (let n = 0; n < 20_000; n++) data = { data }
    return data
  }
  await using replica = await openReplica({ region: 'eu', location: ':memory:' })
  const { id } = await replica.create({})
  const calls = [
    () => replica.create(deep()),
    () => replica.update(id, deep() as never),
    () => replica.replace(id, deep(), { base: deep() }),
  ]
  for (const call of calls) await expect(call()).rejects.toSatisfy((error) => isSojournError(error, 'INVALID_DATA'))
  expect(() => diff(deep(), { large: 'x'.repeat(5_000) }, OPTIONS)).toThrow(refused('SESSION_TOO_LARGE'))
})
