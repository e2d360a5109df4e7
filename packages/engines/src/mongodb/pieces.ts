/** Stores byte strings that exceed the 16 MB of a document. */
import type { MongoSession } from './session.js'

const PIECE_BYTES = 2 ** 23

/** A document with a byte string, or with its beginning. */
export interface PieceHead {
  readonly _id: string
  readonly bytes?: Uint8Array
  /** True if the rest is in the collection `pieces`. */
  readonly isCut?: boolean
}

/** All ids that begin with `name/`. */
export const below = (name: string) => ({ $gt: `${name}/`, $lt: `${name}0` })

/** A number in an id, which sorts as text. */
export const padded = (number: number): string => `${number}`.padStart(16, '0')

/** Inserts the pieces of large documents, and returns documents that fit. */
export const cut = async <H extends PieceHead>(session: MongoSession, holders: readonly H[]): Promise<H[]> => {
  const pieces: PieceHead[] = []
  const fitting = holders.map((holder) => {
    const { _id, bytes } = holder
    if (bytes === undefined || bytes.length <= PIECE_BYTES) return holder
    // A piece has the other fields of its document, so that the same filter deletes both.
    for (let at = PIECE_BYTES; at < bytes.length; at += PIECE_BYTES)
      pieces.push({ ...holder, _id: `${_id}/${padded(at)}`, bytes: bytes.subarray(at, at + PIECE_BYTES) })
    return { ...holder, bytes: bytes.subarray(0, PIECE_BYTES), isCut: true }
  })
  await session.insert('pieces', pieces)
  return fitting
}

/** The whole byte string of a document. */
export const joined = async (
  session: MongoSession,
  { _id, bytes, isCut }: PieceHead,
): Promise<Uint8Array | undefined> => {
  if (!isCut || bytes === undefined) return bytes
  const pieces = await session
    .collection<PieceHead>('pieces')
    .find({ _id: below(_id) }, { sort: { _id: 1 } })
    .toArray()
  return Buffer.concat([bytes, ...pieces.map((piece) => piece.bytes!)])
}
