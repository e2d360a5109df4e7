/** `ByteWriter`, compared with a plain list of numbers for every way to take its content. */
import { ByteWriter } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { hexAt } from '../../src/base/encoding/bytes.js'

const leb128 = (value: bigint, bound: bigint): number[] =>
  value < bound && value >= -bound
    ? [Number(value & 0x7fn)]
    : [Number(value & 0x7fn) | 0x80, ...leb128(value >> 7n, bound)]
const uint = (value: number) => leb128(BigInt(value), 0x80n)
const hexOf = (bytes: ArrayLike<number>) => Buffer.from(Uint8Array.from(bytes)).toString('hex')

/** A write, and the bytes that it must produce. */
type Write = readonly [(out: ByteWriter) => unknown, readonly number[]]

const nearPower = fc.tuple(fc.nat(52), fc.integer({ min: -1, max: 1 })).map(([bits, by]) => 2 ** bits + by)
const natural = fc.oneof(fc.maxSafeNat(), nearPower)
const bytes = fc.nat(200).map((length) => Uint8Array.from({ length }, (_, at) => at * 37 + length))
const text = fc.tuple(fc.nat(70), fc.constantFrom('', 'z', 'é', '€', '\ud800')).map(([n, last]) => 'a'.repeat(n) + last)
const inner = new ByteWriter(1024)

const write = fc.oneof(
  natural.map((n): Write => [(out) => out.uint(n), uint(n)]),
  fc
    .oneof(
      natural,
      natural.map((n) => -n),
    )
    .map((n): Write => [(out) => out.int(n), leb128(BigInt(n), 0x40n)]),
  text.map((t): Write => [(out) => out.text(t), [...uint(Buffer.byteLength(t)), ...Buffer.from(t)]]),
  bytes.map((b): Write => [(out) => out.raw(b), [...b]]),
  bytes.map((b): Write => [(out) => out.hex(hexAt(b, 0, b.length)), [...b]]),
  bytes.map((b): Write => [(out) => out.copy(b, b.length >> 2, b.length), [...b.subarray(b.length >> 2)]]),
  bytes.map((b): Write => [(out) => out.nested(inner.u8(1).take() && inner.raw(b)), [...uint(b.length), ...b]]),
)

const ENDS = {
  take: (out: ByteWriter) => out.take(),
  finish: (out: ByteWriter) => out.finish(),
  borrow: (out: ByteWriter) => out.toPooledBytes(),
  moveTo: (out: ByteWriter) => out.moveTo(new Uint8Array(out.length + 3), 3),
}
const end = fc.constantFrom('take', 'take', 'take', 'finish', 'borrow', 'moveTo')

describe('ByteWriter', () => {
  test('[REC-2] ByteWriter returns the bytes that were written, and never changes an earlier result', async () => {
    const contents = fc.array(fc.tuple(fc.array(write, { maxLength: 3 }), end), { maxLength: 40, size: 'max' })
    await fc.assert(
      fc.property(fc.constantFrom(1, 100, 512), contents, (initialBytes, all) => {
        const out = new ByteWriter(initialBytes)
        const results = all.map(([writes, how]) => {
          out.text('dropped').clear()
          for (const [run] of writes) run(out)
          return ENDS[how](out)
        })
        expect(results.map(hexOf)).toEqual(all.map(([writes]) => hexOf(writes.flatMap(([, wanted]) => wanted))))
      }),
      { numRuns: runs(200) },
    )
  })

  test('[BOUND-2] ByteWriter shares one memory block between small results, but not with large ones', () => {
    const out = new ByteWriter(1024)
    const [a, large, b] = [10, 200, 10].map((length) => out.raw(new Uint8Array(length)).take())
    expect(a!.buffer).toBe(b!.buffer)
    expect([b!.byteOffset, large!.buffer.byteLength]).toEqual([10, 200])
  })
})
