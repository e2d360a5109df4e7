/**
 * The top-level fields that a request has read and assigned. Its save carries them to the shard's owner, which
 * needs them to put overlapping requests in an order (`document/save-order.ts`, ADR 143).
 */

import type { OptionRule } from '../base/options/options.js'
import type { FieldUses } from '../crdt/document/save-order.js'
import { isPositionToken } from './write-position.js'

export type { FieldUses }

/** The most names in `reads`, and in `assigns`. */
export const MAX_USED_FIELDS = 128
/** The longest of those names, in UTF-16 code units. */
export const MAX_USED_FIELD_CHARS = 256

/** True if a save can name this field. */
export const isUsedFieldName = (name: unknown): boolean =>
  typeof name === 'string' && name.length <= MAX_USED_FIELD_CHARS && name.isWellFormed()

const isPosition = (value: unknown): boolean => typeof value === 'string' && isPositionToken(value)

const isListOf = (value: unknown, max: number, isItem: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.length <= max && value.every(isItem)

export const FIELD_USES_RULE: OptionRule = {
  allowed: 'the fields that a request has used',
  takes: (value) => {
    const { readAt, reads = [], assigns, request, isStale, prevails } = (value ?? {}) as Partial<FieldUses>
    return (
      (readAt === undefined || isPosition(readAt)) &&
      [reads, assigns].every((names) => isListOf(names, MAX_USED_FIELDS, isUsedFieldName)) &&
      Number.isSafeInteger(request) &&
      typeof isStale === 'boolean' &&
      typeof prevails === 'boolean'
    )
  },
}
