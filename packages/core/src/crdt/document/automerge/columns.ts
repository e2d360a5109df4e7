/**
 * Encodes and decodes the columns of an Automerge change chunk, which hold run-length encoded integers and strings
 * (https://automerge.org/automerge-binary-format-spec/#column-encodings). Each run starts with a signed LEB128 integer:
 * - `n > 1`, then one value: that value n times.
 * - `-n`, then n values: a literal run, in which no two neighbours are equal.
 * - `0`, then a length: that many nulls. Only the object columns have nulls, because the root map has no id.
 *
 * Each list of values has exactly one valid encoding: Automerge's, with the longest possible runs. A decoded change can
 * therefore be encoded again without changing its hash.
 */
import type { ByteReader, ByteWriter } from '../../../base/encoding/bytes.js'

type WriteValue<T> = (out: ByteWriter, value: T) => void

const writeRuns = <T extends number | string>(
  out: ByteWriter,
  values: readonly (T | null)[],
  write: WriteValue<T>,
): void => {
  const count = values.length
  let at = 0
  while (at < count) {
    const first = values[at]!
    let end = at + 1
    while (end < count && values[end] === first) end++
    if (first === null) out.u8(0).uint(end - at)
    else if (end - at > 1) {
      out.int(end - at)
      write(out, first)
    } else {
      // A literal run: distinct values, up to the next repetition or null.
      while (end < count && values[end] !== null && (end + 1 === count || values[end] !== values[end + 1])) end++
      out.int(at - end)
      for (let index = at; index < end; index++) write(out, values[index]!)
    }
    at = end
  }
}

const writeUint: WriteValue<number> = (out, value) => void out.uint(value)
const writeInt: WriteValue<number> = (out, value) => void out.int(value)
const writeText: WriteValue<string> = (out, value) => void out.text(value)

/** Not all of its values may be null: the caller must omit such a column. */
type Column<T> = (T | null)[]

/** All columns are one kind of array for V8. With several, it discards the compiled `writeRuns` again and again. */
export const newColumn = <T>(length: number): Column<T> => {
  const column = new Array<T | null>(length)
  // `fill` is a call into C++, which takes longer than this loop.
  for (let index = 0; index < length; index++) column[index] = null
  return column
}

export const writeUints = (out: ByteWriter, values: Column<number>): void => writeRuns(out, values, writeUint)
export const writeInts = (out: ByteWriter, values: Column<number>): void => writeRuns(out, values, writeInt)
export const writeTexts = (out: ByteWriter, values: Column<string>): void => writeRuns(out, values, writeText)

type ReadValue<T> = (reader: ByteReader, bound: number) => T

/**
 * Reads a column of `size` bytes with at most `max` values, and refuses any encoding but the canonical one. The length
 * of a run is checked first, because six bytes can announce a billion values. `bound` is passed on to `read`.
 */
const readRuns = <T extends number | string>(
  reader: ByteReader,
  size: number,
  max: number,
  read: ReadValue<T>,
  bound: number,
  mayBeNull = false,
): T[] => {
  if (size > reader.left) reader.fail('a column is longer than the change')
  const end = reader.offset + size
  const values: (T | null)[] = []
  let previous: T | null | undefined
  let isInLiteralRun = false
  while (reader.offset < end) {
    const count = reader.int()
    if (count === 1 || (count === 0 && !mayBeNull)) reader.fail('a column has a null, or a repetition of one')
    const length = count === 0 ? reader.uint() : Math.abs(count)
    if (length > max - values.length) reader.fail(`a column has more than ${max} values`)
    if (count === 0) {
      if (length === 0 || previous === null) reader.fail('a column has an empty row of nulls, or splits one')
      for (let index = 0; index < length; index++) values.push(null)
      previous = null
      isInLiteralRun = false
    } else if (count > 0) {
      const value = read(reader, bound)
      if (value === previous) reader.fail('a column splits a repetition')
      for (let index = 0; index < length; index++) values.push(value)
      previous = value
      isInLiteralRun = false
    } else {
      if (isInLiteralRun) reader.fail('a column splits a row of single values')
      for (let index = 0; index < length; index++) {
        const value = read(reader, bound)
        if (value === previous) reader.fail('a column spells out a repetition')
        values.push(value)
        previous = value
      }
      isInLiteralRun = true
    }
  }
  if (reader.offset !== end) reader.fail('a value runs past the end of its column')
  return values as T[]
}

const readUint: ReadValue<number> = (reader, bound) => reader.uint(bound)
const readInt: ReadValue<number> = (reader) => reader.int()
const readText: ReadValue<string> = (reader, bound) => reader.text(bound)

const checkCount = (reader: ByteReader, values: number[], count: number): number[] =>
  values.length === count ? values : reader.fail('the columns differ in their number of values')

/** Reads a column of `count` integers from 0 to `bound`. */
export const readUints = (reader: ByteReader, size: number, count: number, bound = Number.MAX_SAFE_INTEGER): number[] =>
  checkCount(reader, readRuns(reader, size, count, readUint, bound), count)

/** Reads a column of at most `max` values, each null or an integer from 0 to `bound`. */
export const readNullableUints = (reader: ByteReader, size: number, max: number, bound: number): (number | null)[] =>
  readRuns(reader, size, max, readUint, bound, true)

/** Reads a column of `count` differences, and returns their running sums, which must be from 1 to 2^53 - 1. */
export const readDeltas = (reader: ByteReader, size: number, count: number): number[] => {
  const values = checkCount(reader, readRuns(reader, size, count, readInt, 0), count)
  let sum = 0
  for (let index = 0; index < values.length; index++) {
    sum += values[index]!
    if (sum < 1 || sum > Number.MAX_SAFE_INTEGER) reader.fail('a counter is out of range')
    values[index] = sum
  }
  return values
}

/** Reads a column of at most `max` strings. */
export const readTexts = (reader: ByteReader, size: number, max: number): string[] =>
  readRuns(reader, size, max, readText, Number.MAX_SAFE_INTEGER)
