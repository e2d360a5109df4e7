/**
 * When a region moves or splits, each shard is *frozen* (stops writing) and replaced by *child shards* (ADR 52). Both
 * carry a *move marker*, so that neither is opened before the region has decided if that *attempt* to move succeeded.
 * The marker wraps the state row and looks like an unknown format, so that a reader which misses it refuses the shard.
 */
import { ByteReader, ByteWriter, type Rows, type RowWrite, SojournError } from '@sojourn/core/internal'
import type { CompleteStorage } from '../engines/complete.js'
import type { SessionIndex } from '../index/session-index.js'
import { checkedWrite, STATE_KEY, verifyChecksum } from '../records/row.js'

const MARKER_FORMAT = 99
const MAX_ATTEMPT_BYTES = 64
/** Precedes the attempt id in the marker of a child shard. */
const FILLED_PREFIX = 'for-'

export interface MoveMarker {
  /** The attempt in which the shard was frozen. Undefined for a child shard. */
  readonly attempt?: string | undefined
  /** The attempt for which a child shard was completed. A stored marker may lack it. */
  readonly filledFor?: string | undefined
  /** The wrapped state row. Undefined before a shard's first checkpoint, and while a child shard is being filled. */
  readonly stateRow?: Uint8Array | undefined
}

/** The checks that a region performs when one of its shards opens. */
export interface StoreMove {
  /**
   * Called for a frozen shard. Checks that the region did not move in this attempt, and aborts an undecided attempt.
   * @throws STORE_MOVED if the region did move; STORE_FAILED
   */
  readonly checkStayed: (attempt: string) => Promise<void>
  /**
   * Called for a child shard, and with undefined for a shard that has no state.
   * @throws STORE_CORRUPT if a move should have filled the shard, but its state is missing
   */
  readonly checkFilled?: ((marker: MoveMarker | undefined) => Promise<void>) | undefined
  /** The index of a child shard that this process has just filled, which saves a scan. */
  readonly index?: SessionIndex | undefined
}

export const moveMarkerWrite = ({ attempt = '', filledFor, stateRow = new Uint8Array(0) }: MoveMarker): RowWrite => {
  const name = filledFor === undefined ? attempt : FILLED_PREFIX + filledFor
  const body = new ByteWriter().uint(MARKER_FORMAT).text(name).raw(stateRow).finish()
  return checkedWrite(STATE_KEY, body)
}

/** Decodes the marker in a state row. Returns undefined for an ordinary state row. */
export const decodeMoveMarker = (row: Uint8Array | undefined): MoveMarker | undefined => {
  const body = verifyChecksum(STATE_KEY, row)
  if (body?.[0] !== MARKER_FORMAT) return undefined
  const reader = new ByteReader(body.subarray(1), 'STORE_CORRUPT')
  const name = reader.text(MAX_ATTEMPT_BYTES) || undefined
  const stateRow = reader.left > 0 ? reader.raw(reader.left) : undefined
  return name?.startsWith(FILLED_PREFIX)
    ? { filledFor: name.slice(FILLED_PREFIX.length), stateRow }
    : { attempt: name, stateRow }
}

interface UnmarkedStorage {
  readonly hadMarker: boolean
  readonly stateRow: Uint8Array | undefined
  /** Storage whose state row reads as if unmarked. The marker is removed only after recovery has scanned the rows. */
  readonly storage: CompleteStorage
  /** Set if the rows need not be scanned. */
  readonly index?: SessionIndex | undefined
}

/** Checks with the region that a marked shard may open, and hides the marker. @throws STORE_MOVED, STORE_FAILED */
export const checkAndHideMoveMarker = async (
  storage: CompleteStorage,
  move: StoreMove | undefined,
): Promise<UnmarkedStorage> => {
  const { rows } = storage
  const row = await rows.get(STATE_KEY)
  const marker = decodeMoveMarker(row)
  if (row === undefined) await move?.checkFilled?.(undefined)
  if (marker === undefined) return { hadMarker: false, stateRow: row, storage }
  if (move === undefined)
    throw new SojournError(
      'STORE_MOVED',
      'the region is moving here, or was moved or split. Open its present location with openRegion',
    )
  if (marker.attempt !== undefined) await move.checkStayed(marker.attempt)
  else await move.checkFilled?.(marker)
  const { stateRow } = marker
  const get: Rows['get'] = (key) => (Buffer.compare(key, STATE_KEY) === 0 ? stateRow : rows.get(key))
  return { hadMarker: true, stateRow, storage: { ...storage, rows: { ...rows, get } }, index: move.index }
}

/** Restores the wrapped state row, if the marker is still there. @throws STORE_FAILED, STORE_FENCED */
export const removeMoveMarker = async (rows: Rows): Promise<void> => {
  const marker = decodeMoveMarker(await rows.get(STATE_KEY))
  if (marker === undefined) return
  const value = marker.stateRow
  await rows.write([value ? { type: 'put', key: STATE_KEY, value } : { type: 'del', key: STATE_KEY }], true)
}
