/**
 * Splits byte strings that exceed MongoDB's 16 MB document limit. The document keeps the first piece, and the rest goes
 * to the collection `pieces`. Also has the helpers for the hierarchical ids that all collections use.
 */
import type { MongoSession } from './session.js'

const PIECE_BYTES = 2 ** 23

/** A document that holds a byte string, or its first piece. */
export interface PieceHead {
  readonly _id: string
  readonly bytes?: Uint8Array
  /** True if the rest is in the collection `pieces`. */
  readonly isCut?: boolean
}

/** A range filter for all ids that begin with `name/`. "0" is the character that follows "/". */
export const idRangeUnder = (name: string) => ({ $gt: `${name}/`, $lt: `${name}0` })

/** Pads a number with zeros, so that ids sort in numeric order. */
export const zeroPadded = (number: number): string => `${number}`.padStart(16, '0')

/** Inserts the extra pieces of large documents, and returns the documents cut to their first piece. */
export const splitLargeDocuments = async <Doc extends PieceHead>(
  session: MongoSession,
  documents: readonly Doc[],
): Promise<Doc[]> => {
  const pieces: PieceHead[] = []
  const heads = documents.map((document) => {
    const { _id, bytes } = document
    if (bytes === undefined || bytes.length <= PIECE_BYTES) return document
    // A piece copies the other fields of its document, so that one filter deletes both.
    for (let at = PIECE_BYTES; at < bytes.length; at += PIECE_BYTES)
      pieces.push({ ...document, _id: `${_id}/${zeroPadded(at)}`, bytes: bytes.subarray(at, at + PIECE_BYTES) })
    return { ...document, bytes: bytes.subarray(0, PIECE_BYTES), isCut: true }
  })
  await session.insert('pieces', pieces)
  return heads
}

export const joinPieces = async (
  session: MongoSession,
  { _id, bytes, isCut }: PieceHead,
): Promise<Uint8Array | undefined> => {
  if (!isCut || bytes === undefined) return bytes
  const pieces = await session
    .collection<PieceHead>('pieces')
    .find({ _id: idRangeUnder(_id) }, { sort: { _id: 1 } })
    .toArray()
  return Buffer.concat([bytes, ...pieces.map((piece) => piece.bytes!)])
}
