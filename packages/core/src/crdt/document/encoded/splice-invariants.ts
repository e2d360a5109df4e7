/**
 * The invariant of the fast paths that edit an encoded document: each has the result of the general path, byte for byte.
 * A region that took the other path would otherwise have other data under the same version, which no digest reveals.
 * These checks run the general path, too, so call them only if `checksCostlyInvariants()` is true.
 */
import { ByteWriter } from '../../../base/encoding/bytes.js'
import { invariant } from '../../../base/errors/invariant.js'
import { decodeChange } from '../automerge/change.js'
import type { Change, ChangeHash, ChangeLimits } from '../automerge/op.js'
import type { Edit } from '../edit.js'
import { applyChange, type ChangeContext, changeFault, type FoldedDocument, readinessOf } from '../fold.js'
import { type MutateOptions, mutate } from '../mutate.js'
import { decodeDocument, writeDocument } from './codec.js'
import type { SplicedEdits } from './splice.js'

/** Larger documents are not checked, because tests that write them often would take many times as long. */
const MAX_CHECKED_BYTES = 8_192

const { MAX_SAFE_INTEGER: ANY } = Number
const NO_LIMITS: ChangeLimits = { maxOps: ANY, maxPreds: ANY, maxDeps: ANY }

const isEncodingOf = (bytes: Uint8Array, fold: FoldedDocument): boolean =>
  Buffer.compare(bytes, writeDocument(new ByteWriter(), fold).take()) === 0

/** Checks the result of `spliceEdits` or `spliceList`. The document has the hash of the change, so that is compared, too. */
export const checkSplicedEdits = (
  before: Uint8Array,
  edits: readonly Edit[],
  options: MutateOptions,
  spliced: SplicedEdits,
): void => {
  if (before.length > MAX_CHECKED_BYTES) return
  const { actor } = decodeChange(spliced.change.bytes, NO_LIMITS).change
  const general = mutate(decodeDocument(before), actor, edits, { ...options, conflicts: undefined })
  const isSame = general !== undefined && isEncodingOf(spliced.document, general.fold)
  invariant(isSame, 'the fast path of a write has the result of the general path')
}

/** Checks the result of `spliceChange` or `splicePeerList`. */
export const checkSplicedChange = (
  before: Uint8Array,
  { change, hash }: { readonly change: Change; readonly hash: ChangeHash },
  context: ChangeContext,
  spliced: Uint8Array,
): void => {
  if (before.length > MAX_CHECKED_BYTES) return
  const fold = decodeDocument(before)
  const isAccepted = readinessOf(fold, change, context) === 'ready' && changeFault(fold, change) === undefined
  const isSame = isAccepted && isEncodingOf(spliced, applyChange(fold, change, hash))
  invariant(isSame, "the fast path of a peer's change has the result of the general path")
}
