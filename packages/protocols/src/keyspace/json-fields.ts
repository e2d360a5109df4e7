/**
 * Splits a JSON object into fields that can merge, for keys in `keyspace.merge`, and writes merged fields back into the
 * JSON text. Leaf values stay text, because parsing and printing would alter numbers such as `10.0` and 64-bit ids.
 */
import { type Data, isPlainObject, sameValue } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'

/** Objects nested deeper are treated as one value, which bounds the recursion in this file. */
const MAX_DEPTH = 16

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/.source
const TOKENS = new RegExp(`${STRING}|[{}[\\],:]|[^\\s{}[\\],:"]+`, 'g')
const STRINGS_AND_SPACES = new RegExp(`${STRING}|\\s+`, 'g')

/** Escapes the name `__proto__`, which a session cannot have as a field, by adding an underscore. */
export const escapeFieldName = (name: string): string => name.replace(/^_*__proto__$/, '_$&')
export const unescapeFieldName = (field: string): string => field.replace(/^_(_*__proto__)$/, '$1')

/** A value with its source text, so that `before + text + after` restores it. `before` includes the member's name. */
interface SourceValue {
  readonly before: string
  readonly text: string
  readonly after: string
  /** The members by field name, if the value is an object. Of two duplicate names, the last one wins. */
  readonly members: ReadonlyMap<string, SourceValue> | undefined
}

/** Returns undefined unless the text is a JSON object. */
const parseSource = (json: string): SourceValue | undefined => {
  if (!/^\s*\{/.test(json) || tryParseJson(json) === undefined) return undefined
  const tokens = [...json.matchAll(TOKENS)]
  let tokenIndex = 0
  const endOfLastToken = () => tokens[tokenIndex - 1]!.index + tokens[tokenIndex - 1]![0].length
  const parseMembers = (depth: number) => {
    const members = new Map<string, SourceValue>()
    // Each round consumes "{" or ",", and then a name, ":" and a value. The loop ends by consuming "}".
    while (tokens[tokenIndex++]![0] !== '}') {
      if (tokens[tokenIndex]![0] === '}') continue
      const from = endOfLastToken()
      const name = JSON.parse(tokens[tokenIndex]![0])
      tokenIndex += 2
      members.set(escapeFieldName(name), parseValue(from, depth))
    }
    return members
  }
  const skipValue = (): undefined => {
    let nesting = 0
    do {
      const [token] = tokens[tokenIndex++]!
      if (token === '{' || token === '[') nesting++
      else if (token === '}' || token === ']') nesting--
    } while (nesting > 0)
  }
  const parseValue = (from: number, depth: number): SourceValue => {
    const { 0: first, index: start } = tokens[tokenIndex]!
    const members = first === '{' && depth < MAX_DEPTH ? parseMembers(depth + 1) : skipValue()
    const end = endOfLastToken()
    const after = json.slice(end, tokens[tokenIndex]?.index)
    return { before: json.slice(from, start), text: json.slice(start, end), after, members }
  }
  return parseValue(0, 0)
}

/** Normalizes whitespace and escapes, so that another serializer's output of the same value is not a change. */
const normalizeJson = (text: string): string =>
  text.replace(STRINGS_AND_SPACES, (part) => (part[0] === '"' ? JSON.stringify(JSON.parse(part)) : ''))

const toData = ({ text, members }: SourceValue): Data | string =>
  members ? Object.fromEntries([...members].map(([field, member]) => [field, toData(member)])) : normalizeJson(text)

/** Returns nested objects whose leaves are JSON texts, or undefined unless the text is a JSON object. */
export const parseFields = (json: string): Data | undefined => {
  const source = parseSource(json)
  return source && (toData(source) as Data)
}

/** How leaves, which are all values other than objects, are stored in the session. */
interface LeafFormat {
  isSame(text: string, stored: unknown): boolean
  print(stored: unknown): string
}

export const TEXT_LEAVES: LeafFormat = { isSame: (text, stored) => normalizeJson(text) === stored, print: String }
/** The format of the stored field `json`, whose leaves are parsed values. It is only read. */
export const PARSED_LEAVES: LeafFormat = {
  isSame: (text, stored) => sameValue(JSON.parse(text), stored),
  print: JSON.stringify,
}

/** Returns the JSON text of `merged`, reusing the source text of every part that has not changed. */
const patchText = (source: SourceValue | undefined, merged: unknown, leaves: LeafFormat): string => {
  if (!isPlainObject(merged)) return source && leaves.isSame(source.text, merged) ? source.text : leaves.print(merged)
  if (source && !source.members && leaves.isSame(source.text, merged)) return source.text
  const members = source?.members ?? new Map<string, SourceValue>()
  const fields = new Set([...members.keys(), ...Object.keys(merged)])
  let isChanged = !source?.members
  const parts = [...fields].flatMap((field) => {
    const original = members.get(field)
    const text = Object.hasOwn(merged, field) ? patchText(original, merged[field], leaves) : undefined
    isChanged ||= text !== original?.text
    if (text === undefined) return []
    return original ? original.before + text + original.after : `${JSON.stringify(unescapeFieldName(field))}:${text}`
  })
  return isChanged ? `{${parts.join(',')}}` : source!.text
}

/** Writes merged fields into the text of the last write. Unchanged parts keep their order, spacing and digits. */
export const applyFields = (json: string, merged: Data, leaves: LeafFormat): string => {
  const source = parseSource(json)
  return source ? source.before + patchText(source, merged, leaves) + source.after : json
}
