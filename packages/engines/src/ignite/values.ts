/** Stores large values in pieces, because Ignite cannot commit one that exceeds a segment of its write-ahead log. */

/** Returns the values in the order of the keys. */
export type ReadValues = (keys: readonly string[]) => Promise<(Buffer | undefined)[]>
/** New values by their keys; undefined removes a key. */
export type ValueChanges = Map<string, Uint8Array | undefined>

/** A value of exactly this size continues under the next key. */
const PIECE_BYTES = 2 ** 22

const pieceKey = (key: string, index: number) => key + '+'.repeat(index)

export const cut = (changes: ValueChanges): void => {
  for (const [key, value] of [...changes])
    for (let at = 0; value && at <= value.length; at += PIECE_BYTES)
      changes.set(pieceKey(key, at / PIECE_BYTES), value.subarray(at, at + PIECE_BYTES))
}

export const joined = async (read: ReadValues, key: string, first: Buffer | undefined): Promise<Buffer | undefined> => {
  if (first?.length !== PIECE_BYTES) return first
  const [rest] = await read([pieceKey(key, 1)])
  return rest ? Buffer.concat([first, rest]) : first
}

/** Also removes the further pieces of the values that the changes replace. */
export const removePieces = async (read: ReadValues, changes: ValueChanges): Promise<void> => {
  const keys = [...changes.keys()].map((key) => pieceKey(key, 1))
  for (const [index, rest] of (await read(keys)).entries())
    for (let at = 0; rest && at <= rest.length; at += PIECE_BYTES)
      changes.set(pieceKey(keys[index]!, at / PIECE_BYTES), undefined)
}
