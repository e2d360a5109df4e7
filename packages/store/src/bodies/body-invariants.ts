/** The invariants that relate a batch of split rows to the stored heads and to the log of bodies (ADR 136). */
import { invariant, type RowWrite } from '@sojourn/core/internal'
import { isBodyKey, positionOfBody } from '../records/row.js'
import { decodeHead } from './head.js'

type Report = (error: unknown) => void

const toHex = (key: Uint8Array): string => Buffer.from(key).toString('hex')

const positionsIn = (batch: readonly RowWrite[], type: RowWrite['type']): number[] =>
  batch.filter((write) => write.type === type && isBodyKey(write.key)).map(({ key }) => positionOfBody(key))

/** @param firstUnused the first position that no earlier batch has used */
export const checkNewBodies = (batch: readonly RowWrite[], firstUnused: number, report: Report): void => {
  const areUnused = positionsIn(batch, 'put').every((position) => position >= firstUnused)
  invariant(areUnused, 'no position of a body is used twice', report)
}

/** The bodies that a step of the sweep has read, from the position `start` on. */
interface SweptBodies {
  readonly start: number
  /** The row to which each body belongs. Undefined if the body is missing or corrupt. */
  readonly rowKeys: readonly (Uint8Array | undefined)[]
  /** The stored value of each of those rows. */
  readonly values: readonly (Uint8Array | undefined)[]
}

/** Checks that a step of the sweep replaces each head whose body it deletes. */
export const checkSweep = (
  batch: readonly RowWrite[],
  { start, rowKeys, values }: SweptBodies,
  report: Report,
): void => {
  const deleted = new Set(positionsIn(batch, 'del'))
  const replaced = new Set(batch.map(({ key }) => toHex(key)))
  for (const [offset, key] of rowKeys.entries()) {
    const position = start + offset
    if (key && deleted.has(position) && decodeHead(key, values[offset])?.position === position)
      invariant(replaced.has(toHex(key)), 'the sweep deletes no body that a head names', report)
  }
}
