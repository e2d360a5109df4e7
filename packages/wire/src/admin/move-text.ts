/** Describes in one sentence how far a region's move to another location, or its split into more shards, has come. */
import type { MoveStatus } from './status.js'

const stateText = ({ state, to, copied, total, keptUntil }: MoveStatus): string => {
  if (keptUntil !== undefined)
    return `has arrived, and keeps the old place until ${new Date(keptUntil).toISOString()}, or until \`sojourn move release\``
  if (state === 'erasing') return 'has arrived, and erases the old place'
  if (state === 'done') return to === undefined ? 'is done' : 'is done, so movedFrom can be removed'
  if (state === 'switching') return 'switches'
  const progress = total > 0 ? ` has copied ${Math.floor((100 * copied) / total)}% of ${total} records` : ''
  return state === 'waiting' ? `${progress && `${progress.trim()}, and `}waits` : progress.trim() || 'has begun'
}

/** @example moveText(status) // 'the move to 16 shards has copied 40% of 1000 records' */
export const moveText = (status: MoveStatus): string => {
  const { shards, to, reasons } = status
  const count = `${shards} ${shards === 1 ? 'shard' : 'shards'}`
  const moveDescription = to === undefined ? `the move to ${count}` : `the move to ${count} in ${to}`
  return `${moveDescription} ${stateText(status)}${reasons.length > 0 ? `: ${reasons.join('; ')}` : ''}`
}
