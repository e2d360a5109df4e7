/** The invariants that relate a batch of split rows to the stored heads and to the log of bodies. */
import { invariant, type RowWrite } from '@sojourn/core/internal'
import { isBodyKey, positionOfBody } from '../records/row.js'
import { decodeHead } from './head.js'

type Report = (error: unknown) => void

const positionsIn = (batch: readonly RowWrite[], type: RowWrite['type']): number[] =>
  batch.filter((write) => write.type === type && isBodyKey(write.key)).map(({ key }) => positionOfBody(key))

/** @param firstUnused the first position that no earlier batch has used */
export const checkNewBodies = (batch: readonly RowWrite[], firstUnused: number, report: Report): void => {
  const areUnused = positionsIn(batch, 'put').every((position) => position >= firstUnused)
  invariant(areUnused, 'no position of a body is used twice', report)
}

/** A body that the sweep has read, and the stored value of its row. It has no `rowKey` if it is missing or corrupt. */
type SweptBody = readonly [body: { position: number; rowKey: Uint8Array | undefined }, value: unknown]

/** Checks that a step of the sweep replaces each head whose body it deletes. */
export const checkSweep = (batch: readonly RowWrite[], bodies: readonly SweptBody[], report: Report): void => {
  const deleted = new Set(positionsIn(batch, 'del'))
  const replaced = new Set(batch.map(({ key }) => key.toHex()))
  for (const [{ position, rowKey }, value] of bodies) {
    const isLive = rowKey && value instanceof Uint8Array && decodeHead(rowKey, value)?.position === position
    if (isLive && deleted.has(position))
      invariant(replaced.has(rowKey.toHex()), 'the sweep deletes no body that a head names', report)
  }
}
