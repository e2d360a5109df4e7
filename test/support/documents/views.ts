/** Encoded documents with edited arrays, for tests of the views that are read from their bytes. */
import { diff, encodeRecord, type FoldedDocument, materialize, mutate, runDraft } from '@sojourn/core/internal'
import { joinFolds } from '../../../packages/core/src/crdt/document/fold.js'
import { sliceEncodedParts } from '../../../packages/core/src/crdt/record/codec.js'
import { seeded } from '../seeded.js'
import { anyHandler, anySession } from './handlers.js'
import type { Draft } from './list-world.js'
import { newRecordOf } from './records.js'
import { createdFold, MAX_DEPTH } from './worlds.js'

export const ACTOR = '0a'.repeat(16)

export const bytesOf = (document: FoldedDocument): Uint8Array =>
  sliceEncodedParts(encodeRecord(newRecordOf(document, ACTOR))).document

export const isFrozenThrough = (value: unknown): boolean =>
  typeof value !== 'object' ||
  value === null ||
  value instanceof Date ||
  value instanceof Uint8Array ||
  (Object.isFrozen(value) && Object.values(value).every(isFrozenThrough))

/** The states of two regions that edit the arrays of one session, and sometimes merge. */
export const listStates = (seed: number): FoldedDocument[] => {
  const random = seeded(seed)
  const folds = new Array<FoldedDocument>(2).fill(createdFold(anySession(random), ACTOR))
  const merge = random.below(2) === 0 ? new Set(['/cart', '/roles']) : undefined
  return Array.from({ length: 30 }, (_, now) => {
    const [region, { run }] = [random.below(2), anyHandler(random)]
    const fold = random.below(4) === 0 ? joinFolds(folds[region]!, folds[1 - region]!) : folds[region]!
    const { data } = materialize(fold)
    const { next, isAssigned } = runDraft(data, (draft: Draft) => void run(draft))
    const edits = diff(data, next, { merge, maxDepth: MAX_DEPTH, isAssigned })
    const timeAfter = (latest: number) => Math.max(latest + 1, now)
    folds[region] = mutate(fold, `0${region + 1}`.repeat(16), edits, { timeAfter })?.fold ?? fold
    return folds[region]
  })
}
