/**
 * An app can wrap the engine of a directory in its own, which has only the public operations of `Rows`. Such a store is
 * never split. But another program may have split it, so this file supplies the operations that a join needs.
 */
import type { LocalRows, Rows } from '@sojourn/core/internal'
import { bodyKey, isBodyKey, positionOfBody } from '../records/row.js'

/** Bodies sort before all other rows, so the scan ends after them. */
const bodyPositionsIn = async (rows: Rows): Promise<number[]> => {
  const positions: number[] = []
  for await (const chunk of rows.scan())
    for (const [key] of chunk) {
      if (!isBodyKey(key)) return positions
      positions.push(positionOfBody(key))
    }
  return positions
}

/** Call it before the first write. The result knows only the bodies that exist now, and a join adds none. */
export const localRowsForJoin = async (rows: Rows): Promise<LocalRows> => {
  const positions = await bodyPositionsIn(rows)
  return {
    getMany: async (keys) => Promise.all(keys.map((key) => rows.get(key))),
    async keyAt(edge, start) {
      const from = positionOfBody(start)
      const candidates = positions.filter((position) => position >= from)
      if (edge === 'last') candidates.reverse()
      for (const position of candidates) if (await rows.get(bodyKey(position))) return bodyKey(position)
      return undefined
    },
    compactRange: async () => {},
    freeBytes: () => rows.freeBytes?.(),
    checkSpace: () => {},
  }
}
