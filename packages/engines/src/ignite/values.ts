/**
 * Splits large values over several keys, because Ignite cannot commit a value that exceeds one segment of its
 * write-ahead log. The pieces of `key` are stored under `key`, `key+`, `key++` and so on.
 */

/** Returns the values in the order of the keys. */
export type ReadValues = (keys: readonly string[]) => Promise<(Buffer | undefined)[]>
/** The writes of a transaction, by key. The value undefined removes the key. */
export type ValueChanges = Map<string, Uint8Array | undefined>

/** A piece of exactly this size signals that the value continues under the next key. */
const PIECE_BYTES = 2 ** 22

const pieceKey = (key: string, index: number) => key + '+'.repeat(index)

/** Replaces each large value in `changes` with its pieces. */
export const splitLargeValues = (changes: ValueChanges): void => {
  for (const [key, value] of [...changes])
    for (let offset = 0; value && offset <= value.length; offset += PIECE_BYTES)
      changes.set(pieceKey(key, offset / PIECE_BYTES), value.subarray(offset, offset + PIECE_BYTES))
}

/** Returns the whole value, given its first piece. `read` must itself rejoin pieces, so this recurses. */
export const joinPieces = async (
  read: ReadValues,
  key: string,
  first: Buffer | undefined,
): Promise<Buffer | undefined> => {
  if (first?.length !== PIECE_BYTES) return first
  const [rest] = await read([pieceKey(key, 1)])
  return rest ? Buffer.concat([first, rest]) : first
}

/** Adds deletions for the continuation pieces of the values that `changes` overwrites or removes. */
export const removePieces = async (read: ReadValues, changes: ValueChanges): Promise<void> => {
  const keys = [...changes.keys()].map((key) => pieceKey(key, 1))
  for (const [index, rest] of (await read(keys)).entries())
    for (let offset = 0; rest && offset <= rest.length; offset += PIECE_BYTES)
      changes.set(pieceKey(keys[index]!, offset / PIECE_BYTES), undefined)
}
