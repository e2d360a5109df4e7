/** Rows as bytes: on their way between processes, and in the chunks of a backup. */
import { ByteReader, ByteWriter, type Row } from '@sojourn/core/internal'

export const encodeRows = (rows: readonly Row[]): Uint8Array => {
  const chunk = new ByteWriter()
  for (const [key, value] of rows) chunk.bytes(key).bytes(value)
  return chunk.finish()
}

/** @throws STORE_CORRUPT */
export const rowsIn = (chunk: Uint8Array): Row[] => {
  const from = new ByteReader(chunk, 'STORE_CORRUPT')
  const rows: Row[] = []
  while (from.left > 0) rows.push([from.bytes(from.left), from.bytes(from.left)])
  return rows
}
