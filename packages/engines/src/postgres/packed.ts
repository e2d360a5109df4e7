/**
 * Packs many byte strings into one query parameter, which the SQL splits again with `substring`. A `bytea[]` parameter
 * would be sent as text, which takes the server twice as long.
 */

export interface PackedBytes {
  readonly bytes: Uint8Array
  /** The offset of each byte string, counted from 1 as in SQL. */
  readonly starts: readonly number[]
  readonly sizes: readonly number[]
}

export const packByteStrings = (byteStrings: readonly Uint8Array[]): PackedBytes => {
  let end = 1
  const sizes = byteStrings.map(({ length }) => length)
  const starts = sizes.map((size) => {
    end += size
    return end - size
  })
  return { bytes: Buffer.concat(byteStrings), starts, sizes }
}
