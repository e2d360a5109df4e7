/** Applies the `types` and `data` options of a sink, which select the events and the session data that it may see. */
import { type Data, type EventKind, type EventSink, isPlainObject, keysOf, type Value } from '@sojourn/core/internal'

export type Filter = Pick<EventSink, 'types' | 'data'>

/** `true` selects all data. Otherwise, it lists JSON pointers, each split into its keys, where `*` matches any key. */
export type Selection = true | readonly (readonly string[])[]

export const acceptsKind = ({ types }: Filter, kind: EventKind): boolean => types === undefined || types.includes(kind)

/** Returns the union of the data that the filters allow, or undefined if they allow none. */
export const selectionOf = (...filters: readonly Filter[]): Selection | undefined => {
  if (filters.some(({ data }) => data === 'all')) return true
  const paths = filters.flatMap(({ data }) => (Array.isArray(data) ? data.map(keysOf) : []))
  return paths.length === 0 ? undefined : paths
}

/**
 * Returns the selected part of the data. With `*`, an array stays an array, with null for items that have no such
 * fields. Otherwise items are selected like fields, so `/roles/0` gives `{ roles: { 0: … } }`.
 */
export const select = (data: Data, selection: Selection): Data =>
  selection === true ? data : (selectPart(data, selection) as Data)

const selectPart = (value: Value, paths: Exclude<Selection, true>): Value | undefined => {
  if (paths.some(({ length }) => length === 0)) return value
  if (!isPlainObject(value) && !Array.isArray(value)) return undefined
  const partAt = (key: string) => {
    const subpaths = paths.flatMap(([first, ...rest]) => (first === key || first === '*' ? [rest] : []))
    return Object.hasOwn(value, key) ? selectPart((value as Data)[key]!, subpaths) : undefined
  }
  const keys = paths.map(([first]) => first!)
  const hasWildcard = keys.includes('*')
  if (hasWildcard && Array.isArray(value)) return value.map((_, index) => partAt(String(index)) ?? null)
  const fields = (hasWildcard ? Object.keys(value) : [...new Set(keys)]).map((key) => [key, partAt(key)] as const)
  return Object.fromEntries(fields.filter(([, part]) => part !== undefined)) as Data
}
