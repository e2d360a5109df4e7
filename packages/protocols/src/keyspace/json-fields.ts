/**
 * Splits a JSON object into fields that can merge, for keys in `keyspace.merge`, and writes merged fields back into the
 * JSON text. Leaf values stay text, because parsing and printing would alter numbers such as `10.0` and 64-bit ids.
 */
import { type Data, isPlainObject, sameValue } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'

/** Objects nested deeper are treated as one value, which bounds the recursion in this file. */
const MAX_DEPTH = 16

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/.source
const TOKENS = new RegExp(`${STRING}|[{}[\\],:]|[^\\s{}[\\],:"]+`, 'g')
const STRINGS_AND_SPACES = new RegExp(`${STRING}|\\s+`, 'g')

/** Escapes the name `__proto__`, which a session cannot have as a field, by adding an underscore. */
export const toField = (name: string): string => name.replace(/^_*__proto__$/, '_$&')
export const fromField = (field: string): string => field.replace(/^_(_*__proto__)$/, '$1')

/** A value with its source text. `before` includes its name, and `after` the whitespace up to the next comma. */
interface SourceValue {
  readonly before: string
  readonly text: string
  readonly after: string
  /** The members by field name, if the value is an object. Of two duplicate names, the last one wins. */
  readonly members: ReadonlyMap<string, SourceValue> | undefined
}

/** Returns undefined unless the text is a JSON object. */
const parse = (json: string): SourceValue | undefined => {
  if (!/^\s*\{/.test(json) || jsonIn(json) === undefined) return undefined
  const tokens = [...json.matchAll(TOKENS)]
  let at = 0
  const endOfLast = () => tokens[at - 1]!.index + tokens[at - 1]![0].length
  const takeMembers = (depth: number) => {
    const members = new Map<string, SourceValue>()
    while (tokens[at++]![0] !== '}') {
      if (tokens[at]![0] === '}') continue
      const [from, name] = [endOfLast(), JSON.parse(tokens[at]![0])]
      at += 2
      members.set(toField(name), take(from, depth))
    }
    return members
  }
  const skip = (): undefined => {
    let open = 0
    do {
      const [token] = tokens[at++]!
      if (token === '{' || token === '[') open++
      else if (token === '}' || token === ']') open--
    } while (open > 0)
  }
  const take = (from: number, depth: number): SourceValue => {
    const { 0: first, index: start } = tokens[at]!
    const members = first === '{' && depth < MAX_DEPTH ? takeMembers(depth + 1) : skip()
    const end = endOfLast()
    const after = json.slice(end, tokens[at]?.index)
    return { before: json.slice(from, start), text: json.slice(start, end), after, members }
  }
  return take(0, 0)
}

/** Normalizes whitespace and escapes, so that another serializer's output of the same value is not a change. */
const normalized = (text: string): string =>
  text.replace(STRINGS_AND_SPACES, (part) => (part[0] === '"' ? JSON.stringify(JSON.parse(part)) : ''))

const toData = ({ text, members }: SourceValue): Data | string =>
  members ? Object.fromEntries([...members].map(([field, each]) => [field, toData(each)])) : normalized(text)

/** Returns nested objects whose leaves are JSON texts, or undefined unless the text is a JSON object. */
export const fieldsIn = (json: string): Data | undefined => {
  const written = parse(json)
  return written && (toData(written) as Data)
}

/** The storage format of leaves, which are all values other than objects. */
interface Leaves {
  isSame(text: string, stored: unknown): boolean
  print(stored: unknown): string
}

export const TEXT_LEAVES: Leaves = { isSame: (text, stored) => normalized(text) === stored, print: String }
/** Earlier versions stored leaves as parsed values. */
export const PARSED_LEAVES: Leaves = {
  isSame: (text, stored) => sameValue(JSON.parse(text), stored),
  print: JSON.stringify,
}

/** Returns the JSON text of `merged`, reusing the source text of every part that has not changed. */
const patch = (written: SourceValue | undefined, merged: unknown, leaves: Leaves): string => {
  if (!isPlainObject(merged))
    return written && leaves.isSame(written.text, merged) ? written.text : leaves.print(merged)
  if (written && !written.members && leaves.isSame(written.text, merged)) return written.text
  const members = written?.members ?? new Map<string, SourceValue>()
  const fields = new Set([...members.keys(), ...Object.keys(merged)])
  let isChanged = !written?.members
  const parts = [...fields].flatMap((field) => {
    const old = members.get(field)
    const text = Object.hasOwn(merged, field) ? patch(old, merged[field], leaves) : undefined
    isChanged ||= text !== old?.text
    if (text === undefined) return []
    return old ? old.before + text + old.after : `${JSON.stringify(fromField(field))}:${text}`
  })
  return isChanged ? `{${parts.join(',')}}` : written!.text
}

/** Writes merged fields into the text of the last write. Unchanged parts keep their order, spacing and digits. */
export const withFields = (json: string, merged: Data, leaves: Leaves): string => {
  const written = parse(json)
  return written ? written.before + patch(written, merged, leaves) + written.after : json
}
