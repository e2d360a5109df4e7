/** The options of `exportDocument` and `mergeDocument`. */
import type { ReplaceOptions } from '@sojourn/core'
import { CALL_OPTIONS, optional, optionTable, pointersRule, required } from '@sojourn/core/internal'

export interface ExportDocumentOptions {
  /** JSON pointers of the fields that the document shows. Default: all fields. */
  readonly only?: readonly string[] | undefined
  /** JSON pointers of integers that become a `Counter`. Default: none. */
  readonly counters?: readonly string[] | undefined
}

export interface MergeDocumentOptions extends Pick<ReplaceOptions, 'write' | 'timeout' | 'touch' | 'atomic' | 'merge'> {
  /** JSON pointers of the fields that the document may change. */
  readonly only: readonly string[]
}

export const EXPORT_TABLE = optionTable({
  only: optional(pointersRule('/cart'), 'The fields that the document shows', 'all fields'),
  counters: optional(pointersRule('/views'), 'The integers that become a `Counter`', 'none'),
})

const { write, timeout, touch, atomic, merge } = CALL_OPTIONS.ReplaceOptions

export const MERGE_TABLE = optionTable({
  only: required(pointersRule('/cart'), 'The fields that the document may change'),
  write,
  timeout,
  touch,
  atomic,
  merge,
})
