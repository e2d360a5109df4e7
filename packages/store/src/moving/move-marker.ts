/**
 * The mark of a shard that takes part in a move (ADR 52). It wraps the state row, and begins like a state of an unknown
 * format, so that earlier versions refuse the shard.
 */
import { ByteReader, ByteWriter, type Rows, type RowWrite, SojournError } from '@sojourn/core/internal'
import type { CompleteStorage } from '../engines/complete.js'
import type { SessionIndex } from '../index/session-index.js'
import { STATE_KEY, verifyChecksum, withChecksum } from '../records/row.js'

const MARK_FORMAT = 99
const MAX_ATTEMPT_BYTES = 64
/** Precedes the attempt in the mark of a successor. */
const FILLED = 'for-'

export interface MoveMarker {
  /** The attempt in which the shard was sealed. Undefined for a successor. */
  readonly attempt?: string | undefined
  /** The attempt for which a successor was completed. Earlier versions did not record it. */
  readonly filledFor?: string | undefined
  /** The wrapped row. Undefined before a shard's first checkpoint, and while a successor is filled. */
  readonly stateRow?: Uint8Array | undefined
}

/** The part that a region plays when one of its shards opens. */
export interface StoreMove {
  /** Ends an undecided attempt. @throws STORE_MOVED if the region has moved in it; STORE_FAILED */
  readonly checkStayed: (attempt: string) => Promise<void>
  /**
   * Called for a successor, and without a mark for a shard that has no state.
   * @throws STORE_CORRUPT if the shard should have the state of a switch, and lacks it
   */
  readonly checkFilled?: ((mark: MoveMarker | undefined) => Promise<void>) | undefined
  /** The index of a successor that this process has filled. */
  readonly index?: SessionIndex | undefined
}

export const moveMarkerWrite = ({ attempt = '', filledFor, stateRow = new Uint8Array(0) }: MoveMarker): RowWrite => {
  const name = filledFor === undefined ? attempt : FILLED + filledFor
  const body = new ByteWriter().uint(MARK_FORMAT).text(name).raw(stateRow).finish()
  return { type: 'put', key: STATE_KEY, value: withChecksum(STATE_KEY, body) }
}

/** Undefined for an ordinary state row. */
export const moveMarkerIn = (row: Uint8Array | undefined): MoveMarker | undefined => {
  const body = row && verifyChecksum(STATE_KEY, row)
  if (body?.[0] !== MARK_FORMAT) return undefined
  const from = new ByteReader(body.subarray(1), 'STORE_CORRUPT')
  const name = from.text(MAX_ATTEMPT_BYTES) || undefined
  const stateRow = from.left > 0 ? from.raw(from.left) : undefined
  return name?.startsWith(FILLED) ? { filledFor: name.slice(FILLED.length), stateRow } : { attempt: name, stateRow }
}

/** A store as it is without its mark. */
interface WithoutMoveMarker {
  readonly hadMarker: boolean
  readonly stateRow: Uint8Array | undefined
  /** For the recovery, before which nothing may be written. */
  readonly storage: CompleteStorage
  /** Set if the rows need not be scanned. */
  readonly index?: SessionIndex | undefined
}

/** @throws STORE_MOVED, STORE_FAILED */
export const withoutMoveMarker = async (
  storage: CompleteStorage,
  move: StoreMove | undefined,
): Promise<WithoutMoveMarker> => {
  const { rows } = storage
  const row = await rows.get(STATE_KEY)
  const mark = moveMarkerIn(row)
  if (row === undefined) await move?.checkFilled?.(undefined)
  if (mark === undefined) return { hadMarker: false, stateRow: row, storage }
  if (move === undefined)
    throw new SojournError(
      'STORE_MOVED',
      'the region is moving here, or was moved or split. Open its present location with openRegion',
    )
  if (mark.attempt !== undefined) await move.checkStayed(mark.attempt)
  else await move.checkFilled?.(mark)
  const { stateRow } = mark
  const get: Rows['get'] = (key) => (Buffer.compare(key, STATE_KEY) === 0 ? stateRow : rows.get(key))
  return { hadMarker: true, stateRow, storage: { ...storage, rows: { ...rows, get } }, index: move.index }
}

/** Puts the wrapped row back, if the mark is still there. @throws STORE_FAILED, STORE_FENCED */
export const removeMoveMarker = async (rows: Rows): Promise<void> => {
  const mark = moveMarkerIn(await rows.get(STATE_KEY))
  if (mark === undefined) return
  const value = mark.stateRow
  await rows.write([value ? { type: 'put', key: STATE_KEY, value } : { type: 'del', key: STATE_KEY }], true)
}
